package instances

import (
	"fmt"
	"net/netip"
	"reflect"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
)

// The resources that we watch in a management cluster.
var (
	hostResource     = schema.GroupVersionResource{Group: "metal3.io", Version: "v1alpha1", Resource: "baremetalhosts"}
	hardwareResource = schema.GroupVersionResource{Group: "metal3.io", Version: "v1alpha1", Resource: "hardwaredata"}
)

// freezingAnnotations are the annotations under which Metal3 stops updating a host's status.
// clusterctl's block-move is not among them: CAPM3 keeps it on every claimed host,
// and pauses the hosts for a move.
var freezingAnnotations = []struct{ annotation, state string }{
	{"baremetalhost.metal3.io/paused", "paused"},
	{"baremetalhost.metal3.io/detached", "detached"},
}

// bareMetalHost contains the fields that we read from a metal3.io/v1alpha1 BareMetalHost.
type bareMetalHost struct {
	Spec struct {
		ConsumerRef *struct {
			Kind      string `json:"kind"`
			Namespace string `json:"namespace"`
			Name      string `json:"name"`
		} `json:"consumerRef"`
	} `json:"spec"`
	Status struct {
		OperationalStatus string `json:"operationalStatus"`
		PoweredOn         bool   `json:"poweredOn"`
		Provisioning      struct {
			State string `json:"state"`
			ID    string `json:"ID"`
		} `json:"provisioning"`
		Hardware *hardware `json:"hardware"`
	} `json:"status"`
}

// hardwareData contains the fields that we read from a metal3.io/v1alpha1 HardwareData.
type hardwareData struct {
	Spec struct {
		Hardware *hardware `json:"hardware"`
	} `json:"spec"`
}

type hardware struct {
	SystemVendor struct {
		ProductName string `json:"productName"`
	} `json:"systemVendor"`
	NICs []struct {
		IP string `json:"ip"`
	} `json:"nics"`
}

// HostFrom converts an unstructured BareMetalHost to a decide.Host.
func HostFrom(object *unstructured.Unstructured) (decide.Host, error) {
	var read bareMetalHost
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &read); err != nil {
		return decide.Host{}, fmt.Errorf("read BareMetalHost %s/%s: %w", object.GetNamespace(), object.GetName(), err)
	}
	host := decide.Host{
		Namespace:   object.GetNamespace(),
		Name:        object.GetName(),
		UID:         string(object.GetUID()),
		Labels:      object.GetLabels(),
		State:       read.Status.Provisioning.State,
		Registered:  read.Status.Provisioning.ID != "",
		PoweredOn:   read.Status.PoweredOn,
		Operational: read.Status.OperationalStatus,
		Frozen:      frozen(object.GetAnnotations(), read.Status.OperationalStatus),
	}
	if ref := read.Spec.ConsumerRef; ref != nil {
		host.Consumer = decide.Consumer{Kind: ref.Kind, Namespace: ref.Namespace, Name: ref.Name}
	}
	read.Status.Hardware.addTo(&host)
	return host, nil
}

func frozen(annotations map[string]string, operational string) string {
	for _, f := range freezingAnnotations {
		if _, ok := annotations[f.annotation]; ok {
			return f.state
		}
	}
	if operational == "detached" {
		return "detached"
	}
	return ""
}

// addTo sets host's product name and IPs from the hardware inspection results. It does nothing if h
// is nil.
func (h *hardware) addTo(host *decide.Host) {
	if h == nil {
		return
	}
	host.Product = h.SystemVendor.ProductName
	host.Addresses = nil
	for _, nic := range h.NICs {
		if a, err := netip.ParseAddr(nic.IP); err == nil {
			host.Addresses = append(host.Addresses, a.Unmap())
		}
	}
}

// A cachedObject is the trimmed form of an object in the informer cache. It keeps the ObjectMeta
// that the informer needs for its key.
type cachedObject struct {
	metav1.ObjectMeta
	host     decide.Host // set for a BareMetalHost
	hardware *hardware   // set for a HardwareData
}

// same reports whether o and other contain equal BareMetalHost and HardwareData fields.
func (o *cachedObject) same(other *cachedObject) bool {
	return reflect.DeepEqual(o.host, other.host) && reflect.DeepEqual(o.hardware, other.hardware)
}

// trimHost reduces a BareMetalHost to the fields that we read.
func trimHost(obj any) (any, error) {
	u, ok := obj.(*unstructured.Unstructured)
	if !ok {
		return obj, nil // a tombstone, or already trimmed
	}
	host, err := HostFrom(u)
	return &cachedObject{ObjectMeta: identity(u), host: host}, err
}

// trimHardware reduces a HardwareData to the fields that we read.
func trimHardware(obj any) (any, error) {
	u, ok := obj.(*unstructured.Unstructured)
	if !ok {
		return obj, nil
	}
	var read hardwareData
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, &read); err != nil {
		return nil, fmt.Errorf("read HardwareData %s/%s: %w", u.GetNamespace(), u.GetName(), err)
	}
	return &cachedObject{ObjectMeta: identity(u), hardware: read.Spec.Hardware}, nil
}

func identity(u *unstructured.Unstructured) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: u.GetNamespace(), Name: u.GetName(), UID: u.GetUID(), ResourceVersion: u.GetResourceVersion()}
}
