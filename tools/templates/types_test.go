package templates

import (
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	addonsv1 "sigs.k8s.io/cluster-api/api/addons/v1beta2"
	bootstrapv1beta1 "sigs.k8s.io/cluster-api/api/bootstrap/kubeadm/v1beta1"
	bootstrapv1 "sigs.k8s.io/cluster-api/api/bootstrap/kubeadm/v1beta2"
	controlplanev1beta1 "sigs.k8s.io/cluster-api/api/controlplane/kubeadm/v1beta1"
	controlplanev1 "sigs.k8s.io/cluster-api/api/controlplane/kubeadm/v1beta2"
	clusterv1beta1 "sigs.k8s.io/cluster-api/api/core/v1beta1"
	clusterv1 "sigs.k8s.io/cluster-api/api/core/v1beta2"
)

// The fields of CAPM3 1.14 and its IPAM that the templates use. The upstream types are not in an
// importable module.
type (
	metadata struct {
		Name      string            `json:"name"`
		Namespace string            `json:"namespace"`
		Labels    map[string]string `json:"labels"`
	}
	object struct {
		APIVersion string   `json:"apiVersion"`
		Kind       string   `json:"kind"`
		Metadata   metadata `json:"metadata"`
	}
	untyped struct { // its spec is not checked
		object `json:",inline"`
		Spec   map[string]any `json:"spec"`
	}
	metal3Cluster struct {
		object `json:",inline"`
		Spec   struct {
			ControlPlaneEndpoint struct {
				Host string `json:"host"`
				Port int32  `json:"port"`
			} `json:"controlPlaneEndpoint"`
			CloudProviderEnabled *bool `json:"cloudProviderEnabled"`
		} `json:"spec"`
	}
	metal3MachineTemplate struct {
		object `json:",inline"`
		Spec   struct {
			Template struct {
				Spec struct {
					DataTemplate struct {
						Name string `json:"name"`
					} `json:"dataTemplate"`
					Image struct {
						URL          string `json:"url"`
						Checksum     string `json:"checksum"`
						ChecksumType string `json:"checksumType"`
						DiskFormat   string `json:"diskFormat"` // v1beta2
						Format       string `json:"format"`     // v1beta1
					} `json:"image"`
					HostSelector *struct {
						MatchLabels map[string]string `json:"matchLabels"`
					} `json:"hostSelector"`
				} `json:"spec"`
			} `json:"template"`
		} `json:"spec"`
	}
	fromPool struct {
		Key      string `json:"key"`
		Name     string `json:"name"`
		APIGroup string `json:"apiGroup"`
		Kind     string `json:"kind"`
	}
	metal3DataTemplate struct {
		object `json:",inline"`
		Spec   struct {
			ClusterName string `json:"clusterName"` // deprecated
			MetaData    struct {
				ObjectNames []struct {
					Key    string `json:"key"`
					Object string `json:"object"`
				} `json:"objectNames"`
				IPAddressesFromPool   []fromPool `json:"ipAddressesFromPool"`   // v1beta2
				IPAddressesFromIPPool []fromPool `json:"ipAddressesFromIPPool"` // v1beta1
			} `json:"metaData"`
			NetworkData struct {
				Links struct {
					Ethernets []struct {
						Type       string            `json:"type"`
						ID         string            `json:"id"`
						MACAddress map[string]string `json:"macAddress"`
					} `json:"ethernets"`
				} `json:"links"`
				Networks struct {
					IPv4 []struct {
						ID                  string `json:"id"`
						Link                string `json:"link"`
						IPAddressFromIPPool string `json:"ipAddressFromIPPool"`
						Routes              []struct {
							Network string            `json:"network"`
							Prefix  int               `json:"prefix"`
							Gateway map[string]string `json:"gateway"`
						} `json:"routes"`
					} `json:"ipv4"`
				} `json:"networks"`
				Services struct {
					DNS []string `json:"dns"`
				} `json:"services"`
			} `json:"networkData"`
		} `json:"spec"`
	}
	ipPool struct {
		object `json:",inline"`
		Spec   struct {
			ClusterName string              `json:"clusterName"`
			NamePrefix  string              `json:"namePrefix"`
			Prefix      int                 `json:"prefix"`
			Gateway     string              `json:"gateway"`
			Pools       []map[string]string `json:"pools"`
		} `json:"spec"`
	}
)

