package gather

import (
	"context"
	"encoding/json"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/rawapi"
)

// apiGroups returns the names of the API groups that the cluster serves. Every authenticated user
// may list them.
func (rd reading) apiGroups(ctx context.Context) (names []string, err error) {
	body, err := rawapi.Do(ctx, rd.client.Discovery().RESTClient().Get().AbsPath("/apis").SetHeader("Accept", "application/json"))
	var list metav1.APIGroupList
	if err == nil {
		err = json.Unmarshal(body, &list)
	}
	if err != nil {
		return nil, listError(ctx, "API groups", err)
	}
	for _, group := range list.Groups {
		names = append(names, group.Name)
	}
	return names, nil
}
