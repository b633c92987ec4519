package hostaddr

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// Cache has the result of [All], and reads it again only after the kernel has reported a change of addresses. It is
// not safe for concurrent use.
type Cache struct {
	changes int // a netlink socket; -1 if there is none, and every call reads
	all     []netip.Addr
}

// NewCache returns a cache that must be closed.
func NewCache() *Cache { return &Cache{changes: subscribe()} }

// All is like the function [All]. The caller must not change the result.
func (c *Cache) All() (all []netip.Addr, err error) {
	if c.changed() || c.all == nil {
		c.all, err = All()
	}
	return c.all, err
}

// changed discards the kernel's reports, and returns whether there may have been any.
func (c *Cache) changed() (changed bool) {
	for {
		if _, _, err := unix.Recvfrom(c.changes, make([]byte, 1), unix.MSG_DONTWAIT); err != nil {
			return changed || err != unix.EAGAIN
		}
		changed = true
	}
}

// Close ends the kernel's reports.
func (c *Cache) Close() { _ = unix.Close(c.changes) }

func subscribe() int {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return -1
	}
	if unix.Bind(fd, &unix.SockaddrNetlink{Groups: unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR}) != nil {
		_ = unix.Close(fd)
		return -1
	}
	return fd
}
