package admit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
)

// This file enforces stack ownership: a deploy key may change only the objects of its own stacks.

const stackField = "Labels[" + cluster.LabelStack + "]"

func annotations(o cluster.Object) swarm.Annotations {
	switch o := o.(type) {
	case *cluster.Service:
		return o.Spec.Annotations
	case *cluster.Task:
		return swarm.Annotations{Labels: o.ServiceAnnotations.Labels}
	case *cluster.Network:
		return o.Spec.Annotations
	}
	return contentversions.Of(o).Spec.Annotations
}

// StackOf returns the stack that an object belongs to. It is "" for all kinds that a key may not write.
func StackOf(o cluster.Object) string {
	if r, ok := o.(*cluster.Release); ok {
		return r.Stack
	}
	return annotations(o).Labels[cluster.LabelStack]
}

// Owns refuses an object that is not in one of the key's stacks.
func Owns(grant *cluster.Grant, o cluster.Object) error {
	return refusal(grant, title(o), (&authorizer{grant: grant}).owner(o, nil))
}

func (az *authorizer) deploys(stack string) bool {
	return stack != "" && slices.Contains(az.grant.Stacks, stack)
}

// notOwned refuses an object of another stack, or of none.
func notOwned(grant *cluster.Grant, stack string) *denial {
	hint := "this is not part of a stack, so only an administrator can change it"
	if stack != "" {
		hint = "check the stack's name; " + grantIt + grants.Command(grant, cluster.Grant{Stacks: []string{stack}})
	}
	return &denial{stackField, "the key may deploy only " + strings.Join(grant.Stacks, ", "), hint}
}

// owner checks which stack owns an object before and after a change. Either old or next may be nil.
func (az *authorizer) owner(old, next cluster.Object) *denial {
	o := cmp.Or(old, next)
	switch {
	case old == nil && isNoNetwork(next): // it is created for its first service
		return nil
	case old == nil && annotations(o).Labels[specs.LabelPredefined] != "" && o.Kind() == cluster.KindNetwork:
		return notForKeys("TaskTemplate.Networks.Target", "a host network")
	case !az.deploys(StackOf(o)):
		return notOwned(az.grant, StackOf(o))
	case next != nil && StackOf(next) != StackOf(o):
		return &denial{stackField, "an object cannot be moved to another stack", "an administrator can change the label"}
	case isRename(old, next) && !az.stackHasUsedName(next):
		return az.newName(StackOf(o), "Name", next.ObjectName())
	case old != nil, o.Kind() == cluster.KindTask, o.Kind() == cluster.KindRelease:
		return nil
	case az.stackHasUsedName(o):
		return az.objectLimit(o)
	}
	return cmp.Or(az.newName(StackOf(o), "Name", annotations(o).Name), az.objectLimit(o))
}

func isRename(old, next cluster.Object) bool {
	return old != nil && next != nil && old.Kind() == cluster.KindService && old.ObjectName() != next.ObjectName()
}

// stackHasUsedName reports whether a new object has the name of one that its stack has or had, as a new version does.
func (az *authorizer) stackHasUsedName(o cluster.Object) bool {
	name, stack := annotations(o).Name, StackOf(o)
	if o.Kind() == cluster.KindService {
		return az.stackHasUsed(stack, func(spec *swarm.ServiceSpec) bool { return spec.Name == name })
	}
	current, ok := contentversions.Current(az.snap, o.Kind(), name)
	return ok && current.Stack() == stack
}

// newName keeps a key from taking a name that another stack will want, or that looks like an id.
func (az *authorizer) newName(stack, field, name string) *denial {
	if !strings.HasPrefix(name, stack+"_") {
		return &denial{field, fmt.Sprintf("the new name %q does not begin with %s_", name, stack),
			"leave out 'name:', or " + deployOnce}
	}
	if other := az.otherStackFor(stack, name); other != "" {
		return &denial{field, fmt.Sprintf("the new name %q looks like one of stack %s", name, other),
			"choose another name, or " + deployOnce}
	}
	return nil
}

// otherStackFor returns a stack that fits a name at least as well as the given one, or "".
func (az *authorizer) otherStackFor(stack, name string) string {
	begins := func(s string) bool { return strings.HasPrefix(strings.ToLower(name), strings.ToLower(s)+"_") }
	var known []string
	for _, g := range az.snap.Cluster().Grants {
		known = append(known, g.Stacks...)
	}
	for _, k := range []cluster.Kind{cluster.KindService, cluster.KindNetwork, cluster.KindSecret, cluster.KindConfig} {
		for o := range az.snap.Objects(k) {
			known = append(known, StackOf(o))
		}
	}
	for _, other := range known {
		if other != stack && begins(other) && (len(other) >= len(stack) || !begins(stack)) {
			return other
		}
	}
	return ""
}

// StackFor returns the stack of the key in which a new object may have that name, or else its first stack.
func StackFor(grant *cluster.Grant, name string) (stack string) {
	for _, s := range grant.Stacks {
		if stack == "" || strings.HasPrefix(name, s+"_") && (!strings.HasPrefix(name, stack+"_") || len(s) > len(stack)) {
			stack = s
		}
	}
	return stack
}

// stackHasUsed reports whether a spec that the stack has, or can roll back to, meets a condition. Each such spec was
// deployed by an administrator, or admitted here.
func (az *authorizer) stackHasUsed(stack string, meets func(*swarm.ServiceSpec) bool) bool {
	for svc := range az.snap.Services() {
		before := svc.PreviousSpec
		if StackOf(svc) == stack &&
			(meets(&svc.Spec) || before != nil && before.Labels[cluster.LabelStack] == stack && meets(before)) {
			return true
		}
	}
	for r := range az.snap.Releases() {
		for i := range r.Services {
			if r.Stack == stack && meets(&r.Services[i]) {
				return true
			}
		}
	}
	return false
}

// serviceOutside returns a service outside a stack that meets a condition, or nil.
func (az *authorizer) serviceOutside(stack string, meets func(*swarm.ServiceSpec) bool) *cluster.Service {
	for svc := range az.snap.Services() {
		if StackOf(svc) != stack && meets(&svc.Spec) {
			return svc
		}
	}
	return nil
}

// foreign refuses the use of a network, secret or config that is not the stack's. o may be nil.
func foreign(stack, field string, k cluster.Kind, name string, o cluster.Object) *denial {
	if o != nil && StackOf(o) == stack {
		return nil
	}
	return &denial{field, fmt.Sprintf("%s %s is not part of stack %s", k, name, stack),
		fmt.Sprintf("an administrator can create it with the label %s=%s, or deploy the service", cluster.LabelStack, stack)}
}
