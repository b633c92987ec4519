package admit

import (
	"cmp"
	"fmt"
	"iter"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file authorizes a deploy key's mounts, and records which stack owns each volume. A locked service is one that
// the key may not change; see the package comment. A seed is an archive of uploaded files with which a node fills a
// volume.

var (
	// sentSource matches the bind source of project files that were uploaded to the cluster. It does not match a
	// template, which could expand to a path of the host.
	sentSource = regexp.MustCompile(`^/` + regexp.QuoteMeta(cluster.ImageHost) + `/[\w.-]+@sha256:[0-9a-f]{64}$`)
	volumeName = regexp.MustCompile(`^[a-zA-Z0-9][\w.-]{1,254}$`)
	slot       = regexp.MustCompile(`\{\{ *\.Task\.Slot *\}\}`)
)

func mountField(i int) string { return fmt.Sprintf("%sMounts[%d].", containerField, i) }

func (az *authorizer) mounts(stack string, spec *swarm.ServiceSpec) *denial {
	for i, m := range containerOf(spec).Mounts {
		var f *denial
		switch field := mountField(i); m.Type {
		case mount.TypeBind:
			if !sentSource.MatchString(m.Source) {
				f = notForKeys(field+"Source", "a host path, "+m.Source)
			}
		case mount.TypeVolume:
			f = az.volume(stack, field, spec, m)
		case mount.TypeTmpfs:
			f = checkTmpfs(field, cmp.Or(m.TmpfsOptions, &mount.TmpfsOptions{}))
		default:
			f = notForKeys(field+"Type", fmt.Sprintf("%q", m.Type))
		}
		if f != nil {
			return f
		}
	}
	return nil
}

func checkTmpfs(field string, o *mount.TmpfsOptions) *denial {
	for _, option := range o.Options {
		if f := oneOf(field+"TmpfsOptions.Options", strings.Join(option, "="), "exec", "noexec"); f != nil {
			return f
		}
	}
	return nil
}

func (az *authorizer) volume(stack, field string, spec *swarm.ServiceSpec, m mount.Mount) *denial {
	o := cmp.Or(m.VolumeOptions, &mount.VolumeOptions{})
	seed, isSeeded := cluster.Seed(m)
	switch {
	case cluster.CreatedFolder(m) != "":
		return notForKeys(field+"VolumeOptions.DriverConfig", "a host directory, "+cluster.CreatedFolder(m))
	case o.Subpath != "" && !isSeeded: // with that label, the node makes sure that the path stays inside
		return notForKeys(field+"VolumeOptions.Subpath", "this field")
	case strings.Contains(seed, "{{"):
		return notForKeys(field+"VolumeOptions.Labels["+cluster.LabelSeed+"]", "a template here")
	}
	f := cmp.Or(
		unlisted(field+"VolumeOptions", reflect.ValueOf(o)),
		checkLabels(field+"VolumeOptions.Labels", stack, o.Labels, volumeLabels...),
		oneOf(field+"VolumeOptions.DriverConfig.Name", cmp.Or(o.DriverConfig, &mount.Driver{}).Name, "local"),
	)
	for _, name := range az.volumeNames(spec, m) {
		if !volumeName.MatchString(name) {
			return notForKeys(field+"Source", fmt.Sprintf(
				"%q: the only allowed template is {{.Task.Slot}} of a replica", m.Source))
		}
		if f == nil {
			f = az.ownsVolume(stack, field+"Source", name)
		}
	}
	return f
}

// volumeNames returns the names that a mount has in the slots of a service. Other templates stay as they are.
func (az *authorizer) volumeNames(spec *swarm.ServiceSpec, m mount.Mount) (names []string) {
	if m.Type != mount.TypeVolume || m.Source == "" {
		return nil
	}
	if spec.Mode.Replicated == nil || !slot.MatchString(m.Source) {
		return []string{m.Source}
	}
	slots := int(min(max(specs.TasksAskedFor(spec, 0), 1), maxObjects+1)) // claimVolumes refuses more
	if svc := az.serviceNamed(spec.Name); svc != nil {
		for t := range az.snap.TasksOfService(svc.ID) { // scaling down may leave high slots
			slots = max(slots, t.Slot)
		}
	}
	for i := range slots {
		names = append(names, slot.ReplaceAllString(m.Source, strconv.Itoa(i+1)))
	}
	return names
}

// serviceNamed returns the stored service that has a name, or gets it by a rename in this transaction.
func (az *authorizer) serviceNamed(name string) *cluster.Service {
	for _, c := range az.changes {
		if next, ok := c.Object.(*cluster.Service); ok && next.Spec.Name == name && az.snap.Service(c.ID) != nil {
			return az.snap.Service(c.ID)
		}
	}
	return az.snap.ServiceNamed(name)
}

// mountsVolume reports whether a spec has a volume in a mount that meets a condition.
func (az *authorizer) mountsVolume(spec *swarm.ServiceSpec, name string, meets func(mount.Mount) bool) bool {
	return slices.ContainsFunc(containerOf(spec).Mounts, func(m mount.Mount) bool {
		return meets(m) && slices.Contains(az.volumeNames(spec, m), name)
	})
}

func anyMount(mount.Mount) bool { return true }

// declaredBy returns the stack whose file declares a mount's volume as its own. It is "" for an external volume.
func declaredBy(m mount.Mount) string {
	return cmp.Or(m.VolumeOptions, &mount.VolumeOptions{}).Labels[cluster.LabelStack]
}

// ownsVolume allows a volume that is recorded for the stack, one that an administrator has deployed as the stack's own,
// and a name that nobody has used.
func (az *authorizer) ownsVolume(stack, field, name string) *denial {
	refuse := func(reason string) *denial {
		return &denial{field, "volume " + name + " " + reason, "choose another name, or " + deployIt}
	}
	hasOptions := func(m mount.Mount) bool {
		return m.VolumeOptions != nil && len(cmp.Or(m.VolumeOptions.DriverConfig, &mount.Driver{}).Options) > 0
	}
	owner := cmp.Or(az.snap.Cluster().VolumeOwners[name], az.claims[name])
	_, isHostData := hostdata.Find(az.snap, name)
	switch {
	case az.stackHasUsed(stack, func(s *swarm.ServiceSpec) bool { return az.mountsVolume(s, name, hasOptions) }):
		return refuse("was deployed with driver options")
	case isHostData:
		return refuse("is a host path")
	case owner != "" && owner != stack:
		return refuse("belongs to another stack")
	}
	isDeployed := owner == stack || az.stackHasUsed(stack, func(s *swarm.ServiceSpec) bool {
		return az.mountsVolume(s, name, func(m mount.Mount) bool { return declaredBy(m) == stack })
	})
	if az.serviceOutside(stack, func(s *swarm.ServiceSpec) bool {
		return az.mountsVolume(s, name, func(m mount.Mount) bool { return !isDeployed || declaredBy(m) != "" })
	}) != nil {
		return refuse("is used outside the stack")
	}
	if isDeployed {
		return nil
	}
	if _, ok := replicadata.Parse(name); ok { // also if it does not exist yet
		return refuse("has the name of a replica's own volume")
	}
	exists := az.snap.Volume(name) != nil
	for n := range az.snap.Nodes() {
		_, has := n.Volume(name)
		exists = exists || has
	}
	if exists {
		return &denial{field, "volume " + name + " exists, and is not recorded as this stack's",
			"choose another name, or " + deployOnce + ", without 'external'"}
	}
	return az.newName(stack, field, name)
}

// HasVolume reports whether one of the key's stacks may mount a volume.
func HasVolume(snap *cluster.Snapshot, grant *cluster.Grant, name string) bool {
	az := &authorizer{snap: snap, grant: grant}
	return slices.ContainsFunc(grant.Stacks, func(stack string) bool { return az.ownsVolume(stack, "", name) == nil })
}

// written yields the volumes that a spec can write to, each with the index of its mount.
func (az *authorizer) written(spec *swarm.ServiceSpec) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		for i, m := range containerOf(spec).Mounts {
			_, isSeeded := cluster.Seed(m)
			for _, name := range az.volumeNames(spec, m) {
				if (!m.ReadOnly || isSeeded) && !yield(i, name) {
					return
				}
			}
		}
	}
}

