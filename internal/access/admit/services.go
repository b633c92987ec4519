package admit

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file authorizes a deploy key's changes to services. A service is locked if its stored spec has something that
// the key could not have set, or if it writes to a volume of a locked service. The key can only leave it unchanged.

const containerField = "TaskTemplate.ContainerSpec."

// service adds a change of a service to the result, or refuses it.
func (az *authorizer) service(c cluster.Change) *denial {
	old := az.snap.Service(c.ID)
	requested, _ := c.Object.(*cluster.Service)
	if old != nil {
		if f := az.locked(old); f != nil {
			if requested != nil && specs.SameMeaning(old.Spec, requested.Spec) {
				return nil // storing it would run a job again, or replace the registry credentials
			}
			return f
		}
	}
	if f := cmp.Or(az.keepsRestrictions(old, requested), az.stripping(old, requested)); f != nil {
		return f
	}
	if requested != nil {
		next, stack := *requested, StackOf(requested)
		next.Spec.Labels = restriction.Pinned(az.snap, old, next.Spec.Labels)
		if f := az.checkSpec(stack, &next.Spec); f != nil {
			return f
		}
		// A failed update rolls back automatically, so the key could choose an administrator's earlier spec.
		if before := next.PreviousSpec; before != nil && old != nil && !az.mayReturnTo(stack, before) {
			if next.HasCanary() { // its other replicas, and any that are added, run that spec
				return &denial{"PreviousSpec", "the stable version of its canary has settings that the key may not use",
					"finish the release, or ask an administrator"}
			}
			next.PreviousSpec, next.PreviousSpecVersion = &old.Spec, old.SpecVersion
			next.PreviousRegistryAuth = old.RegistryAuth
			specs.KeepNameOnRollback(&next)
		}
		az.checkRegistryImage(stack, &next)
		if f := cmp.Or(az.replicaLimit(stack), az.reservationLimit(stack), az.claimVolumes(&next)); f != nil {
			return f
		}
		c.Object = &next
	}
	az.result.Changes = append(az.result.Changes, c)
	return nil
}

func (az *authorizer) mayReturnTo(stack string, spec *swarm.ServiceSpec) bool {
	return StackOf(&cluster.Service{Service: swarm.Service{Spec: *spec}}) == stack && az.checkSpec(stack, spec) == nil
}

// locked returns why the key may only leave a stored service unchanged, or nil.
func (az *authorizer) locked(svc *cluster.Service) *denial {
	f := az.checkSpec(StackOf(svc), &svc.Spec)
	if f == nil {
		return nil
	}
	hint := "the key can only leave this service unchanged, so ask an administrator"
	if of := az.references(StackOf(svc), &svc.Spec); of != nil && *of == *f { // this advice frees the service
		hint = "the key can only leave this service unchanged; " + f.hint
	}
	return &denial{f.field, f.reason + ", and the service has that now", hint}
}

// checkSpec returns the first thing in a spec that the key may not set.
func (az *authorizer) checkSpec(stack string, spec *swarm.ServiceSpec) *denial {
	if f := az.checkAlone(stack, spec); f != nil {
		return f
	}
	return az.writesForLocked(stack, spec)
}

// checkAlone is checkSpec without a look at the locked services of the stack.
func (az *authorizer) checkAlone(stack string, spec *swarm.ServiceSpec) *denial {
	task := &spec.TaskTemplate
	if task.ContainerSpec == nil {
		return notForKeys("TaskTemplate.Runtime", "a service without containers")
	}
	return cmp.Or(
		az.mounts(stack, spec),
		unlisted("", reflect.ValueOf(spec)),
		oneOf("TaskTemplate.Runtime", task.Runtime, swarm.RuntimeContainer),
		checkLabels("Labels", stack, spec.Labels, az.allowedLabels(stack, spec)...),
		checkContainer(stack, task.ContainerSpec),
		checkLogDriver(task.LogDriver),
		az.storedImages(stack, task),
		az.references(stack, spec),
		az.networks(stack, spec),
		az.ingressName(stack, spec),
		az.ports(stack, spec),
		az.domains(stack, spec),
		az.placement(stack, task.Placement),
		az.sharers(stack, spec),
		az.placementGroup(stack, spec),
	)
}

