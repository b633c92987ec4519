package engineapi

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/https/certificates"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
)

// setContent returns the endpoint that is used to update or rotate a secret or config. New content is a new version.
func setContent(k cluster.Kind) endpoint {
	return takesJSON(func(c Manager, w http.ResponseWriter, r *http.Request, req api.ContentRequest) error {
		var response api.ContentResponse
		_, err := c.Update(r.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
			old, next, err := versionFor(snap, k, r, req)
			if err != nil {
				return nil, err
			}
			if next.ID == "" && !req.DryRun {
				next.ID = c.IDs().Next()
			}
			response = api.ContentResponse{
				ID: next.ID, Name: next.Spec.Name, Stack: next.Stack(), Changed: next.ID != old.ID,
				Outdated: usersOf(snap, k, next.Spec.Name, func(id string) bool { return id != next.ID }),
			}
			if k == cluster.KindSecret && response.Changed {
				response.Warnings, err = certificates.CheckContent(snap, next, time.Now())
				if err := cmp.Or(err, rules.CheckContent(snap, next)); err != nil {
					return nil, httpapi.InvalidArgumentf("%v", err)
				}
			}
			switch {
			case req.DryRun && response.Changed:
				_, err := admitted(r, snap, contentversions.MakeCurrent(snap, next))
				return &cluster.Txn{}, err
			case req.DryRun, !response.Changed && req.Labels == nil:
				return &cluster.Txn{}, nil
			}
			return &cluster.Txn{
				Time: time.Now(), Guards: specGuards(snap), Changes: contentversions.MakeCurrent(snap, next),
			}, nil
		})
		if err != nil {
			return err
		}
		return reply(w, http.StatusOK, response)
	})
}

// versionFor returns the current version of what a request names, and the version that it asks for.
func versionFor(
	snap *cluster.Snapshot, k cluster.Kind, r *http.Request, req api.ContentRequest,
) (old, next contentversions.Version, err error) {
	named, err := objects.Find[cluster.Object](snap, k, r.PathValue("id"))
	if err == nil {
		err = checkReference(named, r.PathValue("id"))
	}
	if err != nil {
		return old, next, err
	}
	old, _ = contentversions.Current(snap, k, contentversions.Of(named).Spec.Name) // every version has a current one
	if err := owned(r, old.Object()); err != nil {
		return old, next, err
	}
	spec := old.Spec
	if spec.Data = req.Data; req.Labels != nil {
		spec.Labels, spec.Templating = req.Labels, req.Templating
	}
	next = contentversions.WithContent(snap, k, spec)
	if next.Stack() != old.Stack() {
		return old, next, apierror.Conflict("%s %s exists with other content, and is not part of this stack; "+
			"use another name, declare it as external, or change it with 'miniswarm %[1]s update'", k, spec.Name)
	}
	if secret, ok := next.Object().(*cluster.Secret); ok {
		return old, next, validateSecret(r, secret.Spec)
	}
	return old, next, validateConfig(r, spec)
}

// checkReference refuses a short id prefix, because it may be a mistyped name that matches by accident.
func checkReference(o cluster.Object, ref string) error {
	const minIDPrefix = 8
	if o.ObjectName() != ref && len(ref) < minIDPrefix {
		return apierror.NotFound.Mark(apierror.New(http.StatusNotFound, "%s %s not found", o.Kind(), ref))
	}
	return nil
}

// usersOf returns the sorted names of the services that use a version of a secret or config for which counts is true.
func usersOf(snap *cluster.Snapshot, k cluster.Kind, name string, counts func(id string) bool) (users []string) {
	for svc := range snap.Services() {
		for _, version := range []*cluster.Service{svc, svc.Stable()} {
			for ref := range contentversions.References(&version.Spec.TaskTemplate) {
				if ref.Kind == k && ref.Name == name && counts(ref.ID) {
					users = append(users, svc.Spec.Name)
				}
			}
		}
	}
	slices.Sort(users)
	return slices.Compact(users)
}
