package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// firstFree is the first address for hosts that are moved. New hosts have the addresses before it.
const firstFree = 10 + maxNodes + 1

// Move changes a host's address as DHCP would: the interface loses the old address and gets the new one. The daemon is
// not told, neither now nor at its next start. A host that is off gets the address when it boots. An invalid address
// means any free one. Move returns the new address.
func (l *Lab) Move(ctx context.Context, host string, to netip.Addr) (netip.Addr, error) {
	err := l.locked(ctx, host, func() error {
		h, from := hostRecord{}, netip.Addr{}
		if err := l.update(ctx, func(r *record) (err error) {
			if to, err = r.freeAddr(to); err != nil {
				return err
			}
			stored, err := r.host(host)
			if err != nil {
				return err
			}
			from, stored.Home, stored.Addr = stored.Addr, stored.home(), to
			h = *stored
			return nil
		}); err != nil {
			return err
		}
		if h.Init.alive() {
			if err := l.fabric().readdress(ctx, h, from); err != nil {
				return fmt.Errorf("%w\nto finish the move to %s, restart the host: "+
					"'miniswarm lab fail %s %s', then 'miniswarm lab start %[3]s %[4]s'", err, to, host, flagsOf(l.dir))
			}
		}
		return l.announceAddr(ctx, to)
	})
	if err != nil {
		return netip.Addr{}, fmt.Errorf("cannot move host %s: %w", host, err)
	}
	return to, nil
}

// freeAddr returns want if it is valid and free, and any free address if want is invalid.
func (r *record) freeAddr(want netip.Addr) (netip.Addr, error) {
	taken := func(a netip.Addr) bool {
		return slices.ContainsFunc(r.Hosts, func(h hostRecord) bool { return h.Addr == a })
	}
	if want.IsValid() {
		f := newFabric("", r.Subnet)
		if !r.Subnet.Contains(want) || want == nth(r.Subnet, 0) || want == nth(r.Subnet, 255) || want == f.machine() ||
			want == f.switchIP() || taken(want) {
			return want, fmt.Errorf("%s is not a free address of the lab's network %s: choose another, "+
				"or leave out --to", want, r.Subnet)
		}
		return want, nil
	}
	for n := firstFree; n < 255; n++ {
		if a := nth(r.Subnet, n); !taken(a) {
			return a, nil
		}
	}
	for n := 11; n < firstFree; n++ {
		if a := nth(r.Subnet, n); !taken(a) {
			return a, nil
		}
	}
	return netip.Addr{}, fmt.Errorf("the lab's network %s has no free address; "+
		"this is a bug in miniswarm, please report it", r.Subnet)
}

// readdress replaces the address of a host's interface and the routes, which the kernel removes with the old address.
func (f fabric) readdress(ctx context.Context, h hostRecord, from netip.Addr) error {
	t, before := f.topology(), h
	before.Addr = from
	port, device := t.release(before)
	c := t.hostCables(h)[0]
	if !h.Cut {
		port += c.portSetup
	}
	return errors.Join(f.configure(ctx, port), configureHost(ctx, h, device+c.deviceSetup))
}

// announceAddr updates the hosts file of every host and removes addr from their ARP caches.
func (l *Lab) announceAddr(ctx context.Context, addr netip.Addr) error {
	r, err := readRecord(l.dir)
	if err != nil {
		return err
	}
	names, err := l.hostsFile()
	if err != nil {
		return err
	}
	_, err = run(ctx, "", "ip", "neigh", "flush", "to", addr.String(), "dev", l.fabric().uplink)
	errs := []error{err}
	for _, h := range r.Hosts {
		path := filepath.Join("etc", "upper", "hosts")
		if !h.Init.alive() {
			if _, err := os.Lstat(l.path(h.Name, path)); err == nil { // else it has yet to boot for the first time
				errs = append(errs, os.WriteFile(l.path(h.Name, path), []byte(names), 0o644))
			}
			continue
		}
		errs = append(errs, os.WriteFile(innerPath(h, "/etc/hosts"), []byte(names), 0o644))
		_, err := run(ctx, "", "nsenter", "-t", strconv.Itoa(h.Init.PID), "-n", "ip", "neigh", "flush", "to", addr.String())
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// hostsFile returns the hosts file that every host has.
func (l *Lab) hostsFile() (string, error) {
	r, err := readRecord(l.dir)
	if err != nil {
		return "", err
	}
	var hosts strings.Builder
	fmt.Fprintf(&hosts, "127.0.0.1 localhost\n::1 localhost ip6-localhost\n%s machine\n%s registry\n",
		l.fabric().machine(), l.fabric().switchIP())
	for _, peer := range r.Hosts {
		fmt.Fprintf(&hosts, "%s %s\n", peer.Addr, peer.Name)
	}
	return hosts.String(), nil
}
