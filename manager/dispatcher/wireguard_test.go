package dispatcher

import (
	"net/netip"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// Sessions of the tests come from 192.0.2.9.
func TestWhatPeersLearnAboutWireGuard(t *testing.T) {
	type wg = cluster.WireGuard
	for name, c := range map[string]struct {
		hello protocol.Hello
		want  *wg
	}{
		"first release":     {protocol.Hello{}, nil},
		"no tunnels":        {protocol.Hello{WireGuard: &wg{}, DataAddr: "192.0.2.9", FromDataAddr: true}, nil},
		"another interface": {protocol.Hello{WireGuard: &wg{}, DataAddr: "10.1.1.1"}, nil},
		"behind a router": {
			protocol.Hello{WireGuard: &wg{}, DataAddr: "10.1.1.1", FromDataAddr: true},
			&wg{Public: netip.MustParseAddr("192.0.2.9"), Rotation: "now"},
		},
		"a worker cannot relay": {protocol.Hello{WireGuard: &wg{Key: "k", Manager: true}}, &wg{Key: "k", Rotation: "now"}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				c.hello.DataPlane = true
				a := w.connectWithHello("n1", c.hello)
				defer a.close()
				w.commitCluster(func(c *cluster.Cluster) { c.Spec.Labels = map[string]string{cluster.LabelKeyRotation: "now"} })
				time.Sleep(2 * time.Second)
				a.locked(func() {
					if got := a.peers["n1"].WireGuard; !got.Equal(c.want) {
						w.t.Errorf("peers learn %+v, want %+v", got, c.want)
					}
				})
				if got := w.store.Snapshot().Node("n1").WireGuard(); got.Unsupported != (c.hello.WireGuard == nil) {
					w.t.Errorf("stored: %+v", got)
				}
			})
		})
	}
}

func TestEncryptedClusterRefusesTheFirstRelease(t *testing.T) {
	inWorld(t, func(w *world) {
		w.commitCluster(func(c *cluster.Cluster) { c.Spec.Labels = map[string]string{cluster.LabelEncrypt: "true"} })
		a := w.connect("n1")
		defer a.close()
		a.locked(func() {
			if a.refused != ErrCannotEncrypt.Error() {
				w.t.Errorf("refused with %q", a.refused)
			}
		})
	})
}

func TestEncryptionPolicyOfNodes(t *testing.T) {
	const public, private = "198.51.100.1", "10.0.0.1"
	type hello struct {
		node, addr string
		level      cluster.FeatureLevel
	}
	for name, c := range map[string]struct {
		label  string
		hellos []hello // the last one is checked
		want   cluster.EncryptionPolicy
	}{
		"a new node":           {"", []hello{{"n1", public, 10}}, cluster.EncryptAlways},
		"its next session":     {"", []hello{{"n1", public, 10}, {"n1", public, 10}}, cluster.EncryptAlways},
		"a new public address": {"", []hello{{"n1", private, 10}, {"n1", public, 10}}, cluster.EncryptAlways},
		"a private address":    {"", []hello{{"n1", private, 10}}, ""},
		"0.10":                 {"", []hello{{"n1", public, 9}}, ""},
		"an upgraded node":     {"", []hello{{"n1", public, 9}, {"n1", public, 10}}, cluster.EncryptOnceReached},
		"beside 0.10":          {"", []hello{{"n2", private, 9}, {"n1", public, 10}}, cluster.EncryptOnceReached},
		"opted out":            {"false", []hello{{"n1", public, 10}}, cluster.EncryptNever},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.commitCluster(func(cl *cluster.Cluster) { cl.Spec.Labels = map[string]string{cluster.LabelEncrypt: c.label} })
				for _, h := range c.hellos {
					description := cluster.WithFeatureLevel(swarm.NodeDescription{}, h.level)
					a := w.connectWithHello(h.node, protocol.Hello{
						Description: description, DataAddr: h.addr, DataPlane: true, WireGuard: &cluster.WireGuard{}, Instance: "i",
					})
					time.Sleep(time.Second)
					a.close()
				}
				var got cluster.EncryptionPolicy
				if told := newMeshTable(w.store.Snapshot()).current.Peer("n1").WireGuard; told != nil {
					got = told.Policy
				}
				if got != c.want {
					w.t.Errorf("peers learn the policy %q, want %q", got, c.want)
				}
			})
		})
	}
}
