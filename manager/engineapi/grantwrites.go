package engineapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/admit"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/access/routes"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/imagecheck"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

// This file enforces deploy key permissions and stack ownership on writes, by the rules of package admit. A grant is a
// deploy key's permissions; an administrator's request has none. To admit a change is to authorize it. To prove a pull
// is to check that the registry serves the image with the credentials that the deploy key may use.

// admitted authorizes the changes of a request, which may come from a deploy key, and returns what to store.
func admitted(r *http.Request, snap *cluster.Snapshot, changes []cluster.Change) (admit.Result, error) {
	g := caller.Of(r.Context()).Grant
	if g == nil {
		changes = byAdministrator(r).WithAuthors(snap, changes)
		return admit.Result{Changes: changes}, admit.CheckVolumeOwners(snap, changes)
	}
	if _, err := grants.WithID(snap, g.ID); err != nil {
		return admit.Result{}, err
	}
	return admit.Changes(snap, g, r.Header.Get(headerRegistryAuth), changes)
}

// byAdministrator describes an administrator's request for package admit.
func byAdministrator(r *http.Request) admit.Request {
	return admit.Request{
		Sender:   cluster.GuardByAdministrator,
		Explicit: r.Header.Values(api.HeaderRestrict),
		Rollback: r.Pattern == string(api.RollBackStack) || r.URL.Query().Get("rollback") == "previous",
	}
}

// admittedSpec authorizes a spec before its other checks, and adds the access restrictions that its sender may not
// omit. It returns notes about them. old and isRelease are as for [admit.KeepClosed].
func admittedSpec(
	r *http.Request, snap *cluster.Snapshot, spec *swarm.ServiceSpec, old *cluster.Service, isRelease bool,
) (notes []string, err error) {
	badLabel := specs.CheckRestrictions(*spec, old)
	notes = admit.KeepClosed(snap, spec, old, isRelease)
	asked := &cluster.Service{Service: swarm.Service{Spec: *spec}}
	g := caller.Of(r.Context()).Grant
	if g == nil {
		return append(notes, byAdministrator(r).Takeovers(snap, old, asked)...), badLabel
	}
	ofKey, err := admit.Spec(snap, g, asked, old, r.Header.Values(api.HeaderRestrict))
	*spec = asked.Spec
	return append(notes, ofKey...), cmp.Or(err, badLabel)
}

// admitControl is the Manager of a request that may write. No endpoint has another way to change a stack.
type admitControl struct {
	Manager
	engine  *localengine.Engine
	request *http.Request
}

var errAskRegistry = errors.New("the registry must be asked first")

// Update commits only what is admitted. It asks registries between its attempts, so that no other writer waits.
func (c admitControl) Update(ctx context.Context, fn func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	var proven, open []admit.Pull
	for {
		index, err := c.Manager.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
			txn, err := fn(snap)
			if err != nil || txn == nil {
				return txn, err
			}
			result, err := admitted(c.request, snap, txn.Changes)
			if err != nil {
				return nil, err
			}
			open = slices.DeleteFunc(result.Pulls, func(p admit.Pull) bool { return slices.Contains(proven, p) })
			if len(open) > 0 {
				return nil, errAskRegistry
			}
			txn.Changes = result.Changes
			return txn, nil
		})
		if !errors.Is(err, errAskRegistry) {
			return index, err
		}
		if err := verifyPulls(ctx, c.engine, open); err != nil {
			return 0, err
		}
		proven = append(proven, open...)
	}
}

func verifyPulls(ctx context.Context, engine *localengine.Engine, pulls []admit.Pull) error {
	for _, p := range pulls {
		if _, err := engine.ImageDigest(ctx, p.Image, p.Login); err != nil {
			return p.Refuse(caller.Of(ctx).Grant, err)
		}
	}
	return nil
}

