package wireguard

import (
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

const (
	deviceName = "miniswarm-wg"
	// deviceMTU suits jumbo frames. The route to each peer has the MTU of its path.
	deviceMTU = 8912
)

// device is a WireGuard device of the kernel or of this process.
type device interface {
	configure(wgtypes.Config) error
	peers() (map[wgtypes.Key]devicePeer, error)
	close()
}

// devicePeer is what a device has learned about a peer.
type devicePeer struct {
	endpoint     netip.AddrPort
	hasHandshake bool
}

// kernelDevice continues to work after close.
type kernelDevice struct{ client *wgctrl.Client }

// openKernelDevice opens or makes the device. The error is EOPNOTSUPP if the kernel has no WireGuard.
func openKernelDevice(n *namespace) (device, error) {
	if _, err := n.nl.LinkByName(deviceName); err != nil {
		// The socket stays in the namespace from which the device is made.
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.Namespace = deviceName, netlink.NsFd(n.fd)
		if err := netlink.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs}); err != nil {
			return nil, err
		}
	}
	d := &kernelDevice{}
	return d, n.do(func() (err error) {
		d.client, err = wgctrl.New()
		return err
	})
}

func (d *kernelDevice) configure(c wgtypes.Config) error {
	return d.client.ConfigureDevice(deviceName, c)
}

func (d *kernelDevice) peers() (map[wgtypes.Key]devicePeer, error) {
	state, err := d.client.Device(deviceName)
	if err != nil {
		return nil, err
	}
	all := map[wgtypes.Key]devicePeer{}
	for _, p := range state.Peers {
		at := p.Endpoint.AddrPort()
		all[p.PublicKey] = devicePeer{netip.AddrPortFrom(at.Addr().Unmap(), at.Port()), !p.LastHandshakeTime.IsZero()}
	}
	return all, nil
}

func (d *kernelDevice) close() { d.client.Close() }
