package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// Docker cannot change the content of a secret or config. miniswarm stores changed content as a new version under the
// same name. This file finds the secrets and configs of a deployment that need one, and writes it.

// findNewContent takes from the problems of a check those that a new version of a secret or config solves, and returns
// the others.
func (d *deployment) findNewContent(ctx context.Context, problems []api.Problem) (left []api.Problem, err error) {
	d.newContent = make(map[objectName]bool)
	for _, p := range problems {
		if !apierror.OnlyLabels.Caused(&apierror.Error{Message: p.Message, Code: p.Code}) {
			left = append(left, p)
			continue
		}
		req := d.contentOf(p.Kind, p.Name)
		req.DryRun = true
		_, err := daemonclient.SetContent(ctx, d.env.Client(), p.Kind, p.Name, req)
		refusal, refused := errors.AsType[*daemonclient.RefusalError](err)
		switch {
		case err == nil:
			d.newContent[objectName{p.Kind, p.Name}] = true
		case !refused || advice.ManagersTimedOut(err):
			return nil, fmt.Errorf("cannot check %s %s: %w", p.Kind, p.Name, advice.FailedRead(err))
		case refusal.Status == http.StatusNotFound: // the name exists only in another spelling
			left = append(left, p)
		default:
			left = append(left, api.Problem{Kind: p.Kind, Name: p.Name, Message: refusal.Message})
		}
	}
	return left, nil
}

// contentOf returns what the files say about a secret or config.
func (f *facts) contentOf(kind, name string) api.ContentRequest {
	for _, s := range f.specs.Secrets {
		if kind == "secret" && s.Name == name {
			return api.ContentRequest{Data: s.Data, Labels: s.Labels, Templating: s.Templating}
		}
	}
	for _, c := range f.specs.Configs {
		if c.Name == name {
			return api.ContentRequest{Data: c.Data, Labels: c.Labels, Templating: c.Templating}
		}
	}
	return api.ContentRequest{}
}

// writeNewContent stores a new version of a secret or config. The services get it when they are written.
func (d *deployment) writeNewContent(ctx context.Context, kind, name string) error {
	fmt.Fprintf(d.env.Out(), "Updating %s %s: new content\n", kind, name)
	version, err := d.env.SetContent(ctx, kind, name, d.contentOf(kind, name))
	if err != nil {
		return fmt.Errorf("failed to update %s %s: %w", kind, name, err)
	}
	d.objects[objectName{kind, name}] = storedObject{id: version.ID}
	for _, spec := range d.specs.Services {
		version.Outdated = slices.DeleteFunc(version.Outdated, func(name string) bool {
			return name == spec.Name || name == d.oldNames[spec.Name]
		})
	}
	for _, svc := range d.pruned() { // they still exist in a dry run
		version.Outdated = slices.DeleteFunc(version.Outdated, func(name string) bool { return name == svc.Spec.Name })
	}
	if len(version.Outdated) > 0 {
		fmt.Fprintf(d.env.Err(), "Services outside this deployment keep the earlier content of %s %s: %s. "+
			"To update them, run 'miniswarm %[1]s update %[2]s FILE'.\n",
			kind, name, strings.Join(version.Outdated, ", "))
	}
	return nil
}