// typeOf returns a value of the Go type of a kind.
func typeOf(apiVersion, kind string) any {
	switch apiVersion + " " + kind {
	case "cluster.x-k8s.io/v1beta2 Cluster":
		return &clusterv1.Cluster{}
	case "cluster.x-k8s.io/v1beta1 Cluster":
		return &clusterv1beta1.Cluster{}
	case "cluster.x-k8s.io/v1beta2 MachineDeployment":
		return &clusterv1.MachineDeployment{}
	case "cluster.x-k8s.io/v1beta1 MachineDeployment":
		return &clusterv1beta1.MachineDeployment{}
	case "controlplane.cluster.x-k8s.io/v1beta2 KubeadmControlPlane":
		return &controlplanev1.KubeadmControlPlane{}
	case "controlplane.cluster.x-k8s.io/v1beta1 KubeadmControlPlane":
		return &controlplanev1beta1.KubeadmControlPlane{}
	case "bootstrap.cluster.x-k8s.io/v1beta2 KubeadmConfigTemplate":
		return &bootstrapv1.KubeadmConfigTemplate{}
	case "bootstrap.cluster.x-k8s.io/v1beta1 KubeadmConfigTemplate":
		return &bootstrapv1beta1.KubeadmConfigTemplate{}
	case "cluster.x-k8s.io/v1beta2 ClusterClass":
		return &clusterv1.ClusterClass{}
	case "controlplane.cluster.x-k8s.io/v1beta2 KubeadmControlPlaneTemplate":
		return &controlplanev1.KubeadmControlPlaneTemplate{}
	case "infrastructure.cluster.x-k8s.io/v1beta2 Metal3ClusterTemplate",
		"infrastructure.cluster.x-k8s.io/v1beta1 TinkerbellCluster", "infrastructure.cluster.x-k8s.io/v1beta1 TinkerbellMachineTemplate",
		"infrastructure.cluster.x-k8s.io/v1alpha1 ProxmoxCluster", "infrastructure.cluster.x-k8s.io/v1alpha1 ProxmoxMachineTemplate":
		return &untyped{}
	case "addons.cluster.x-k8s.io/v1beta2 ClusterResourceSet":
		return &addonsv1.ClusterResourceSet{}
	case "addons.cluster.x-k8s.io/v1alpha1 HelmChartProxy":
		return &helmChartProxy{}
	case "infrastructure.cluster.x-k8s.io/v1beta2 Metal3Cluster", "infrastructure.cluster.x-k8s.io/v1beta1 Metal3Cluster":
		return &metal3Cluster{}
	case "infrastructure.cluster.x-k8s.io/v1beta2 Metal3MachineTemplate", "infrastructure.cluster.x-k8s.io/v1beta1 Metal3MachineTemplate":
		return &metal3MachineTemplate{}
	case "infrastructure.cluster.x-k8s.io/v1beta2 Metal3DataTemplate", "infrastructure.cluster.x-k8s.io/v1beta1 Metal3DataTemplate":
		return &metal3DataTemplate{}
	case "ipam.metal3.io/v1alpha1 IPPool":
		return &ipPool{}
	case "v1 Pod":
		return &corev1.Pod{}
	case "v1 Secret":
		return &corev1.Secret{}
	case "v1 ConfigMap":
		return &corev1.ConfigMap{}
	case "v1 ServiceAccount":
		return &corev1.ServiceAccount{}
	case "rbac.authorization.k8s.io/v1 Role":
		return &rbacv1.Role{}
	case "rbac.authorization.k8s.io/v1 RoleBinding":
		return &rbacv1.RoleBinding{}
	}
	return nil
}
