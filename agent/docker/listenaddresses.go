package docker

import (
	"fmt"
	"net/netip"
	"slices"
)

// misboundPorts describes, with the fix, each TCP port that the container has bound only to addresses to which the
// routing mesh and the proxy do not deliver, such as 127.0.0.1. They deliver to its ingress address, from which NAT
// rules may redirect to the address of its host name (redirect.go). The texts are equal for all replicas.
func (c *Controller) misboundPorts() map[uint16]string {
	st, _ := c.Status()
	if c.rt.ListenAddresses == nil || st.PID == 0 {
		return nil
	}
	redirect, _ := redirectOf(c.task)
	isDirect := func(a netip.Addr) bool { return a == redirect.Ingress || a.IsUnspecified() }
	isExternal := func(a netip.Addr) bool { return !a.IsLoopback() }
	bound, _ := c.rt.ListenAddresses(st.PID) // a process that has exited listens on nothing
	problems := make(map[uint16]string)
	for port, addrs := range bound {
		where := "a secondary address"
		switch {
		case !slices.ContainsFunc(addrs, isExternal):
			where = addrs[0].String()
		case !redirect.Ingress.IsValid(), slices.ContainsFunc(addrs, isDirect):
			continue
		case slices.Contains(addrs, redirect.Own):
			err := c.redirectError()
			if err == nil {
				continue
			}
			where = fmt.Sprintf("the address of its host name, to which connections cannot be redirected (%v)", err)
		}
		problems[port] = fmt.Sprintf("it listens on port %d only at %s; make it listen on 0.0.0.0:%[1]d", port, where)
	}
	return problems
}
