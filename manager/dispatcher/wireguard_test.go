package dispatcher

import (
	"net/netip"
	"testing"
	"time"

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
