package settings

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file reads the values of the settings for domains, their certificates and the proxy.

// Items splits the value of a list at commas, spaces and lines.
func Items(value string) []string {
	return strings.FieldsFunc(value, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// checkedBy returns a Check whose error names the label, and wraps that of parse.
func checkedBy[T any](label string, parse func(string) (T, error)) func(string) error {
	return func(value string) error {
		if _, err := parse(value); err != nil {
			return fmt.Errorf("label %s: %w", label, err)
		}
		return nil
	}
}

// orOff returns a FromFlag that removes the label for a word such as "off", and otherwise stores what parse accepts.
func orOff[T any](parse func(string) (T, error)) func(string, time.Time) (string, error) {
	return func(value string, _ time.Time) (string, error) {
		if value = strings.TrimSpace(value); isOff(value) {
			return "", nil
		}
		_, err := parse(value)
		return value, err
	}
}

func isOff(value string) bool {
	return slices.Contains(wordsForOff, strings.ToLower(strings.TrimSpace(value)))
}

func domainsFromFlag(value string, _ time.Time) (string, error) {
	domains, err := domain.Parse(value)
	return domain.Format(domains), err
}

var (
	emailAddress = regexp.MustCompile(`^[^\s\pC@,;:<>?"]{1,64}@[\pL\pN-]{1,63}(\.[\pL\pN-]{1,63}){1,8}$`)
	httpsURL     = regexp.MustCompile(`^(?i:https)://[^\s\pC/@?#]+(/[^\s\pC]*)?$`)
	dnsProvider  = regexp.MustCompile(`^(cloudflare|rfc2136):[\w.-]{1,64}$`)
	certificates = regexp.MustCompile(
		`^(\s*-----BEGIN CERTIFICATE-----[\sA-Za-z0-9+/=]+-----END CERTIFICATE-----)+\s*$`)
)

// maxRoots is the size of [ACMERoot] in bytes. Every change of the cluster's object writes it to the log.
const maxRoots = 32 << 10

func parseEmail(value string) (string, error) {
	if !emailAddress.MatchString(strings.TrimSpace(value)) {
		return "", fmt.Errorf("%.80q is not a valid email address: use one such as me@example.com", value)
	}
	return value, nil
}

func parseDirectory(value string) (string, error) {
	if len(value) > 2048 || !httpsURL.MatchString(strings.TrimSpace(value)) {
		return "", fmt.Errorf("%.80q is not a valid ACME directory URL: use one that begins with "+
			"https:// and has no password", value)
	}
	return value, nil
}

// parseDNSProvider does not quote a bad value, which may be the credentials themselves.
func parseDNSProvider(value string) (string, error) {
	if !dnsProvider.MatchString(strings.TrimSpace(value)) {
		return "", errors.New("the DNS provider must be cloudflare:SECRET or rfc2136:SECRET, " +
			"where SECRET is the name of a secret with the credentials")
	}
	return value, nil
}

func parseRoots(value string) (string, error) {
	switch {
	case len(value) > maxRoots:
		return "", fmt.Errorf("the certificates are larger than %d KiB: give only the root of the ACME server", maxRoots>>10)
	case !certificates.MatchString(value):
		return "", errors.New("the root of the ACME server must be certificates in PEM, and nothing else")
	}
	return value, nil
}

const maxRanges = 256

func parseRanges(value string) (ranges []netip.Prefix, err error) {
	for _, item := range Items(value) {
		p, err := netip.ParsePrefix(item)
		if addr, errAddr := netip.ParseAddr(item); errAddr == nil {
			p, err = addr.Unmap().Prefix(addr.Unmap().BitLen())
		}
		if err != nil {
			return nil, fmt.Errorf("%.80q is not a valid IP address or range: use one such as "+
				"192.0.2.7 or 10.1.0.0/16", item)
		}
		if mapped := p.Addr().BitLen() - 32; p.Addr().Is4In6() && p.Bits() >= mapped { // the proxy unmaps its clients
			p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-mapped)
		}
		if ranges = append(ranges, p.Masked()); len(ranges) > maxRanges {
			return nil, fmt.Errorf("at most %d addresses and ranges can be listed", maxRanges)
		}
	}
	return ranges, nil
}

// parseClients parses an IP allowlist. It rejects words such as "none", which could mean either no allowlist or no
// allowed client.
func parseClients(value string) ([]netip.Prefix, error) {
	ranges, err := parseRanges(value)
	if err == nil && len(ranges) == 0 && strings.TrimSpace(value) != "" {
		err = fmt.Errorf("%.80q has no address: give one such as 192.0.2.7 or 10.1.0.0/16", value)
	}
	return ranges, err
}

// DomainAllowOf returns the value of [DomainAllow] in the labels of a service. An older version may have stored one
// that is invalid.
func DomainAllowOf(labels map[string]string) ([]netip.Prefix, error) {
	ranges, err := parseClients(labels[DomainAllow.Label])
	if err != nil {
		return nil, fmt.Errorf("label %s: %w", DomainAllow.Label, err)
	}
	return ranges, nil
}

// RestrictionsAfterRollback is [domain.KeepRestrictions] for every rollback, because an earlier IP allowlist or
// password may admit clients that are denied now. An earlier list that admits no others comes back.
func RestrictionsAfterRollback(earlier, present map[string]string) (_ map[string]string, kept []string) {
	was, _ := DomainAllowOf(earlier) // an invalid list has no ranges, so the present one stays
	is, _ := DomainAllowOf(present)
	isShutOut := func(p netip.Prefix) bool {
		return !slices.ContainsFunc(is, func(q netip.Prefix) bool { return q.Bits() <= p.Bits() && q.Contains(p.Addr()) })
	}
	if len(was) > 0 && !slices.ContainsFunc(was, isShutOut) {
		present = map[string]string{DomainPassword.Label: present[DomainPassword.Label]}
	}
	return domain.KeepRestrictions(earlier, present)
}

// TrustedProxiesOf returns the value of [TrustedProxies] in the labels of the cluster.
func TrustedProxiesOf(labels map[string]string) []netip.Prefix {
	ranges, _ := parseRanges(labels[TrustedProxies.Label]) // none for a value that an older version has stored
	return ranges
}

// parseErrorRate returns a share from 0 to 1, or -1 for a word such as "off".
func parseErrorRate(value string) (float64, error) {
	if isOff(value) {
		return -1, nil
	}
	number, percent := strings.CutSuffix(strings.TrimSpace(value), "%")
	rate, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if percent {
		rate /= 100
	}
	if err != nil || !(0 <= rate && rate < 1) {
		return 0, fmt.Errorf("%.80q is not a valid error rate: use one below 100%%, such as 2%% or 0.02, or off", value)
	}
	return rate, nil
}

// MaxErrorRateOf returns the value of [UpdateMaxErrorRate] in the labels of a service, as a share from 0 to 1.
func MaxErrorRateOf(labels map[string]string) (rate float64, set bool) {
	rate, err := parseErrorRate(labels[UpdateMaxErrorRate.Label])
	return max(rate, 0), err == nil && rate >= 0
}

// RoutingDiffers reports whether the replicas of a service get other requests after a change of its labels.
func RoutingDiffers(old, next map[string]string) bool {
	return old[Domain.Label] != next[Domain.Label] || DomainStripPrefix.Bool(old) != DomainStripPrefix.Bool(next)
}
