package admit

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// siteFromFile returns a stack's service with the domain shop.test, and an allowlist unless that is empty.
func siteFromFile(stack, name, allowlist string) *cluster.Service {
	svc := &cluster.Service{}
	svc.ID, svc.Spec.Name = stack+"_"+name, stack+"_"+name
	svc.Spec.Labels = labels{cluster.LabelStack: stack, cluster.LabelDomain: "shop.test:80"}
	svc.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: stack + "_default"}}
	if allowlist != "" {
		svc.Spec.Labels[settings.DomainAllow.Label] = allowlist
	}
	return svc
}

// A deploy key could otherwise read another stack's allowlist, or use its password.
func TestARestrictionFollowsItsDomainOnlyWithinAStack(t *testing.T) {
	for stack, want := range map[string]string{"shop": "192.0.2.1", "other": ""} {
		spec := siteFromFile("shop", "new", "").Spec
		KeepClosed(snapshotOf(siteFromFile(stack, "web", "192.0.2.1")), &spec, nil, true)
		if got := spec.Labels[settings.DomainAllow.Label]; got != want {
			t.Errorf("from the stack %s: the allowlist is %q, want %q", stack, got, want)
		}
	}
}

// The leader would refuse the whole deployment.
func TestNoRestrictionIsRecordedBesideAnOlderManager(t *testing.T) {
	for level, want := range map[cluster.FeatureLevel]int{9: 0, 10: 1} {
		c, m := owning(nil), manager("m")
		c.FeatureLevel, m.Description = 9, cluster.WithFeatureLevel(m.Description, level)
		spec := siteFromFile("shop", "web", "192.0.2.1").Spec
		if got := FileRestrictions(snapshotOf(c, m), &spec, nil, true, nil); len(got) != want {
			t.Errorf("beside level %d: %q", level, got)
		}
	}
}

func TestAFlagTakesARestrictionFromItsFile(t *testing.T) {
	old := siteFromFile("shop", "web", "192.0.2.1")
	old.FileRestrictions = FileRestrictions(snapshotOf(), &old.Spec, nil, true, nil)
	if len(old.FileRestrictions) != 1 {
		t.Fatalf("the file's restrictions are %q", old.FileRestrictions)
	}
	edited := old.Spec
	edited.TaskTemplate.Networks = nil
	for flag, want := range map[string]int{settings.DomainAllow.Label: 0, settings.DomainPassword.Label: 1} {
		if got := FileRestrictions(snapshotOf(), &edited, old, false, []string{flag}); len(got) != want {
			t.Errorf("after the flag for %s: %q", flag, got)
		}
	}
}
