deployment: {replicas: 1, minReadySeconds: 0}
podDisruptionBudget: {enabled: false}
providers: {file: {enabled: false}}
readinessProbe: {initialDelaySeconds: 2, failureThreshold: 1}
service: {}
