package wireguard

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// This file opens and configures the WireGuard device inside its own network namespace (t.ns). A node's number
// determines its addresses there, and its source address changes with each key generation (addresses.go).

// link is the open device with what was written to it.
type link struct {
	device     device
	inKernel   bool
	pinger     *pinger
	number     number
	key        wgtypes.Key
	configured map[wgtypes.Key]entry
}

func (l *link) close() {
	if l.device != nil {
		l.device.close()
	}
	if l.pinger != nil {
		l.pinger.close()
	}
	*l = link{}
}

// configure makes the device, its addresses and its routes match the keys and peers.
func (t *Tunnel) configure() error {
	wg, err := t.ns.nl.LinkByName(deviceName)
	if err != nil || t.device == nil || t.number != t.numbers[t.self.ID] || wg.Attrs().Flags&net.FlagUp == 0 {
		if wg, err = t.openLink(); err != nil {
			return err
		}
	}
	if t.key != t.state.Key {
		// Packets are lost between these two steps, so nothing else comes between them.
		if err := t.device.configure(wgtypes.Config{PrivateKey: &t.state.Key}); errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("encrypted networks are down on this node until its network device %s is created "+
				"again: %w", deviceName, err)
		} else if err != nil {
			return fmt.Errorf("set the key: %w", err)
		}
		if err := t.setAddresses(wg, unix.RT_SCOPE_UNIVERSE, t.number.source(t.state.Generation)); err != nil {
			return err
		}
		t.key = t.state.Key
		for _, p := range t.peers {
			p.due = p.sent // a ping causes the handshake from which the peer learns of the change
		}
	}
	if err := t.configurePeers(); err != nil {
		return fmt.Errorf("set the peers: %w", err)
	}
	return t.setRoutes(wg)
}

func (t *Tunnel) openLink() (netlink.Link, error) {
	t.link.close()
	var d device
	err := error(unix.EOPNOTSUPP)
	if !t.cfg.InDaemon {
		d, err = openKernelDevice(t.ns)
	}
	if t.inKernel = !errors.Is(err, unix.EOPNOTSUPP); !t.inKernel {
		d, err = openDaemonDevice(t.ns, t.cfg.Logger)
	}
	if err != nil {
		return nil, err
	}
	t.device, t.number = d, t.numbers[t.self.ID]
	nl, n := t.ns.nl, t.number
	wg, err := nl.LinkByName(deviceName)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(d.configure(wgtypes.Config{ListenPort: new(int(t.port))}), nl.LinkSetUp(wg)); err != nil {
		return nil, fmt.Errorf("listen on port %d/udp: %w; the port must be free ('ss -ulpn' shows what uses it)",
			t.port, err)
	}
	lo, err := nl.LinkByName("lo")
	if err != nil {
		return nil, err
	}
	// The node receives at all its addresses. It sends from the one that the WireGuard device has.
	if err := errors.Join(nl.LinkSetMTU(wg, deviceMTU), nl.LinkSetTxQLen(wg, 4096), nl.LinkSetUp(lo),
		t.setAddresses(lo, unix.RT_SCOPE_HOST, n.destination(), n.source(0), n.source(1), n.ping())); err != nil {
		return nil, err
	}
	if err := t.ns.hideMTU(wg); err != nil {
		return nil, fmt.Errorf("set the default route: %w", err)
	}
	if t.pinger, err = openPinger(t.ns, n.ping()); err != nil {
		return nil, err
	}
	t.cfg.Logger.Info("WireGuard is listening", "port", t.port, "kernel", t.inKernel)
	return wg, nil
}

// setAddresses gives a device exactly these addresses. It adds first: the kernel removes routes with the last address.
func (t *Tunnel) setAddresses(l netlink.Link, scope int, want ...netip.Addr) error {
	have, err := t.ns.nl.AddrList(l, unix.AF_INET)
	for _, a := range want {
		err = errors.Join(err, t.ns.nl.AddrReplace(l, &netlink.Addr{IPNet: single(a), Scope: scope}))
	}
	for _, a := range have {
		if ip, _ := netip.AddrFromSlice(a.IP.To4()); !slices.Contains(want, ip) && !ip.IsLoopback() {
			err = errors.Join(err, t.ns.nl.AddrDel(l, &a))
		}
	}
	if err != nil {
		return fmt.Errorf("set the addresses of %s: %w", l.Attrs().Name, err)
	}
	return nil
}
