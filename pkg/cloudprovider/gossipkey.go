package cloudprovider

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// The name and data key of the Secret that contains the gossip key.
const (
	GossipSecret    = config.GossipSecret
	GossipSecretKey = config.GossipSecretKey
)

const (
	gossipKeyController = "gossip-key-controller"
	gossipKeyBytes      = 32

	// gossipKeyInterval is how often the controller checks that the Secret exists.
	gossipKeyInterval = 30 * time.Second
)

// A gossipKey is the controller that creates the gossip Secret whenever it is missing. It needs
// only permission to create Secrets. Running announcers treat a new key as a key rotation.
type gossipKey struct {
	client    kubernetes.Interface
	namespace string
	log       *slog.Logger

	// exists reports whether the Secret is known to exist. Without read permission it always
	// returns false, and the controller finds out by trying to create the Secret.
	exists func() bool
}

// Name returns the controller's name for --controllers.
func (g *gossipKey) Name() string { return gossipKeyController }

// Run recreates the gossip Secret whenever it is missing, until ctx is cancelled. It retries after
// errors, because the API server or the RBAC rules may not be ready yet. In a dry run it tries
// once.
func (g *gossipKey) Run(ctx context.Context) {
	logged := ""
	retry := time.Second
	for {
		pause := gossipKeyInterval
		switch err := g.ensure(ctx); {
		case errors.Is(err, dryrun.ErrBlocked):
			return
		case err == nil:
			logged = ""
			retry = time.Second
		default:
			if err.Error() != logged {
				g.log.Warn("gossip key not created, will retry", "namespace", g.namespace, "secret", GossipSecret, "err", err)
			}
			logged = err.Error()
			pause = retry
			retry = min(2*retry, gossipKeyInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// ensure creates the gossip Secret with a random key, unless the Secret exists.
func (g *gossipKey) ensure(ctx context.Context) error {
	if g.exists() {
		return nil
	}
	err := g.create(ctx)
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	if err == nil {
		g.log.Info("gossip key created", "namespace", g.namespace, "secret", GossipSecret)
	}
	return err
}

func (g *gossipKey) create(ctx context.Context) error {
	key := make([]byte, gossipKeyBytes)
	rand.Read(key) // never fails
	_, err := g.client.CoreV1().Secrets(g.namespace).Create(ctx, &v1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Name:      GossipSecret,
			Namespace: g.namespace,
			Labels:    map[string]string{config.LabelManagedBy: config.ControllerManager},
		},
		Type: v1.SecretTypeOpaque,
		Data: map[string][]byte{GossipSecretKey: key},
	}, metav1.CreateOptions{FieldManager: config.ControllerManager})
	return err
}
