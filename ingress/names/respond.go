package names

import (
	"context"
	"encoding/hex"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// This file responds to the DNS queries of containers: from the table of service names (table.go), or else by
// forwarding them upstream. A Confined client, such as a container with only internal networks, has no queries
// forwarded.

// TTL is how long clients may cache a response. Swarm uses ten minutes. With that, clients would connect to tasks
// that no longer exist.
const TTL = 5 * time.Second

// respond handles one query, from the table or by forwarding it, until ctx ends.
func (s *Server) respond(ctx context.Context, listen netip.Addr, w dns.ResponseWriter, q *dns.Msg) {
	table := s.table.Load()
	overTCP := w.RemoteAddr().Network() == "tcp"
	client := table.client(addrOf(w.RemoteAddr()), listen)
	reply := fromTable(table, client, q)
	switch {
	case reply != nil:
	case client.Confined:
		reply = new(dns.Msg).SetRcode(q, dns.RcodeNameError)
	default:
		isOwn := func(a netip.Addr) bool { _, own := table.listen[a]; return own }
		reply = s.up.ask(ctx, q, client.Upstreams, isOwn, overTCP)
	}
	reply.RecursionAvailable = true
	size := dns.MaxMsgSize
	if !overTCP {
		size = dns.MinMsgSize
		if opt := q.IsEdns0(); opt != nil {
			size = max(size, int(opt.UDPSize()))
		}
	}
	reply.Truncate(size) // compresses first
	if err := w.WriteMsg(reply); err != nil {
		s.log.Debug("cannot send DNS answer", "client", w.RemoteAddr(), "err", err)
	}
}

// fromTable responds from the table. It returns nil if the query must be forwarded.
func fromTable(table *index, client Client, q *dns.Msg) *dns.Msg {
	if len(q.Question) != 1 || q.Opcode != dns.OpcodeQuery {
		return new(dns.Msg).SetRcode(q, dns.RcodeNotImplemented)
	}
	question := q.Question[0]
	if question.Qclass != dns.ClassINET {
		return nil
	}
	name := strings.ToLower(strings.TrimSuffix(question.Name, "."))
	reply := new(dns.Msg).SetReply(q)
	head := dns.RR_Header{Name: question.Name, Rrtype: question.Qtype, Class: dns.ClassINET, Ttl: uint32(TTL.Seconds())}
	if question.Qtype == dns.TypePTR {
		a, ok := reversed(name)
		if !ok {
			return nil
		}
		switch found, ours := table.name(client, a); {
		case !ours:
			return nil
		case found == "":
			reply.Rcode = dns.RcodeNameError
		default:
			reply.Answer = []dns.RR{&dns.PTR{Hdr: head, Ptr: dns.Fqdn(found)}}
		}
		return reply
	}
	addrs, ok := table.resolve(client, name)
	if !ok {
		return nil
	}
	addrs = slices.Clone(addrs)
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	for _, a := range addrs {
		switch {
		case question.Qtype == dns.TypeA && a.Is4():
			reply.Answer = append(reply.Answer, &dns.A{Hdr: head, A: a.AsSlice()})
		case question.Qtype == dns.TypeAAAA && a.Is6():
			reply.Answer = append(reply.Answer, &dns.AAAA{Hdr: head, AAAA: a.AsSlice()})
		}
	}
	return reply // it is empty if the name has no record of this type
}

// reversed returns the address in the name of a reverse lookup, such as 2.1.0.10.in-addr.arpa.
func reversed(name string) (netip.Addr, bool) {
	if parts, ok := strings.CutSuffix(name, ".ip6.arpa"); ok {
		digits := strings.Split(parts, ".")
		slices.Reverse(digits)
		b, err := hex.DecodeString(strings.Join(digits, ""))
		a, _ := netip.AddrFromSlice(b)
		return a, err == nil && len(digits) == 32 && a.Is6()
	}
	parts, ok := strings.CutSuffix(name, ".in-addr.arpa")
	if !ok {
		return netip.Addr{}, false
	}
	labels := strings.Split(parts, ".")
	slices.Reverse(labels)
	a, err := netip.ParseAddr(strings.Join(labels, "."))
	return a, err == nil
}

func addrOf(a net.Addr) netip.Addr {
	p, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return netip.Addr{}
	}
	return p.Addr().Unmap()
}
