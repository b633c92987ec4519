package stack

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/internal/advice"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/imagepush"
	"github.com/miniswarm/miniswarm/internal/projectfiles"
)

// placeFiles decides what becomes of the bind mounts, sends the project's files, and changes the specs to match.
func (d *deployment) placeFiles(ctx context.Context, dry bool) error {
	project := &projectfiles.Project{
		Stack: d.name, Dir: filepath.Clean(d.stack.Dir()), Services: d.specs.Services, Deployed: d.deployed,
		SendAlways: d.sendFiles,
	}
	written := func(service string, m mount.Mount) (relative, mayCreate bool) {
		b := d.stack.Bind(d.key(service), m)
		return b.Relative, b.MayCreate
	}
	if !project.FindBinds(written, projectfiles.Inspect) {
		return nil
	}
	nodes, err := daemonclient.BindSources(ctx, d.dc.Client(), project.Question())
	if refusal, ok := errors.AsType[*daemonclient.RefusalError](err); ok && refusal.Status == http.StatusNotFound {
		if d.sendFiles {
			return errors.New("--send-files needs a newer miniswarm on the managers; upgrade them first")
		}
		return nil // an earlier release has only bind mounts
	}
	if err != nil {
		return fmt.Errorf("cannot ask the nodes for the sources of bind mounts: %w", advice.FailedRead(err))
	}
	if d.sendFiles && nodes.Unsupported != "" {
		return fmt.Errorf("cannot use --send-files: %s", nodes.Unsupported)
	}
	plan := project.Decide(nodes)
	if err := d.reportFiles(plan.Lines(), dry); err != nil {
		return err
	}
	ids := make(map[string]string)
	for _, source := range plan.Archives() {
		if ids[source], err = d.sendArchive(ctx, source, dry); err != nil {
			return fmt.Errorf("cannot send %s to the cluster: %w", source, err)
		}
	}
	plan.Apply(ids)
	return nil
}

// reportFiles returns the refusals. If there are none, it prints the other lines.
func (d *deployment) reportFiles(lines []projectfiles.Line, dry bool) error {
	located := func(l projectfiles.Line) error { return d.stack.VolumeError(d.key(l.Service), l.Target, l.Text) }
	var refusals []error
	for _, l := range lines {
		if l.Level == projectfiles.Refusal {
			refusals = append(refusals, located(l))
		}
	}
	if len(refusals) > 0 {
		return errors.Join(refusals...)
	}
	var out io.Writer = d.dc.Out()
	if dry { // its standard output has only the plan
		out = d.dc.Err()
	}
	for _, l := range lines {
		if l.Level == projectfiles.Warning {
			fmt.Fprintln(d.dc.Err(), located(l))
		} else {
			fmt.Fprintf(out, "%s: %s\n", l.Service, l.Text)
		}
	}
	return nil
}

// sendArchive returns the id under which the cluster keeps a source. The archive is in memory, because its size is
// limited, and because it may have secrets.
func (d *deployment) sendArchive(ctx context.Context, source string, dry bool) (id string, err error) {
	var tar bytes.Buffer
	if err := projectfiles.Pack(&tar, source); err != nil {
		return "", err
	}
	archive, err := imagepush.Files(bytes.NewReader(tar.Bytes()), int64(tar.Len()))
	if err == nil && !dry {
		_, err = archive.Push(ctx, daemonclient.NewPush(d.dc.Client()))
	}
	return archive.ID(), err
}
