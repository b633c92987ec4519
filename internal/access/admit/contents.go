package admit

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file authorizes a deploy key's use of secrets and configs, and its changes to them. Changed content is stored as
// a new version under the same name. A locked service is one that the key may not change; see the package comment.

// use is a secret or config that a service needs, with the field that names it. Its id is empty in a label.
type use struct {
	field string
	contentversions.Reference
}

func (az *authorizer) uses(spec *swarm.ServiceSpec) (all []use) {
	for ref := range contentversions.References(&spec.TaskTemplate) {
		field := "Secrets"
		if ref.Kind == cluster.KindConfig {
			field = "Configs"
		}
		all = append(all, use{containerField + field, ref})
	}
	add := func(s *settings.Setting, k cluster.Kind, names ...string) {
		for _, name := range slices.DeleteFunc(names, func(name string) bool { return name == "" }) {
			name = contentversions.NameInStack(az.snap, k, name, spec.Labels)
			all = append(all, use{"Labels[" + s.Label + "]", contentversions.Reference{Kind: k, Name: name}})
		}
	}
	add(settings.DomainCertificate, cluster.KindSecret, settings.Items(settings.DomainCertificate.Text(spec.Labels))...)
	add(settings.DomainPassword, cluster.KindSecret, settings.DomainPassword.Text(spec.Labels))
	add(settings.DomainUnavailablePage, cluster.KindConfig, settings.DomainUnavailablePage.Text(spec.Labels))
	return all
}

// references refuses the secrets and configs of others. Nodes get them by their ids, so the id decides.
func (az *authorizer) references(stack string, spec *swarm.ServiceSpec) *denial {
	for _, u := range az.uses(spec) {
		isIt := func(secret string) bool { return secret == u.Name }
		if u.field == "Labels["+cluster.LabelDomainPassword+"]" && az.serviceWithAdminAuth(stack, isIt) != nil {
			continue // an administrator uses it to restrict access to the stack, and only proxies read it
		}
		if u.ID == "" {
			current, exists := contentversions.Current(az.snap, u.Kind, u.Name)
			if u.ID = current.ID; !exists {
				continue // the check of a deployment comes before its secrets, and a write refuses a missing one
			}
		}
		if f := foreign(stack, u.field, u.Kind, u.Name, az.object(u.Kind, u.ID)); f != nil {
			return f
		}
	}
	return nil
}

// stillNamed refuses to remove a secret or config that a service's label refers to, now or after a failed update. An
// automatic rollback is not authorized again, and the same name would then mean a secret or config outside the stack.
func (az *authorizer) stillNamed(v contentversions.Version) *denial {
	if v.Replaced || slices.ContainsFunc(az.changes, func(c cluster.Change) bool {
		return c.Kind == v.Kind && c.Object != nil && annotations(c.Object).Name == v.Spec.Name // its next version
	}) {
		return nil
	}
	for svc := range az.snap.Services() {
		for _, u := range slices.Concat(az.uses(&svc.Spec), az.uses(cmp.Or(svc.PreviousSpec, &svc.Spec))) {
			if StackOf(svc) == v.Stack() && u.ID == "" && u.Kind == v.Kind && u.Name == v.Spec.Name {
				return &denial{u.field, "service " + svc.Spec.Name + " references it, " +
					"or can roll back to a version that does",
					"remove it after the service's next change, or an administrator can remove it"}
			}
		}
	}
	return nil
}

// content checks a change of a secret or config.
func (az *authorizer) content(c cluster.Change, o cluster.Object) *denial {
	v, stack := contentversions.Of(o), StackOf(o)
	old := contentversions.Of(az.snap.Object(c.Kind, c.ID))
	changesData := c.Action != cluster.Update || old.Replaced != v.Replaced // more than its labels change
	if changesData {
		needsIt := func(spec *swarm.ServiceSpec) bool {
			return slices.ContainsFunc(az.uses(spec), func(u use) bool {
				// In a label, a new object of the service's stack would take the place of one outside.
				shadows := u.ID == "" && spec.Labels[cluster.LabelStack] == stack && stack+"_"+u.Name == v.Spec.Name
				return u.Kind == v.Kind && (u.Name == v.Spec.Name || shadows)
			})
		}
		if svc := cmp.Or(az.serviceOutside(stack, needsIt), az.lockedUser(stack, needsIt)); svc != nil {
			return &denial{"Data", fmt.Sprintf("service %s uses it, and the key may not change that service", svc.Spec.Name),
				"an administrator can update its content"}
		}
	}
	isReplaced := func(secret string) bool {
		return v.Kind == cluster.KindSecret &&
			(stack+"_"+secret == v.Spec.Name || secret == v.Spec.Name && changesData && c.Action != cluster.Remove)
	}
	if svc := az.serviceWithAdminAuth(stack, isReplaced); svc != nil {
		return &denial{"Name", "it would replace the basic auth credentials of service " + svc.Spec.Name,
			"choose another name, or an administrator can change the credentials"}
	}
	if c.Action == cluster.Remove {
		return az.stillNamed(v)
	}
	spec := any(v.Spec)
	if secret, ok := o.(*cluster.Secret); ok {
		spec = secret.Spec
	}
	templating := cmp.Or(v.Spec.Templating, &swarm.Driver{})
	return cmp.Or(
		unlisted("", reflect.ValueOf(spec)),
		checkLabels("Labels", stack, v.Spec.Labels),
		oneOf("Templating.Name", templating.Name, "golang"),
		onlyOptions("Templating.Options", templating.Options),
	)
}
