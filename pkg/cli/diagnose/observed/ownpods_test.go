package observed

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
)

func TestPullAdviceDependsOnTheRegistry(t *testing.T) {
	for image, want := range map[string]string{
		"127.0.0.1:7955/announcer:v1": "run make deploy again",
		"127.0.0.1:5000/announcer:v1": "load the images",
	} {
		state := v1.ContainerState{Waiting: &v1.ContainerStateWaiting{Reason: "ImagePullBackOff"}}
		pod := &v1.Pod{Status: v1.PodStatus{ContainerStatuses: []v1.ContainerStatus{{Image: image, State: state}}}}
		if got := waitReasonOf(pod).Do; !strings.HasPrefix(got, want) {
			t.Errorf("%s: the advice is %q, want %q", image, got, want)
		}
	}
}
