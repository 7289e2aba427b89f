package main

import (
	"context"
	"net"
	"net/netip"
	"strings"

	"golang.org/x/net/dns/dnsmessage"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// serveDNS answers for the names of Services until conn is closed. It asks no other server.
func serveDNS(ctx context.Context, conn net.PacketConn, client kubernetes.Interface) {
	buffer := make([]byte, 1500)
	for {
		n, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		var query dnsmessage.Message
		if query.Unpack(buffer[:n]) != nil || len(query.Questions) != 1 {
			continue
		}
		reply := dnsmessage.Message{
			Header:    dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true},
			Questions: query.Questions,
		}
		reply.Answers, reply.RCode = resolve(ctx, client, query.Questions[0])
		if packet, err := reply.Pack(); err == nil {
			_, _ = conn.WriteTo(packet, from) // the pod asks again
		}
	}
}

// resolve knows the IPv4 cluster address of SERVICE.NAMESPACE.svc.cluster.local.
func resolve(ctx context.Context, client kubernetes.Interface, q dnsmessage.Question) ([]dnsmessage.Resource, dnsmessage.RCode) {
	rest, ours := strings.CutSuffix(q.Name.String(), ".svc."+lab.ClusterDomain+".")
	name, namespace, whole := strings.Cut(rest, ".")
	if !ours || !whole {
		return nil, dnsmessage.RCodeNameError
	}
	service, err := client.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, dnsmessage.RCodeNameError
	}
	if err != nil {
		return nil, dnsmessage.RCodeServerFailure
	}
	address, err := netip.ParseAddr(service.Spec.ClusterIP)
	if err != nil || !address.Is4() || q.Type != dnsmessage.TypeA {
		return nil, dnsmessage.RCodeSuccess
	}
	header := dnsmessage.ResourceHeader{Name: q.Name, Class: dnsmessage.ClassINET}
	return []dnsmessage.Resource{{Header: header, Body: &dnsmessage.AResource{A: address.As4()}}}, dnsmessage.RCodeSuccess
}
