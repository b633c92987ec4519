package acmedns

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/miniswarm/miniswarm/internal/testkit/bindtest"
)

func TestBINDWithLeastPrivilege(t *testing.T) {
	s := bindtest.Start(t, bindtest.Options{
		Zones: map[string]string{"example.test": ""}, Split: true,
		Policy: "grant miniswarm name _acme-challenge.example.test. TXT;",
	})
	c := newClient(t, only(s), RFC2136, s.Credentials())
	z := zoneOf(t, c, "*.example.test")
	wantError(t, c.Add(t.Context(), z, "*.example.test", "value"), nil)
	if !c.serves(t.Context(), z.servers[0][0], "_acme-challenge.example.test", "value") {
		t.Error("the value is not seen in the key's view")
	}
	wantError(t, c.Remove(t.Context(), z, "*.example.test", "value"), nil)
	for hint, err := range map[string]error{
		"REFUSED": c.Add(t.Context(), z, "www.example.test", "value"),
		"NOTAUTH": c.Add(t.Context(), Zone{Name: "gone.test"}, "gone.test", "value"),
	} {
		wantError(t, err, ErrDenied)
		wantFailure(t, err, hint)
	}
}

func TestBINDRejectsWrongKeys(t *testing.T) {
	for split, wrongSecret := range map[bool]string{false: "BADSIG", true: "algorithm and secret"} {
		s := bindtest.Start(t, bindtest.Options{Zones: testZones, Split: split})
		denied := func(t *testing.T, credentials, hint string) {
			_, err := newClient(t, only(s), RFC2136, credentials).Zone(t.Context(), "example.test")
			wantError(t, err, ErrDenied)
			wantFailure(t, err, hint)
		}
		denied(t, strings.Replace(s.Credentials(), bindtest.KeyName, "other", 1), "BADKEY")
		denied(t, strings.Replace(s.Credentials(), "SHA256", "SHA512", 1), "BADKEY")
		denied(t, strings.Replace(s.Credentials(), bindtest.Key, "AAAA", 1), wrongSecret)
	}
}

func TestServersComeFromThePrimary(t *testing.T) {
	for records, want := range map[string]string{
		"@ NS ns.elsewhere.test.":                     "[ns.elsewhere.test.]",
		"@ NS two\ntwo A 127.0.0.2\ntwo AAAA fd00::2": "[127.0.0.2 fd00::2]",
	} {
		s := bindtest.Start(t, bindtest.Options{Zones: map[string]string{"example.test": records}})
		z := zoneOf(t, newClient(t, only(s), RFC2136, s.Credentials()), "example.test")
		if len(z.servers) != 2 || !strings.Contains(fmt.Sprint(z.servers), want) {
			t.Errorf("got %v, want the primary and %s", z.servers, want)
		}
	}
}

func TestABrokenPrimaryIsNoMissingZone(t *testing.T) {
	s := bindtest.Start(t, bindtest.Options{Zones: map[string]string{"example.test": "not a record"}})
	_, err := newClient(t, only(s), RFC2136, s.Credentials()).Zone(t.Context(), "example.test")
	wantFailure(t, err, "SERVFAIL")
}

func TestUnverifiedResponses(t *testing.T) {
	sign := func(m *dns.Msg) { m.SetTsig("miniswarm.", dns.HmacSHA256, fudgeSeconds, time.Now().Unix()) }
	for hint, respond := range map[string]func(*dns.Msg) bool{
		"no response":             func(*dns.Msg) bool { return false },
		"(NXDOMAIN) has no valid": func(m *dns.Msg) bool { m.Rcode = dns.RcodeNameError; return true },
		"(NOERROR) has no valid":  func(m *dns.Msg) bool { sign(m); return true },
		"BADTIME": func(m *dns.Msg) bool {
			sign(m)
			m.Rcode, m.IsTsig().Error = dns.RcodeNotAuth, dns.RcodeBadTime
			return true
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := fakeDNS(map[string]func(*dns.Msg) bool{"[::1]:53": respond})
			_, err := newClient(t, n, RFC2136, testINI).Zone(t.Context(), "example.test")
			wantFailure(t, err, hint)
		})
	}
}

// Knot DNS does not sign the refusal of a name outside its zones.
func TestAnUnsignedRefusalMeansNoZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refuse := func(m *dns.Msg) bool {
			header := dns.RR_Header{Name: m.Question[0].Name, Rrtype: dns.TypeNS, Class: dns.ClassINET}
			m.Rcode, m.Authoritative, m.Answer = dns.RcodeRefused, true, []dns.RR{&dns.NS{Hdr: header, Ns: "forged.test."}}
			return true
		}
		c := newClient(t, fakeDNS(map[string]func(*dns.Msg) bool{"[::1]:53": refuse}), RFC2136, testINI)
		_, err := c.Zone(t.Context(), "example.test")
		wantError(t, err, ErrOutsideZones)
		wantFailure(t, c.Add(t.Context(), Zone{Name: "example.test"}, "example.test", "value"), "(REFUSED) has no valid")
	})
}

func TestAChallengeInAZoneOfItsOwn(t *testing.T) {
	const zone = "_acme-challenge.example.test"
	s := bindtest.Start(t, bindtest.Options{Zones: map[string]string{zone: ""}})
	c := newClient(t, only(s), RFC2136, s.Credentials())
	wantError(t, c.Add(t.Context(), zoneOf(t, c, "*.example.test"), "*.example.test", "value"), nil)
	if got := fmt.Sprint(s.TXT(t, zone)); got != "[value]" {
		t.Errorf("the record has %s", got)
	}
}
