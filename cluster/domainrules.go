package cluster

import (
	"slices"
	"strconv"
	"strings"
)

// Domain rules are the options that the reverse proxy applies to all domains of a service: basic auth, an IP allowlist,
// redirects, a custom error page, compression and the HTTP access log.

// FeatureDomainRules is needed of the managers to give a domain a rule. An older leader would ignore the rule.
var FeatureDomainRules = Feature{3, "a rule for a domain"}

// The labels of a service that hold the rules for all its domains.
const (
	LabelDomainPassword = "miniswarm.domain.password"
	LabelDomainAllow    = "miniswarm.domain.allow"
	LabelDomainRedirect = "miniswarm.domain.redirect"
	LabelDomainPage     = "miniswarm.domain.unavailable-page"
	LabelDomainCompress = "miniswarm.domain.compress"
	LabelDomainLog      = "miniswarm.domain.log"
)

// DomainRuleLabels returns the labels of all rules.
func DomainRuleLabels() []string {
	return []string{
		LabelDomainPassword, LabelDomainAllow, LabelDomainRedirect, LabelDomainPage, LabelDomainCompress, LabelDomainLog,
	}
}

// SetsDomainRule reports whether labels ask for a rule, with or without a domain.
func SetsDomainRule(labels map[string]string) bool {
	return slices.ContainsFunc(DomainRuleLabels(), func(label string) bool {
		value := strings.TrimSpace(labels[label])
		if label == LabelDomainCompress || label == LabelDomainLog {
			on, _ := strconv.ParseBool(value)
			return on
		}
		return value != ""
	})
}

// HasDomainRules reports whether a service with these labels has a domain, and a rule for it.
func HasDomainRules(labels map[string]string) bool {
	return HasDomain(labels) && SetsDomainRule(labels)
}

// HasGuardedDomain reports whether a service with these labels has a domain with an access restriction: basic auth or
// an IP allowlist. A value that cannot be read counts too.
func HasGuardedDomain(labels map[string]string) bool {
	return HasDomain(labels) && strings.TrimSpace(labels[LabelDomainPassword]+labels[LabelDomainAllow]) != ""
}
