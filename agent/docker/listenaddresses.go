package docker

import (
	"fmt"
	"net/netip"
	"slices"
)

// ListenAddresses returns the addresses on which a process listens, by TCP port. Unlike [Listeners], it includes
// loopback addresses.
func ListenAddresses(pid int) (map[uint16][]netip.Addr, error) {
	sockets, err := listeningSockets(pid)
	bound := make(map[uint16][]netip.Addr)
	for _, s := range sockets {
		if addr, ok := netip.AddrFromSlice(s.LocalAddr); ok {
			bound[uint16(s.LocalPort)] = append(bound[uint16(s.LocalPort)], addr.Unmap())
		}
	}
	return bound, err
}

// misboundPorts describes, with the fix, each TCP port on which the container listens only where the routing mesh and
// the proxy do not deliver. They use its ingress address. The texts are equal for all replicas.
func (c *Controller) misboundPorts() map[uint16]string {
	st, _ := c.Status()
	if c.rt.ListenAddresses == nil || st.PID == 0 {
		return nil
	}
	var ingress netip.Addr
	if i := slices.IndexFunc(c.task.NetworksAttachments, isIngress); i >= 0 {
		ingress = addressOf(c.task.NetworksAttachments[i])
	}
	isExternal := func(a netip.Addr) bool { return !a.IsLoopback() }
	bound, _ := c.rt.ListenAddresses(st.PID) // a process that has ended listens on nothing
	problems := make(map[uint16]string)
	for port, addrs := range bound {
		where := "the address of one of its networks"
		switch {
		case !slices.ContainsFunc(addrs, isExternal):
			where = addrs[0].String()
		case !ingress.IsValid(), slices.Contains(addrs, ingress), slices.ContainsFunc(addrs, netip.Addr.IsUnspecified):
			continue
		}
		problems[port] = fmt.Sprintf("it listens on port %d only at %s; make it listen on 0.0.0.0:%[1]d", port, where)
	}
	return problems
}
