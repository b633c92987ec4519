package overlay

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

const (
	conf6       = "net/ipv6/conf/"
	forwarding6 = conf6 + "all/forwarding"
)

// IPv6 returns a Kernel for states from [plan.IPv6]. It shares the socket of k, and is closed with k.
func (k *Kernel) IPv6() *Kernel {
	return &Kernel{nl: k.nl, ioctl: k.ioctl, settings: newSettings(""), family: unix.AF_INET6}
}

// HasIPv6 reports whether new devices of this machine have IPv6.
func HasIPv6() bool { return is(conf6+"default/disable_ipv6", "0") }

func is(key, value string) bool {
	have, _ := current(key)
	return have == value
}

// Forwarding6 turns the forwarding of IPv6 packets on and off. It is not safe for concurrent use.
type Forwarding6 struct{ settings *settings }

// NewForwarding6 changes nothing. stateDir is as for [Open].
func NewForwarding6(stateDir string) Forwarding6 {
	return Forwarding6{settingsIn(stateDir, "sysctl-ipv6-before.json")}
}

// On reports whether the machine forwards.
func (Forwarding6) On() bool { return !is(forwarding6, "0") }

// WasOff reports whether Enable has turned forwarding on, also before the last boot.
func (f Forwarding6) WasOff() bool { return f.settings.former[forwarding6] != "" }

// Enable turns forwarding on. With accept_ra=1, a device that forwards loses the default route that a router has
// advertised. So such devices get the value 2 first.
func (f Forwarding6) Enable() error {
	devices, err := os.ReadDir(path(conf6))
	if err != nil {
		return fmt.Errorf("list the devices with IPv6: %w", err)
	}
	for _, d := range devices {
		name := d.Name()
		key := conf6 + name + "/accept_ra"
		if name == "all" || name == "lo" || ownDevice(name) || strings.HasPrefix(name, "veth") || !is(key, "1") {
			continue
		}
		forwards := !is(conf6+name+"/forwarding", "0")
		if forwards && f.settings.former[key] == "" {
			continue // the device has never used advertisements
		}
		if err := ignoreMissing(f.settings.set(plan.Sysctl{Key: key, Value: "2"})); err != nil {
			return err
		}
		if forwards {
			solicitRouters(name) // after a boot, an engine with an IPv6 network turns forwarding on before the daemon
		}
	}
	if f.On() {
		return nil
	}
	return f.settings.set(plan.Sysctl{Key: forwarding6, Value: "1"})
}

// solicitRouters asks the routers on a device for an advertisement (RFC 4861, 4.1). A failure only means waiting for
// the next regular one.
func solicitRouters(device string) {
	link, err := net.InterfaceByName(device)
	if err != nil {
		return
	}
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	const routerSolicitation = 133
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255)
	_ = unix.Sendto(fd, []byte{routerSolicitation, 7: 0}, unix.MSG_DONTWAIT,
		&unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllRouters().As16(), ZoneId: uint32(link.Index)})
}

// Restore reverts Enable, unless one of the engine's own networks has IPv6 by now.
func (f Forwarding6) Restore() error {
	if HasBridgeWithIPv6("docker") || HasBridgeWithIPv6("br-") {
		clear(f.settings.former)
		return f.settings.save()
	}
	return errors.Join(f.settings.restore(forwarding6), f.settings.restoreAll())
}

// HasBridgeWithIPv6 reports whether a device whose name begins with prefix has a routable IPv6 address.
func HasBridgeWithIPv6(prefix string) bool {
	table, _ := os.ReadFile("/proc/thread-self/net/if_inet6")
	for line := range strings.Lines(string(table)) {
		const scope, device, global = 3, 5, "00"
		if f := strings.Fields(line); len(f) > device && f[scope] == global && strings.HasPrefix(f[device], prefix) {
			return true
		}
	}
	return false
}

// Replica is a container on the ingress network.
type Replica struct {
	PID int
	// Addr4 identifies the container's device. Addr6 is the address to add, and Via the gateway.
	Addr4, Addr6, Via netip.Addr
	// Ports are the targets of published ports.
	Ports []plan.PortKey
}

// AddIPv6 gives the container its address, and routes for replies. Its own connections keep their routes. The call may
// be repeated.
func (r Replica) AddIPv6() error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // if the thread cannot return to its namespace, it ends with the goroutine
		own, err := netns.Get()
		if err == nil {
			defer own.Close()
			if err = r.configure(); netns.Set(own) == nil {
				runtime.UnlockOSThread()
			}
		}
		done <- err
	}()
	if err := <-done; err != nil {
		return fmt.Errorf("add address %v to the container of process %d: %w", r.Addr6, r.PID, err)
	}
	return nil
}

// configure moves the calling thread into the container's namespace.
func (r Replica) configure() error {
	inside, err := netns.GetFromPid(r.PID)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the process exited, or the daemon cannot see it in /proc: %w", err)
	}
	if err != nil {
		return err
	}
	defer inside.Close()
	if err := netns.Set(inside); err != nil {
		return err
	}
	k, err := Open("")
	if err != nil {
		return err
	}
	defer k.Close()
	addrs, err := k.nl.AddrList(nil, unix.AF_INET)
	i := slices.IndexFunc(addrs, func(a netlink.Addr) bool { return a.IP.Equal(r.Addr4.AsSlice()) })
	if i < 0 {
		if err != nil {
			return fmt.Errorf("list the container's addresses: %w", err)
		}
		return fmt.Errorf("the container does not have its ingress address %v; "+
			"no action is needed if it is just starting or stopping", r.Addr4)
	}
	link, err := k.nl.LinkByIndex(addrs[i].LinkIndex)
	if err != nil {
		return err
	}
	device := link.Attrs().Name
	// By a link-local address, other containers on the bridge could reach every port.
	noLinkLocal := plan.Sysctl{Key: "net/ipv6/conf/" + device + "/addr_gen_mode", Value: "1"}
	_, err = k.RepairSettings(append([]plan.Sysctl{noLinkLocal}, plan.DeviceSysctls6(device)...))
	own := ipNet(netip.PrefixFrom(r.Addr6, 128))
	everything := netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	err = errors.Join(err, k.nl.AddrReplace(link, &netlink.Addr{IPNet: own, Flags: unix.IFA_F_NODAD}),
		k.addRoute(plan.Route{Table: replyTable, Dst: everything, Via: r.Via, Device: device}))
	for _, rule := range replyRules(r.Addr6, r.Ports) {
		if _, failed := rule.request().Execute(unix.NETLINK_ROUTE, 0); !errors.Is(failed, fs.ErrExist) {
			err = errors.Join(err, failed)
		}
	}
	return err
}
