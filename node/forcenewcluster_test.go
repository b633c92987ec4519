package node

import (
	"bytes"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestInitSetsTheLockThatIsAskedFor(t *testing.T) {
	t.Parallel()
	inSpec := swarm.Spec{EncryptionConfig: swarm.EncryptionConfig{AutoLockManagers: true}}
	for name, req := range map[string]swarm.InitRequest{
		"new cluster, in the spec": {Spec: inSpec},
		"forced":                   {ForceNewCluster: true, AutoLockManagers: true},
		"forced, in the spec":      {ForceNewCluster: true, Spec: inSpec},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNode(t)
			run(t, n)
			req.ListenAddr = freePort(t)
			if req.ForceNewCluster {
				_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: req.ListenAddr})
				must(t, err)
			}
			_, err := n.Init(t.Context(), req)
			must(t, err)
			c := snapshot(t, n).Cluster()
			if !c.Spec.EncryptionConfig.AutoLockManagers || len(c.UnlockKeys) == 0 || !isLocked(n) {
				t.Fatal("the cluster is not locked")
			}
			awaitSealed(t, n, c.UnlockKeys)

			req.ForceNewCluster = true
			_, err = n.Init(t.Context(), req)
			must(t, err)
			if !bytes.Equal(snapshot(t, n).Cluster().UnlockKeys, c.UnlockKeys) {
				t.Error("a cluster that was locked has another key")
			}
		})
	}
}
