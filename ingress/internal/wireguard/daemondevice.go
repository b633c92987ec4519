package wireguard

import (
	"encoding/hex"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"

	wgdevice "golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// daemonDevice is WireGuard in this process. It is configured with the text of https://www.wireguard.com/xplatform/.
type daemonDevice struct{ wg *wgdevice.Device }

func openDaemonDevice(n *namespace, log *slog.Logger) (device, error) {
	var tun *tunDevice
	if err := n.do(func() (err error) {
		tun, err = openTUN()
		return err
	}); err != nil {
		return nil, fmt.Errorf("neither the kernel's WireGuard nor TUN is available: %w; "+
			"run 'modprobe wireguard' or 'modprobe tun' on this node", err)
	}
	return daemonDevice{wgdevice.NewDevice(tun, newDualStackBind(), &wgdevice.Logger{
		Verbosef: wgdevice.DiscardLogf,
		Errorf: func(format string, args ...any) {
			log.Debug("WireGuard library reported a problem", "err", fmt.Sprintf(format, args...),
				"todo", "nothing, unless 'miniswarm doctor' on this node names a node that is unreachable")
		},
	})}, nil
}

func (d daemonDevice) configure(c wgtypes.Config) error {
	var text strings.Builder
	if c.PrivateKey != nil {
		fmt.Fprintf(&text, "private_key=%x\n", c.PrivateKey[:])
	}
	if c.ListenPort != nil {
		fmt.Fprintf(&text, "listen_port=%d\n", *c.ListenPort)
	}
	for _, p := range c.Peers {
		fmt.Fprintf(&text, "public_key=%x\n", p.PublicKey[:])
		if p.Remove {
			text.WriteString("remove=true\n")
		}
		if p.Endpoint != nil {
			fmt.Fprintf(&text, "endpoint=%v\n", p.Endpoint)
		}
		if p.PersistentKeepaliveInterval != nil {
			fmt.Fprintf(&text, "persistent_keepalive_interval=%.0f\n", p.PersistentKeepaliveInterval.Seconds())
		}
		if p.ReplaceAllowedIPs {
			text.WriteString("replace_allowed_ips=true\n")
		}
		for _, allowed := range p.AllowedIPs {
			fmt.Fprintf(&text, "allowed_ip=%v\n", &allowed)
		}
	}
	if err := d.wg.IpcSet(text.String()); err != nil {
		return err
	}
	return d.wg.Up()
}

func (d daemonDevice) peers() (map[wgtypes.Key]devicePeer, error) {
	text, err := d.wg.IpcGet()
	if err != nil {
		return nil, err
	}
	all := map[wgtypes.Key]devicePeer{}
	var key wgtypes.Key
	var p devicePeer
	for line := range strings.SplitSeq(text, "\n") {
		switch name, value, _ := strings.Cut(line, "="); name {
		case "public_key":
			raw, _ := hex.DecodeString(value)
			if key, err = wgtypes.NewKey(raw); err != nil {
				return nil, err
			}
			p = devicePeer{}
		case "endpoint":
			p.endpoint, _ = netip.ParseAddrPort(value)
		case "last_handshake_time_sec":
			p.hasHandshake = value != "0"
		default:
			continue
		}
		all[key] = p
	}
	return all, nil
}

func (d daemonDevice) close() { d.wg.Close() }
