package node

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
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

// Without a quorum, an upgraded manager could not report its version. Until it has, it blocks the change of the lock.
func TestAForcedClusterIsLockedRightAfterAnUpgradeFrom09(t *testing.T) {
	slowEngine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(500 * time.Millisecond) // it delays that report
		serveEmptyEngine(w, r)
	}))
	t.Cleanup(slowEngine.Close)
	n := newNode(t, func(c *Config) {
		unpackState(t, "testdata/releases/0.9/", c) // before other tests run: see TestReleasedFormats
		c.Engine = "tcp://" + slowEngine.Listener.Addr().String()
	})
	t.Parallel()
	run(t, n)
	wait.For(t, "leader", func() bool { return isLeader(n) })
	_, err := n.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true, AutoLockManagers: true})
	if must(t, err); !isLocked(n) {
		t.Error("the cluster is not locked")
	}
}
