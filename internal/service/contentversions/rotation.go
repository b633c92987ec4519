// Package contentversions rotates secrets and configs: it gives them new content under the same name.
//
// The content of an object never changes, because tasks name it by its id. So each version is an object of its own. The
// current one has the name. The others are marked as replaced: Docker's lists leave them out, and they stay for as long
// as a spec that runs or can be rolled back to names them. A name that has a replaced version also has a current one.
//
// The functions return the changes of a transaction, and commit nothing.
package contentversions

import (
	"cmp"
	"crypto/subtle"
	"fmt"
	"iter"
	"reflect"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// kinds are the kinds of objects that have versions.
var kinds = []cluster.Kind{cluster.KindSecret, cluster.KindConfig}

// Version is a secret or a config.
type Version struct {
	Kind cluster.Kind
	ID   string
	swarm.Meta
	// Spec has the fields that secrets and configs share.
	Spec     swarm.ConfigSpec
	Replaced bool
}

// Of returns the version that an object is, or the zero Version if it is neither a secret nor a config.
func Of(o cluster.Object) Version {
	switch o := o.(type) {
	case *cluster.Secret:
		spec := swarm.ConfigSpec{Annotations: o.Spec.Annotations, Data: o.Spec.Data, Templating: o.Spec.Templating}
		return Version{cluster.KindSecret, o.ID, o.Meta, spec, o.Replaced}
	case *cluster.Config:
		return Version{cluster.KindConfig, o.ID, o.Meta, o.Spec, o.Replaced}
	}
	return Version{}
}

// Object returns the version as it is stored.
func (v Version) Object() cluster.Object {
	if v.Kind == cluster.KindConfig {
		return &cluster.Config{Config: swarm.Config{ID: v.ID, Meta: v.Meta, Spec: v.Spec}, Replaced: v.Replaced}
	}
	spec := swarm.SecretSpec{Annotations: v.Spec.Annotations, Data: v.Spec.Data, Templating: v.Spec.Templating}
	return &cluster.Secret{Secret: swarm.Secret{ID: v.ID, Meta: v.Meta, Spec: spec}, Replaced: v.Replaced}
}

// Stack returns the name of the stack that the version belongs to, or "".
func (v Version) Stack() string { return v.Spec.Labels[cluster.LabelStack] }

// Named yields all versions of a secret or config.
func Named(snap *cluster.Snapshot, k cluster.Kind, name string) iter.Seq[Version] {
	return func(yield func(Version) bool) {
		for o := range snap.Objects(k) {
			if v := Of(o); v.Spec.Name == name && !yield(v) {
				return
			}
		}
	}
}

// Current returns the version that has a name.
func Current(snap *cluster.Snapshot, k cluster.Kind, name string) (v Version, ok bool) {
	for v := range Named(snap, k, name) {
		if !v.Replaced {
			return v, true
		}
	}
	return Version{}, false
}

// NameInStack returns the secret or config that a name means in the labels of a service: the stack's own if the service
// is in a stack that has one.
func NameInStack(snap *cluster.Snapshot, k cluster.Kind, name string, labels map[string]string) string {
	if stack := labels[cluster.LabelStack]; stack != "" {
		if v, ok := Current(snap, k, stack+"_"+name); ok && cmp.Or(v.Stack(), stack) == stack {
			return stack + "_" + name
		}
	}
	return name
}

// WithContent returns the version that has the name and content of spec, with the labels of spec. It has no id if there
// is no such version yet. An earlier version is used again so that services which were rolled back to it keep their
// tasks.
func WithContent(snap *cluster.Snapshot, k cluster.Kind, spec swarm.ConfigSpec) Version {
	for v := range Named(snap, k, spec.Name) {
		if subtle.ConstantTimeCompare(v.Spec.Data, spec.Data) == 1 &&
			reflect.DeepEqual(v.Spec.Templating, spec.Templating) {
			v.Spec = spec
			return v
		}
	}
	return Version{Kind: k, Spec: spec}
}

// MakeCurrent returns the changes that store v, which may be new, and give it its name.
func MakeCurrent(snap *cluster.Snapshot, v Version) (changes []cluster.Change) {
	if old, ok := Current(snap, v.Kind, v.Spec.Name); ok && old.ID != v.ID {
		old.Replaced = true
		changes = append(changes, cluster.UpdateOf(old.Object()))
	}
	v.Replaced = false
	if snap.Object(v.Kind, v.ID) == nil {
		return append(changes, cluster.CreateOf(v.Object()))
	}
	return append(changes, cluster.UpdateOf(v.Object()))
}

// Reference is the use of a secret or config by a container.
type Reference struct {
	Kind     cluster.Kind
	ID, Name string
}

// References yields the secrets and configs of a task.
func References(task *swarm.TaskSpec) iter.Seq[Reference] {
	return func(yield func(Reference) bool) {
		if task.ContainerSpec == nil {
			return
		}
		for _, r := range task.ContainerSpec.Secrets {
			if !yield(Reference{cluster.KindSecret, r.SecretID, r.SecretName}) {
				return
			}
		}
		for _, r := range task.ContainerSpec.Configs {
			if !yield(Reference{cluster.KindConfig, r.ConfigID, r.ConfigName}) {
				return
			}
		}
	}
}

// Use makes a task use the version to.ID wherever it uses another version of to.Name, and reports whether that changes
// it. What task points to is copied, not changed.
func Use(task *swarm.TaskSpec, to Reference) (changed bool) {
	if task.ContainerSpec == nil {
		return false
	}
	c := *task.ContainerSpec
	c.Secrets, c.Configs = nil, nil
	isOther := func(k cluster.Kind, id, name string) bool { return k == to.Kind && name == to.Name && id != to.ID }
	for _, r := range task.ContainerSpec.Secrets {
		if isOther(cluster.KindSecret, r.SecretID, r.SecretName) {
			r = new(*r)
			r.SecretID, changed = to.ID, true
		}
		c.Secrets = append(c.Secrets, r)
	}
	for _, r := range task.ContainerSpec.Configs {
		if isOther(cluster.KindConfig, r.ConfigID, r.ConfigName) {
			r = new(*r)
			r.ConfigID, changed = to.ID, true
		}
		c.Configs = append(c.Configs, r)
	}
	if changed {
		task.ContainerSpec = &c
	}
	return changed
}

// Restore prepares the rollback of a stack to earlier specs. It returns the changes that make the versions in these
// specs the current ones again. A secret or config that is not the stack's keeps its present content, because others
// depend on it and its old content may be revoked: Restore makes the elements of specs use its current version.
func Restore(snap *cluster.Snapshot, stack string, specs []swarm.ServiceSpec) (changes []cluster.Change, err error) {
	restored := make(map[Reference]bool) // without the id
	for i := range specs {
		before := specs[i].TaskTemplate
		for ref := range References(&before) {
			current, exists := Current(snap, ref.Kind, ref.Name)
			named, o := Reference{Kind: ref.Kind, Name: ref.Name}, snap.Object(ref.Kind, ref.ID)
			switch {
			case exists && current.Stack() != stack:
				Use(&specs[i].TaskTemplate, Reference{ref.Kind, current.ID, ref.Name})
			case o == nil:
				return nil, fmt.Errorf("the content that service %s had in %s %s has been removed",
					specs[i].Name, ref.Kind, ref.Name)
			case !restored[named] && current.ID != ref.ID:
				v := Of(o)
				v.Spec.Labels = current.Spec.Labels // the stack may have taken it over since
				changes = append(changes, MakeCurrent(snap, v)...)
			}
			restored[named] = true
		}
	}
	return changes, nil
}
