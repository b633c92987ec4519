package domain

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

var understood = map[string]string{
	"":                                  "",
	" \n":                               "",
	"Shop.Example.COM.":                 "shop.example.com",
	"shop.example.com.:8000":            "shop.example.com:8000",
	"Bücher.example/Café/:80":           "xn--bcher-kva.example/Café:80",
	"straße.de":                         "xn--strae-oqa.de",
	"例え。テスト。":                           "xn--r8jz45g.xn--zckzah",
	"HTTPS://shop.example.com/":         "shop.example.com",
	"http://shop.example.com/api/v1:81": "shop.example.com/api/v1:81",
	"a.test:8000/api":                   "a.test/api:8000",
	"a.test:8000/tcp":                   "a.test:8000",
	"a.test/tcp:8000":                   "a.test/tcp:8000",
	"localhost":                         "localhost",
	"b.test, a.test\r\n\tc.test/x,":     "b.test,a.test,c.test/x",
	"a.test A.test a.test/x":            "a.test,a.test/x",
}

func TestUsualFormsAreUnderstood(t *testing.T) {
	for text, want := range understood {
		if domains, err := Parse(text); err != nil || Format(domains) != want {
			t.Errorf("%q reads as %q, %v; want %q", text, Format(domains), err, want)
		}
	}
}

func TestRefusalsNameTheCause(t *testing.T) {
	var many []string
	for i := range MaxPerService + 1 {
		many = append(many, fmt.Sprintf("n%d.test", i))
	}
	for text, want := range map[string]string{
		"192.0.2.1:80":                        "IP address",
		"2001:db8::1":                         "IP address",
		"https://[2001:db8::1]/":              "IP address",
		"*":                                   "whole first part",
		"a*.x.com":                            "whole first part",
		"*.*.x.com":                           "whole first part",
		"a.*.x.com":                           "whole first part",
		"*.localhost":                         "top-level",
		"*.com.":                              "top-level",
		"*.1.2.3":                             "IP address",
		"*..com":                              "two in a row",
		"*.com":                               "wildcard",
		"a.test/api/*":                        "everything below",
		"a.test/?x=1":                         "query",
		"a.test/a%20b":                        `'%' in its path`,
		"a.test/a/../b":                       `".."`,
		"my_shop.test":                        `'_' in its name`,
		"-a.test":                             "hyphen",
		".a.test":                             "dot at the beginning",
		"shop":                                "not a fully qualified host name",
		"/api":                                "no name",
		",":                                   "no name",
		"me@example.com":                      "e-mail",
		"tcp://a.test":                        "publish a port",
		"https://a.test:8443":                 "URL with a port",
		"a.test:":                             "invalid port",
		"a.test:8000/udp":                     "invalid port",
		"a.test:65536":                        "invalid port",
		"a.test:443:8000":                     "invalid port",
		"a.test:80,a.test:81":                 "only in the port",
		strings.Repeat("a", 64) + ".test":     "63 between",
		strings.Repeat("a.", 127) + "test":    "253",
		"a.test/" + strings.Repeat("a", 255):  "255 bytes",
		strings.Repeat("\u00e4", 1<<16) + ".": "too long",
		strings.Join(many, ","):               "at most 100",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %q", text, err, want)
		}
	}
}

func TestPrivate(t *testing.T) {
	for name, want := range map[string]bool{
		"localhost": true, "a.localhost": true, "a.b.internal": true, "a.test": true, "nas.home.arpa": true,
		"a.latest": false, "test.example.com": false, "myhome.arpa": false,
	} {
		if Private(name) != want {
			t.Errorf("Private(%q) is not %v", name, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for text := range understood {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		domains, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(Format(domains)); err != nil || !slices.Equal(again, domains) {
			t.Errorf("%q reads as %v, and that as %v, %v", text, domains, again, err)
		}
		for _, d := range domains {
			if strings.Trim(d.Name, "abcdefghijklmnopqrstuvwxyz0123456789.-") != "" {
				t.Errorf("%q has the name %q", text, d.Name)
			}
		}
	})
}
