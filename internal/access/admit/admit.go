// Package admit authorizes the writes of deploy keys. Every transaction of such a key passes [Changes], and so does
// every step of its dry runs. What is not listed here is refused. The package does no I/O and reads no clock.
//
// A service, network, secret or config belongs to the stack in its label, which a key can neither forge nor change. The
// owners of volumes are in [cluster.Cluster.VolumeOwners], those of images in [cluster.Image.PushedBy]. A name alone
// proves nothing: it only limits which new names a key may take.
//
// A service is locked if its stored spec has something that the key could not have set, or if it writes to a volume of
// a locked service. An access restriction on its domains locks no service: [Spec] keeps it for the key.
package admit

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// Result is what is stored in place of the changes that a key has asked for.
type Result struct {
	// Changes also record new volumes, and leave out updates that change nothing in a locked service.
	Changes []cluster.Change
	// Pulls are the images that are new to their stacks. The changes may be stored only if the registry grants access
	// to each one, because a node would start its own copy of another stack's private image without asking.
	Pulls []Pull
}

// Pull is an image of a registry, with its service's credentials for a private registry.
type Pull struct{ Service, Image, Login string }

// Refuse returns the refusal for an image to which its registry has not granted access.
func (p Pull) Refuse(grant *cluster.Grant, cause error) error {
	return refusal(grant, "service "+p.Service, &denial{"TaskTemplate.ContainerSpec.Image",
		fmt.Sprintf("the registry does not serve %s (%v)", p.Image, cause),
		"check the name, and add --with-registry-auth if it needs a login; " + deployOnce})
}

// Hints that say what an administrator can do about a denial.
const (
	deployIt   = "an administrator can deploy it; the key can then only leave this service unchanged"
	deployOnce = "an administrator can deploy it for this stack once"
	grantIt    = "an administrator can allow it with "
)

// denial is a failed authorization: the field that a deploy key may not set, the reason, and a hint for the user.
type denial struct{ field, reason, hint string }

func refusal(grant *cluster.Grant, object string, f *denial) error {
	if f == nil {
		return nil
	}
	// Docker's commands print only the message, so it has the advice too.
	e := apierror.Of(apierror.KeyMayNot.Mark(apierror.New(http.StatusForbidden,
		"%s: key %s is refused at %s: %s; %s", object, grant.Name, f.field, f.reason, f.hint)))
	e.Field = f.field
	return e
}

// Changes returns what to store for the changes of one transaction, or a refusal. login holds the registry credentials
// that came with the request. Nothing that the arguments point to is modified.
func Changes(snap *cluster.Snapshot, grant *cluster.Grant, login string, changes []cluster.Change) (Result, error) {
	changes = Request{Sender: cluster.GuardByKey}.WithAuthors(snap, changes)
	az := &authorizer{snap: snap, grant: grant, login: login, changes: changes, claims: map[string]string{}}
	for _, c := range changes {
		if err := az.change(c); err != nil {
			return Result{}, err
		}
	}
	if len(az.claims) > 0 {
		next := *snap.Cluster()
		maps.Copy(az.claims, next.VolumeOwners)
		next.VolumeOwners = az.claims
		az.result.Changes = append(az.result.Changes, cluster.UpdateOf(&next))
	}
	return az.result, nil
}

// authorizer checks one transaction against a deploy key's permissions. Its checks return nil for what is allowed.
type authorizer struct {
	snap    *cluster.Snapshot
	grant   *cluster.Grant
	login   string
	changes []cluster.Change
	// claims has the stacks of the volumes that get their owner now.
	claims map[string]string
	result Result
}

func (az *authorizer) change(c cluster.Change) error {
	old := az.snap.Object(c.Kind, c.ID)
	o := cmp.Or(c.Object, old)
	if o == nil {
		return nil // what is gone is neither patched nor removed
	}
	f := az.owner(old, c.Object)
	if f == nil {
		switch o := o.(type) {
		case *cluster.Service:
			return refusal(az.grant, title(o), az.service(c))
		case *cluster.Task:
			f = az.task(c, o)
		case *cluster.Network:
			f = az.network(c, o)
		case *cluster.Secret, *cluster.Config:
			f = az.content(c, o)
		}
	}
	az.result.Changes = append(az.result.Changes, c)
	return refusal(az.grant, title(o), f)
}

// object returns an object as it is after the transaction, or before it if it is removed.
func (az *authorizer) object(k cluster.Kind, id string) cluster.Object {
	for _, c := range slices.Backward(az.changes) {
		if c.Kind == k && c.ID == id && c.Object != nil {
			return c.Object
		}
	}
	return az.snap.Object(k, id)
}

// task admits the start and the end of a one-off task. Its spec is that of its service, with another command.
func (az *authorizer) task(c cluster.Change, t *cluster.Task) *denial {
	svc := az.snap.Service(t.Owner())
	switch {
	case t.OneOff == nil:
		return &denial{"OneOff", "it was not created by 'service run'", "scale or update its service instead"}
	case svc == nil:
		return nil
	case c.Action == cluster.Create:
		return cmp.Or(az.locked(svc), az.replicaLimit(StackOf(svc)), az.reservationLimit(StackOf(svc)))
	}
	return az.locked(svc)
}

// Enter refuses an exec into a task's container, unless the deploy key could have deployed both the task and its
// service.
func Enter(snap *cluster.Snapshot, grant *cluster.Grant, t *cluster.Task) error {
	svc := snap.Service(t.Owner())
	if svc == nil {
		return refusal(grant, title(t), notOwned(grant, ""))
	}
	az := &authorizer{snap: snap, grant: grant}
	then := *svc // the task may be older than the spec
	then.Spec.TaskTemplate = t.Spec
	if f := cmp.Or(az.owner(svc, nil), az.owner(t, nil)); f != nil {
		return refusal(grant, title(t), f)
	}
	return refusal(grant, title(svc), cmp.Or(az.locked(svc), az.locked(&then)))
}

// Exec refuses a command that would have more rights than its container.
func Exec(grant *cluster.Grant, o container.ExecOptions) error {
	if !o.Privileged {
		return nil
	}
	return refusal(grant, "exec", &denial{"Privileged", "deploy keys may not set this field",
		"an administrator can run it"})
}

func title(o cluster.Object) string {
	if r, ok := o.(*cluster.Release); ok {
		return "stack " + r.Stack
	}
	return o.Kind().String() + " " + cmp.Or(annotations(o).Name, o.ObjectID())
}
