package acmedns

import (
	"context"
	"fmt"
	"time"

	"github.com/miekg/dns"
)

// fudgeSeconds is the clock skew that a signature allows, as RFC 8945 recommends.
const fudgeSeconds = 300

var tsigHints = map[uint16]string{
	// If the key selects the view, BIND also reports a wrong secret as BADKEY.
	dns.RcodeBadKey:  "does not know the key (BADKEY); check its name, algorithm and secret",
	dns.RcodeBadSig:  "rejected the signature (BADSIG); check dns_rfc2136_secret",
	dns.RcodeBadTime: "and the leader are over 5 minutes apart (BADTIME); synchronize their clocks",
}

// rfc2136 sends dynamic updates to a primary server.
type rfc2136 struct {
	network                 Network
	host, address           string
	keyName, key, algorithm string
}

func (p *rfc2136) zone(ctx context.Context, record string) (Zone, error) {
	// Only at a zone's apex are NS records authoritative.
	for _, name := range suffixes(record) {
		response, err := p.send(ctx, question(name, dns.TypeNS))
		if err != nil {
			return Zone{}, err
		}
		rcode := response.Rcode
		if rcode != dns.RcodeSuccess && rcode != dns.RcodeNameError && rcode != dns.RcodeRefused {
			return Zone{}, p.unexpected(rcode, name)
		}
		if !response.Authoritative { // a refusal, a delegation or a cached response
			break
		}
		if servers := serversOf(response, name); len(servers) > 0 {
			return Zone{Name: name, servers: servers}, nil
		}
	}
	return Zone{}, fmt.Errorf("%w: %s is not authoritative for %s; check its zones, and that the key may query them",
		ErrOutsideZones, p.address, record)
}

// serversOf prefers the addresses in the response, because the local resolver may know other ones, or none.
func serversOf(response *dns.Msg, zone string) (servers [][]string) {
	for _, ns := range recordsAt[*dns.NS](response.Answer, zone) {
		var hosts []string
		for _, a := range recordsAt[*dns.A](response.Extra, normalize(ns.Ns)) {
			hosts = append(hosts, a.A.String())
		}
		for _, a := range recordsAt[*dns.AAAA](response.Extra, normalize(ns.Ns)) {
			hosts = append(hosts, a.AAAA.String())
		}
		if len(hosts) == 0 {
			hosts = []string{ns.Ns}
		}
		servers = append(servers, hosts)
	}
	return servers
}

func (p *rfc2136) add(ctx context.Context, z Zone, record, value string) error {
	update := new(dns.Msg).SetUpdate(dns.Fqdn(z.Name))
	// Beside a CNAME, a server ignores the value and reports success. Wildcards do not match this prerequisite.
	update.RRsetNotUsed([]dns.RR{&dns.CNAME{Hdr: dns.RR_Header{Name: dns.Fqdn(record), Rrtype: dns.TypeCNAME}}})
	update.Insert(txtRecord(record, value))
	return p.update(ctx, update, record)
}

func (p *rfc2136) remove(ctx context.Context, z Zone, record, value string) error {
	update := new(dns.Msg).SetUpdate(dns.Fqdn(z.Name))
	update.Remove(txtRecord(record, value))
	return p.update(ctx, update, record)
}

func txtRecord(record, value string) []dns.RR {
	header := dns.RR_Header{Name: dns.Fqdn(record), Rrtype: dns.TypeTXT, Ttl: uint32(RecordTTL.Seconds())}
	return []dns.RR{&dns.TXT{Hdr: header, Txt: []string{value}}}
}

func (p *rfc2136) update(ctx context.Context, update *dns.Msg, record string) error {
	response, err := p.send(ctx, update)
	if err != nil {
		return err
	}
	switch response.Rcode {
	case dns.RcodeSuccess:
		return nil
	case dns.RcodeYXRrset:
		return cnameError(record)
	case dns.RcodeRefused:
		return fmt.Errorf("%w: %s refused the update (REFUSED); use the primary server, and let the key change "+
			"TXT records at %s", ErrDenied, p.address, record)
	}
	return p.unexpected(response.Rcode, record)
}

func (p *rfc2136) unexpected(rcode int, name string) error {
	return fmt.Errorf("DNS server %s returned %s for %s; check its log", p.address, dns.RcodeToString[rcode], name)
}

// ask signs only for the primary server, because the others may not know the key.
func (p *rfc2136) ask(ctx context.Context, host string, query *dns.Msg) (*dns.Msg, error) {
	if normalize(host) == normalize(p.host) {
		return p.send(ctx, query)
	}
	return p.network.ask(ctx, host, query)
}

// send returns the primary server's verified response. It signs queries too, because the key can select the view.
func (p *rfc2136) send(ctx context.Context, m *dns.Msg) (*dns.Msg, error) {
	m.SetTsig(p.keyName, p.algorithm, fudgeSeconds, time.Now().Unix())
	response, err := p.network.exchange(ctx, p.address, m, map[string]string{p.keyName: p.key})
	if response == nil {
		return nil, fmt.Errorf("no response from DNS server %s: %w; check that the managers reach it over TCP",
			p.address, err)
	}
	switch signature := response.IsTsig(); {
	case signature != nil && tsigHints[signature.Error] != "":
		return nil, fmt.Errorf("%w: %s %s", ErrDenied, p.address, tsigHints[signature.Error])
	case response.Rcode == dns.RcodeNotAuth:
		return nil, fmt.Errorf("%w: %s does not serve the zone to this key (NOTAUTH); check its zones and views",
			ErrDenied, p.address)
	case signature == nil && response.Rcode == dns.RcodeRefused && m.Opcode == dns.OpcodeQuery:
		// Knot refuses a name outside its zones before it checks the key. The rest of that response is unverified.
		return new(dns.Msg).SetRcode(m, dns.RcodeRefused), nil
	case signature == nil || err != nil:
		return nil, fmt.Errorf("the response of DNS server %s (%s) has no valid signature; check that the server has "+
			"the key, and that nothing intercepts DNS traffic", p.address, dns.RcodeToString[response.Rcode])
	}
	return response, nil
}
