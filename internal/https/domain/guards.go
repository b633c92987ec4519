package domain

import (
	"maps"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// Restrictions are the labels of the rules that keep visitors out.
var Restrictions = []string{cluster.LabelDomainPassword, cluster.LabelDomainAllow}

// HasRestriction reports whether a service has one of the [Restrictions].
func HasRestriction(svc *cluster.Service, restriction string) bool {
	return strings.TrimSpace(svc.Spec.Labels[restriction]) != ""
}

// KeepRestrictions returns labels with the guards that present has, and the labels of the guards that this changes. It does
// not modify labels.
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

// Covers reports whether d is the route of parent, or a path below it.
func Covers(parent, d cluster.Domain) bool {
	return parent.Name == d.Name && strings.HasPrefix(d.Path+"/", parent.Path+"/")
}