// admitIn makes a dry run authorize changes as real requests do. pulls collects the image pulls that must be proved.
func admitIn(sim *dryrun.Simulation, r *http.Request, isRelease bool) (pulls *[]admit.Pull) {
	pulls = new([]admit.Pull)
	sim.Admit = func(snap *cluster.Snapshot, changes []cluster.Change) ([]cluster.Change, error) {
		result, err := admitted(r, snap, changes)
		*pulls = append(*pulls, result.Pulls...)
		return result.Changes, err
	}
	sim.AdmitSpec = func(snap *cluster.Snapshot, spec *swarm.ServiceSpec, old *cluster.Service) ([]string, error) {
		return admittedSpec(r, snap, spec, old, isRelease)
	}
	if g := caller.Of(r.Context()).Grant; g != nil {
		sim.LabelsOf = func(name string) map[string]string {
			return map[string]string{cluster.LabelStack: admit.StackFor(g, name)}
		}
	}
	return pulls
}

// verifyPlannedPulls asks the registries about the images of a dry run, except for those that are yet to be built.
func (s *Server) verifyPlannedPulls(ctx context.Context, req dryrun.Request, pulls []admit.Pull) error {
	var asked []admit.Pull
	for _, p := range pulls {
		isUnbuilt := slices.ContainsFunc(req.Unbuilt, func(name string) bool { return admit.SameRepository(name, p.Image) })
		for _, svc := range req.Services {
			if svc.Spec.Name == p.Service && !isUnbuilt {
				p.Login = cmp.Or(svc.RegistryAuth, p.Login)
				asked = append(asked, p)
			}
		}
	}
	return verifyPulls(ctx, s.engine, asked)
}

// admitContent refuses a secret or config that a deployment could not create, or whose labels it could not update.
func admitContent(r *http.Request, snap *cluster.Snapshot, o cluster.Object) error {
	change := cluster.CreateOf(o)
	if old := objectNamed[cluster.Object](snap, o.Kind(), o.ObjectName()); old != nil {
		change.Action, change.ID = cluster.Update, old.ObjectID()
	}
	_, err := admitted(r, snap, []cluster.Change{change})
	return err
}

// owned refuses an object outside the stacks of the request's grant. Administrators are never refused.
func owned(r *http.Request, o cluster.Object) error {
	if g := caller.Of(r.Context()).Grant; g != nil {
		return admit.Owns(g, o)
	}
	return nil
}

// checkNamed refuses a deploy key's request whose path refers to an object of another stack. The endpoint could
// otherwise leak information without writing, such as whether a secret has the content that was sent.
func checkNamed(c Manager, r *http.Request) error {
	before, _, namesOne := strings.Cut(r.Pattern, "s/{id}")
	if !restricted(r) || routes.Of(r.Pattern) != routes.Deploy || !namesOne {
		return nil
	}
	kind, ref := before[strings.LastIndex(before, "/")+1:], r.PathValue("id")
	if kind == "stack" {
		return owned(r, &cluster.Release{Stack: ref})
	}
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	for _, k := range cluster.Kinds() {
		if k.String() != kind {
			continue
		}
		o, err := objects.Find[cluster.Object](snap, k, ref)
		if k == cluster.KindTask {
			o, err = objects.FindTask(snap, ref)
		}
		if err == nil { // otherwise the endpoint reports the failed lookup
			return owned(r, o)
		}
	}
	return nil
}

// stackAccess lets the CLI check its permission for a stack before it changes anything. checkNamed has already checked
// the ownership. With remove=true, the removal of the stack's services must be allowed too.
func stackAccess(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	var removals []cluster.Change
	for svc := range snap.Services() {
		if r.URL.Query().Get("remove") == "true" && admit.StackOf(svc) == r.PathValue("id") {
			removals = append(removals, cluster.RemoveOf(svc))
		}
	}
	if _, err := admitted(r, snap, removals); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// withUsableLogin returns svc, but without its registry credentials if the caller may not use them for image. A deploy
// key may use only the credentials of its own services, and only for the same repository.
func withUsableLogin(ctx context.Context, svc *cluster.Service, image string) *cluster.Service {
	g := caller.Of(ctx).Grant
	if g == nil || svc == nil || admit.Owns(g, svc) == nil && admit.SameRepository(imagecheck.ImageOf(svc.Spec), image) {
		return svc
	}
	without := *svc
	without.RegistryAuth = ""
	return &without
}
