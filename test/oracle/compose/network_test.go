package compose

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/test/oracle/compose/report"
)

var (
	containerID = regexp.MustCompile(`\b[0-9a-f]{12}\b`)
	taskID      = regexp.MustCompile(`\b[0-9a-z]{25}\b`)
	slot        = regexp.MustCompile(`\b[0-9]\b`)
)

// network names the network of an address after the services that have no other.
func (all processes) network(addr netip.Addr) string {
	for service, network := range map[string]string{"client": "front", "db": "back"} {
		for _, p := range all[service] {
			if p.Interfaces[0].Addr.Contains(addr) {
				return network
			}
		}
	}
	return "undeclared"
}

// describe replaces addresses with the services of the containers that have them.
func (all processes) describe(addrs ...netip.Addr) string {
	var owners []string
	for _, addr := range addrs {
		switch p, ok := all.owner(addr); {
		case !addr.IsValid():
		case !ok:
			owners = append(owners, "no container")
		case all.network(addr) == "undeclared":
			owners = append(owners, p.Service+" on an undeclared network")
		default:
			owners = append(owners, p.Service)
		}
	}
	return strings.Join(owners, ", ")
}

func observeInterfaces(_ context.Context, s *system, f *facts) error {
	for service, running := range s.current {
		for _, p := range running {
			f.add("own host name", service, s.current.describe(p.HostnameAddrs...))
			f.add("default route", service, s.current.network(p.Gateway))
			for _, i := range p.Interfaces {
				f.add("networks", service, s.current.network(i.Addr.Addr()))
				f.add("MTU", service, i.MTU)
				f.add("prefix length", s.current.network(i.Addr.Addr()), i.Addr.Bits())
				if i.Name == "eth0" {
					f.add("eth0", service, s.current.describe(i.Addr.Addr()))
					if service != "both" { // on two declared networks, the engine chooses eth0 at random
						f.add("eth0 has the default route", service, i.Addr.Contains(p.Gateway))
					}
				}
			}
		}
	}
	return nil
}

// targets returns the names and addresses at which a process could reach a service, by a label that is the same on both
// systems.
func (all processes) targets(from process, service string) map[string]string {
	targets := map[string]string{service: service}
	for _, name := range otherNames[service] {
		targets[name] = name
	}
	for _, p := range all[service] { // the last replica counts
		if containerID.MatchString(p.Hostname) {
			targets[service+"-id"] = p.Hostname
		}
		for _, i := range p.Interfaces {
			addr := i.Addr.Addr()
			shared := slices.ContainsFunc(from.Interfaces, func(own report.Interface) bool { return own.Addr.Contains(addr) })
			if shared && all.network(addr) != "undeclared" {
				targets[service+"-address"] = addr.String()
			}
		}
	}
	return targets
}

// observeContacts has each service with one replica contact all services, including itself.
func observeContacts(ctx context.Context, s *system, f *facts) error {
	var g errgroup.Group
	for _, running := range s.current {
		if len(running) > 1 {
			continue
		}
		from := running[0]
		for _, service := range peerServices {
			for label, host := range s.current.targets(from, service) {
				subject := from.Service + " to " + label
				if from.Service == service {
					subject = "self to " + label
				}
				g.Go(func() error {
					var c report.Contact
					err := from.request(ctx, "/contact/"+host, &c)
					s.current.addContact(f, subject, c)
					return err
				})
			}
		}
	}
	return g.Wait()
}

func (all processes) addContact(f *facts, subject string, c report.Contact) {
	f.add("lookup", subject, all.describe(c.Addrs...))
	if len(c.Addrs) == 0 {
		return
	}
	name := containerID.ReplaceAllString(taskID.ReplaceAllString(c.Reverse, "ID"), "ID")
	f.add("reverse name", subject, slot.ReplaceAllString(name, "N"))
	f.add("reverse name resolves back", subject, slices.Contains(c.ReverseAddrs, c.Addrs[0]))
	f.add("ping", subject, c.Ping)
	f.add("TCP server", subject, c.TCP.Service)
	f.add("TCP source", subject, all.describe(c.TCP.Source))
	f.add("callback", subject, c.TCP.Callback)
	f.add("UDP server", subject, c.UDP.Service)
	f.add("UDP source", subject, all.describe(c.UDP.Source))
}

// observeOldAddresses has the client use the addresses that it resolved after the previous stage, as nginx would.
func observeOldAddresses(ctx context.Context, s *system, f *facts) error {
	var g errgroup.Group
	for label, old := range s.resolved {
		if s.reassignsAddresses {
			f.add("old address", label, old.service)
			continue
		}
		g.Go(func() error {
			var c report.Contact
			err := s.current.request(ctx, "client", "/contact/"+old.addr.String(), &c)
			f.add("old address", label, c.TCP.Service)
			return err
		})
	}
	return g.Wait()
}

// resolvedName is the address that a name of a service had.
type resolvedName struct {
	service string
	addr    netip.Addr
}

// resolveAll updates s.resolved.
func (s *system) resolveAll(ctx context.Context) error {
	for _, client := range s.current["client"] {
		for _, service := range servers {
			for label, host := range s.current.targets(client, service) {
				var addrs []netip.Addr
				if err := client.request(ctx, "/lookup/"+host, &addrs); err != nil {
					return err
				}
				if len(addrs) > 0 {
					s.resolved[label] = resolvedName{service, addrs[0]}
				}
			}
		}
	}
	return nil
}

func observeBroadcast(ctx context.Context, s *system, f *facts) error {
	var services []string
	err := s.current.request(ctx, "client", "/broadcast", &services)
	f.add("broadcast", "client", strings.Join(sortedSet(services), ", "))
	return err
}

func observePublishedPorts(ctx context.Context, s *system, f *facts) error {
	for protocol, ports := range publishedPorts {
		for _, port := range ports {
			subject := fmt.Sprint(port, "/", protocol)
			for _, h := range s.hosts {
				reply, err := contactPort(ctx, protocol, netip.AddrPortFrom(h.Addr, port).String())
				if err != nil {
					return fmt.Errorf("%s: published port %s: %w", s.name, subject, err)
				}
				f.add("published port", subject, reply.Service)
				f.add("outside client's address is kept", subject, reply.Source == s.lab.MachineAddr())
			}
		}
	}
	return nil
}

func contactPort(ctx context.Context, protocol, addr string) (reply report.Reply, err error) {
	if protocol == "tcp" {
		err = request(ctx, protocol, addr, "/", &reply)
		return reply, err
	}
	conn, err := net.Dial(protocol, addr)
	if err != nil {
		return reply, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second)) // the stage is observed again
	if _, err = conn.Write([]byte{0}); err == nil {
		err = json.NewDecoder(conn).Decode(&reply)
	}
	return reply, err
}
