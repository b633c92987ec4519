package deploy

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/imagebuild"
	"github.com/miniswarm/miniswarm/internal/image/imagepush"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
)

// This file uploads the project's files that services bind-mount, because the nodes may not have them. A writable
// directory becomes a volume, and the archive that fills it is its seed. An edit is a later local change to the
// directory; it is withheld if a node cannot apply it safely. Package projectfiles makes the decisions.

// placeFiles decides what becomes of the bind mounts, sends the project files, and changes the specs to match.
func (d *deployment) placeFiles(ctx context.Context) error {
	project := &projectfiles.Project{
		Stack: d.name, Dir: d.projectDir(), Services: d.specs.Services,
		Deployed: d.deployed, SendAlways: d.SendFiles, Prunes: d.Prune,
	}
	written := func(service string, m mount.Mount) (relative, mayCreate bool) {
		b := d.stack.Bind(d.key(service), m)
		return b.Relative, b.MayCreate
	}
	if !project.FindBinds(written, projectfiles.Inspect) {
		return nil
	}
	nodes, err := daemonclient.BindSources(ctx, d.env.Client(), project.Question())
	if err != nil {
		return fmt.Errorf("cannot ask the nodes for the sources of bind mounts: %w", advice.FailedRead(err))
	}
	plan := project.Decide(nodes)
	if err := plan.Examine(func(q api.SourcesRequest) (api.SourcesResponse, error) {
		return daemonclient.BindSources(ctx, d.env.Client(), q)
	}); err != nil {
		return fmt.Errorf("cannot examine the mounted paths on the nodes: %w", advice.FailedRead(err))
	}
	ids, archives := make(map[string]string), make(map[string]imagepush.Archive)
	for _, source := range plan.Archives() {
		d.announceLarge(plan, source)
		if archives[source], err = packAsDeployed(ctx, plan, source); err != nil {
			if plan.DoWithout(source, err) {
				continue
			}
			return fmt.Errorf("cannot send %s to the cluster: %w", source, err)
		}
		ids[source] = archives[source].ID()
	}
	if question := plan.Identify(ids); len(question.Seeds) > 0 {
		question.Listings = plan.Listings()
		if nodes, err = daemonclient.BindSources(ctx, d.env.Client(), question); err != nil {
			return fmt.Errorf("cannot ask the nodes whether their volumes have changed: %w", advice.FailedRead(err))
		}
		plan.HoldBackEdits(nodes)
	}
	d.fileLines = plan.Lines()
	uploads := plan.Archives()
	d.placement = plan.Placement()
	d.release.edits.edited, d.release.edits.withheld = plan.Edited(), plan.Withheld()
	d.release.edits.services, d.release.edits.directories = plan.Seeded()
	plan.Apply(ids)
	if err := d.refusal(ctx); err != nil {
		return err
	}
	pusher := imagebuild.Pusher{Env: d.env, Quiet: d.Quiet}
	for _, source := range uploads {
		if d.DryRun {
			break
		}
		if err := pusher.PushFiles(ctx, archives[source], path.Base(source)); err != nil {
			return fmt.Errorf("cannot send %s to the cluster: %w", source, err)
		}
	}
	return nil
}

// announceLarge names a large source before it is read, so that the user can interrupt a mistake.
func (d *deployment) announceLarge(files *projectfiles.Plan, source string) {
	if name, size := files.MeasureLarge(source); name != "" && !d.Quiet {
		d.show(plan{outcomes: []string{"Reading " + name + " (" + humanize.Bytes(size) + ")"}})
	}
}

// addFileLines says what becomes of the bind mounts. If one is refused, it says nothing about the others.
func (p *planner) addFileLines() {
	isRefusal := func(l projectfiles.Line) bool { return l.Level == projectfiles.Refusal }
	isRefused := slices.ContainsFunc(p.fileLines, isRefusal)
	for _, l := range p.fileLines {
		outcomes, notes := &p.plan.outcomes, &p.plan.notes
		if l.InTable {
			outcomes, notes = &p.plan.table.outcomes, &p.plan.table.notes
		}
		switch located := p.stack.VolumeError(p.key(l.Service), l.Target, l.Source+" "+l.Text); {
		case isRefusal(l):
			p.refuse(located)
		case isRefused:
		case l.Level == projectfiles.Note:
			prefix := strings.TrimSuffix(located.Error(), l.Text)
			*notes = append(*notes, note{prefix: prefix, subject: l.Source + " of " + p.key(l.Service), text: l.Text})
		case l.Level == projectfiles.Warning:
			p.warn("%v", located)
		case l.Level == projectfiles.Outcome || p.DryRun:
			*outcomes = append(*outcomes, fmt.Sprintf("%s: %s %s", l.Service, l.Source, l.Text))
		}
	}
}

// packAsDeployed archives a source without the paths that other mounts cover. It includes them if an earlier release
// did and the source is unchanged, because a new archive id would replace the tasks.
func packAsDeployed(ctx context.Context, plan *projectfiles.Plan, source string) (imagepush.Archive, error) {
	covered := plan.Covered(source)
	archive, err := pack(ctx, plan, source, covered)
	if err == nil && len(covered) > 0 && len(plan.Deployed) > 0 && !plan.IsDeployed(archive.ID()) &&
		projectfiles.Inspect(source, true).Err == nil {
		if whole, err := pack(ctx, plan, source, nil); err == nil && plan.IsDeployed(whole.ID()) {
			return whole, nil
		}
	}
	return archive, err
}

// pack reads a source twice if it may be large. Another is kept in memory, because local programs may be writing to it.
func pack(ctx context.Context, plan *projectfiles.Plan, source string, covered []string) (imagepush.Archive, error) {
	if plan.MayBeLarge(source) {
		return imagepush.Files(ctx, func(w io.Writer) error { return projectfiles.Pack(w, source, covered...) })
	}
	var tar bytes.Buffer
	if err := projectfiles.Pack(&tar, source, covered...); err != nil {
		return imagepush.Archive{}, err
	}
	return imagepush.Files(ctx, func(w io.Writer) error {
		_, err := w.Write(tar.Bytes())
		return err
	})
}
