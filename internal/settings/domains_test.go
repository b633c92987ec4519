package settings

import (
	"fmt"
	"testing"
	"time"
)

func TestFlagsForDomains(t *testing.T) {
	const root = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"
	const refused = "refused"
	for _, test := range []struct {
		setting     *Setting
		value, want string
	}{
		{Domain, "Shop.Test.:80, https://b.test/", "shop.test:80,b.test"},
		{Domain, "*.test", refused},
		{ACMEEmail, " me+ca@example.com", "me+ca@example.com"},
		{ACMEEmail, "off", ""},
		{ACMEEmail, "example.com", refused},
		{ACMEDirectory, "https://ca.internal:9000/acme/directory", "https://ca.internal:9000/acme/directory"},
		{ACMEDirectory, "http://ca.internal/directory", refused},
		{ACMERoot, root + "\n", root},
		{ACMERoot, root + "\n-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----", refused},
		{TrustedProxies, "none", ""},
		{TrustedProxies, "lb.example.com", refused},
		{UpdateMaxErrorRate, "2%", "2%"},
		{UpdateMaxErrorRate, "2", refused},
		{UpdateMaxErrorRate, "NaN", refused},
	} {
		got, err := test.setting.ValueOfFlag(test.value, time.Time{})
		if err != nil {
			got = refused
		}
		if got != test.want || (test.setting.Validate(got) == nil) == (got == refused) {
			t.Errorf("--%s %q gives %q, %v", test.setting.Name, test.value, got, err)
		}
	}
}

func TestValuesForTheProxy(t *testing.T) {
	ranges := TrustedProxiesOf(map[string]string{TrustedProxies.Label: "192.0.2.7, 10.1.2.3/16 2001:db8::1"})
	if got := fmt.Sprint(ranges); got != "[192.0.2.7/32 10.1.0.0/16 2001:db8::1/128]" {
		t.Errorf("the trusted proxies are %s", got)
	}
	for value, want := range map[string]string{"": "0 false", "0%": "0 true", "2 %": "0.02 true", "0.5": "0.5 true"} {
		if got := fmt.Sprint(MaxErrorRateOf(map[string]string{UpdateMaxErrorRate.Label: value})); got != want {
			t.Errorf("the error rate %q reads as %s", value, got)
		}
	}
}
