package cluster

import (
	"slices"
	"strconv"
	"strings"
)

// Domain rules are the options that the reverse proxy applies to all domains of a service: basic auth, an IP allowlist,
// redirects, a custom error page, compression, the HTTP access log, response headers and prefix stripping.

// The labels of a service that hold the rules for all its domains.
const (
	LabelDomainPassword = "miniswarm.domain.password"
	LabelDomainAllow    = "miniswarm.domain.allow"
	LabelDomainRedirect = "miniswarm.domain.redirect"
	LabelDomainPage     = "miniswarm.domain.unavailable-page"
	LabelDomainCompress = "miniswarm.domain.compress"
	LabelDomainLog      = "miniswarm.domain.log"

	LabelDomainStripPrefix = "miniswarm.domain.strip-prefix"
	// LabelPrefixDomainHeader is followed by the name of a response header. An empty value removes that header.
	LabelPrefixDomainHeader = "miniswarm.domain.header."
)

// DomainRuleLabels returns the labels of all rules, except those with [LabelPrefixDomainHeader].
func DomainRuleLabels() []string {
	return []string{
		LabelDomainPassword, LabelDomainAllow, LabelDomainRedirect, LabelDomainPage, LabelDomainCompress, LabelDomainLog,
		LabelDomainStripPrefix,
	}
}

// SetsDomainRule reports whether labels ask for a rule, with or without a domain.
func SetsDomainRule(labels map[string]string) bool {
	return setsHeader(labels) || slices.ContainsFunc(DomainRuleLabels(), func(label string) bool {
		switch label {
		case LabelDomainCompress, LabelDomainLog, LabelDomainStripPrefix:
			return isOn(labels[label])
		}
		return strings.TrimSpace(labels[label]) != ""
	})
}

func isOn(value string) bool {
	on, _ := strconv.ParseBool(strings.TrimSpace(value))
	return on
}

func setsHeader(labels map[string]string) bool {
	for label := range labels {
		if strings.HasPrefix(label, LabelPrefixDomainHeader) {
			return true
		}
	}
	return false
}

// HasDomainRules reports whether a service with these labels has a domain, and a rule for it.
func HasDomainRules(labels map[string]string) bool {
	return HasDomain(labels) && SetsDomainRule(labels)
}

// HasRestrictedDomain reports whether a service with these labels has a domain with an access restriction: basic auth
// or an IP allowlist. A value that cannot be read counts too.
func HasRestrictedDomain(labels map[string]string) bool {
	return HasDomain(labels) && strings.TrimSpace(labels[LabelDomainPassword]+labels[LabelDomainAllow]) != ""
}
