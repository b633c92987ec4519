package domain

import (
	"maps"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// Restrictions lists the labels of a domain's access restrictions: basic auth and the IP allowlist.
var Restrictions = []string{cluster.LabelDomainPassword, cluster.LabelDomainAllow}

// HasRestriction reports whether a service has one of the [Restrictions].
func HasRestriction(svc *cluster.Service, restriction string) bool {
	return strings.TrimSpace(svc.Spec.Labels[restriction]) != ""
}

// KeepRestrictions returns labels with each access restriction of present carried over. kept lists the restrictions
// whose values this changed. It does not modify labels.
func KeepRestrictions(labels, present map[string]string) (_ map[string]string, kept []string) {
	for _, restriction := range Restrictions {
		if strings.TrimSpace(present[restriction]) != "" && labels[restriction] != present[restriction] {
			with := map[string]string{}
			maps.Copy(with, labels)
			with[restriction] = present[restriction]
			labels, kept = with, append(kept, restriction)
		}
	}
	return labels, kept
}

// MayBeSameProgram compares the image repositories of two services. An unknown one is empty.
func MayBeSameProgram(a, b string) bool { return a == b || a == "" || b == "" }