// writesForLocked refuses to write to a volume of a locked service, which may run what it finds there.
func (az *authorizer) writesForLocked(stack string, spec *swarm.ServiceSpec) *denial {
	for i, name := range az.written(spec) {
		mountsIt := func(s *swarm.ServiceSpec) bool { return s.Name != spec.Name && az.mountsVolume(s, name, anyMount) }
		if svc := az.lockedUser(stack, mountsIt); svc != nil {
			return &denial{mountField(i) + "Source",
				fmt.Sprintf("volume %s is also mounted by %s, which the key may not change", name, svc.Spec.Name),
				"mount it read-only, or " + deployIt}
		}
	}
	return nil
}

// claimVolumes records the volumes of an admitted service as its stack's.
func (az *authorizer) claimVolumes(svc *cluster.Service) *denial {
	stack, owners := StackOf(svc), az.snap.Cluster().VolumeOwners
	for i, m := range containerOf(&svc.Spec).Mounts {
		for _, name := range az.volumeNames(&svc.Spec, m) {
			if owners[name] != "" {
				continue
			}
			if az.claims[name] = stack; count(owners, stack)+count(az.claims, stack) > maxObjects {
				return tooMany(mountField(i)+"Source", "volume", stack)
			}
		}
	}
	return nil
}

func count(owners map[string]string, stack string) (n int) {
	for _, owner := range owners {
		if owner == stack {
			n++
		}
	}
	return n
}

// CheckVolumeOwners refuses the changes of an administrator in which a stack takes a key's volume for its own, as shop
// with db_data would after shop_db with data. The key would read what that stack writes.
func CheckVolumeOwners(snap *cluster.Snapshot, changes []cluster.Change) error {
	if cl := snap.Cluster(); cl == nil || len(cl.VolumeOwners) == 0 {
		return nil
	}
	az := &authorizer{snap: snap}
	for _, c := range changes {
		svc, ok := c.Object.(*cluster.Service)
		if !ok {
			continue
		}
		for _, h := range hostdata.Of(&svc.Spec) {
			if owner := snap.Cluster().VolumeOwners[h.Volume]; owner != "" {
				return apierror.New(http.StatusConflict, "service %s: %s would be volume %s, but a deploy key of stack %s "+
					"has taken that name, and could reach the files; use another path", svc.Spec.Name, h.Path, h.Volume, owner)
			}
		}
		for _, m := range containerOf(&svc.Spec).Mounts {
			for _, name := range az.volumeNames(&svc.Spec, m) {
				owner := snap.Cluster().VolumeOwners[name]
				hasKey := slices.ContainsFunc(snap.Cluster().Grants, func(g cluster.Grant) bool {
					return slices.Contains(g.Stacks, owner)
				})
				if hasKey && declaredBy(m) != "" && declaredBy(m) != owner {
					return apierror.New(http.StatusConflict, "service %s: volume %s belongs to stack %s, which a restricted "+
						"key deploys; give the volume another name, or declare it as external to share it",
						svc.Spec.Name, name, owner)
				}
			}
		}
	}
	return nil
}