// allowedLabels lets a key keep the host name from a takeover, but not choose one, which could be another stack's.
func (az *authorizer) allowedLabels(stack string, spec *swarm.ServiceSpec) []string {
	name := spec.Labels[replicadata.LabelHostname]
	hasIt := func(s *swarm.ServiceSpec) bool { return s.Labels[replicadata.LabelHostname] == name }
	if name != "" && az.stackHasUsed(stack, hasIt) {
		return append(slices.Clip(serviceLabels), replicadata.LabelHostname)
	}
	return serviceLabels
}

// maxUlimit is the usual hard limit of open files.
const maxUlimit = 1 << 20

// defaultCapabilities are those that Docker gives every container. A hardened one drops all, and adds some of these.
var defaultCapabilities = strings.Fields("AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE " +
	"NET_RAW SETFCAP SETGID SETPCAP SETUID SYS_CHROOT")

func checkContainer(stack string, c *swarm.ContainerSpec) *denial {
	for _, name := range c.CapabilityAdd {
		if !slices.Contains(defaultCapabilities, strings.TrimPrefix(strings.ToUpper(name), "CAP_")) {
			return notForKeys(containerField+"CapabilityAdd", fmt.Sprintf("%q, which containers lack by default", name))
		}
	}
	if c.OomScoreAdj < 0 {
		return notForKeys(containerField+"OomScoreAdj", "a negative value")
	}
	for i, u := range c.Ulimits {
		if u != nil && (!slices.Contains([]string{"nofile", "nproc", "core"}, u.Name) ||
			min(u.Soft, u.Hard) < 0 || max(u.Soft, u.Hard) > maxUlimit) {
			return notForKeys(fmt.Sprintf("%sUlimits[%d]", containerField, i),
				fmt.Sprintf("limits other than nofile, nproc and core, from 0 to %d", maxUlimit))
		}
	}
	return cmp.Or(
		oneOf(containerField+"Isolation", c.Isolation, container.IsolationDefault),
		checkLabels(containerField+"Labels", stack, c.Labels, cluster.LabelDomainname),
	)
}

// checkLogDriver allows the drivers that take neither an address nor a path of the host.
func checkLogDriver(d *swarm.Driver) *denial {
	if d == nil {
		return nil
	}
	return cmp.Or(
		oneOf("TaskTemplate.LogDriver.Name", d.Name, "json-file", "local", "none"),
		onlyOptions("TaskTemplate.LogDriver.Options", d.Options, "max-size", "max-file", "compress", "tag", "labels", "mode"),
	)
}

// lockedUser returns a service of the stack that meets a condition and is locked, or nil.
func (az *authorizer) lockedUser(stack string, meets func(*swarm.ServiceSpec) bool) *cluster.Service {
	for svc := range az.snap.Services() {
		if StackOf(svc) == stack && meets(&svc.Spec) && az.isLocked(svc, map[string]bool{}) {
			return svc
		}
	}
	return nil
}

// isLocked reports whether a service has what the key may not set, or writes to a volume of one that is locked.
func (az *authorizer) isLocked(svc *cluster.Service, seen map[string]bool) bool {
	stack := StackOf(svc)
	if seen[svc.ID] = true; az.checkAlone(stack, &svc.Spec) != nil {
		return true
	}
	for _, name := range az.written(&svc.Spec) {
		for other := range az.snap.Services() {
			if !seen[other.ID] && StackOf(other) == stack && az.mountsVolume(&other.Spec, name, anyMount) &&
				az.isLocked(other, seen) {
				return true
			}
		}
	}
	return false
}
