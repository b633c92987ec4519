package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/template"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// Payloads returns the secrets and configs that the managers have sent to this node. It waits for one that may still
// arrive, and returns an error if it will not. It is safe for concurrent use.
type Payloads interface {
	Secret(ctx context.Context, id string) (*cluster.Secret, error)
	Config(ctx context.Context, id string) (*cluster.Config, error)
}

// Directories for relative targets, as in Swarm (swarm-semantics.md, 12.6).
const (
	secretDir = "/run/secrets"
	configDir = "/"
)

// secretFile is the file of one secret or config in a task's container.
type secretFile struct {
	kind   cluster.Kind
	id     string
	name   string // of the secret or config
	file   string // file name in the task's directory on the node
	asked  string // target in the spec
	target string // path in the container
	uid    string
	gid    string
	mode   fs.FileMode
}

// secretFilesOf returns the secrets and configs that a task needs as files. Configs that only the runtime reads have
// no file.
func secretFilesOf(spec *swarm.ContainerSpec) []secretFile {
	var out []secretFile
	for i, ref := range spec.Secrets {
		if f := ref.File; f != nil {
			out = append(out, secretFile{
				kind:   cluster.KindSecret,
				id:     ref.SecretID,
				name:   ref.SecretName,
				file:   fmt.Sprintf("secret%d", i),
				asked:  f.Name,
				target: absolute(secretDir, f.Name),
				uid:    f.UID,
				gid:    f.GID,
				mode:   f.Mode,
			})
		}
	}
	for i, ref := range spec.Configs {
		if f := ref.File; f != nil {
			out = append(out, secretFile{
				kind:   cluster.KindConfig,
				id:     ref.ConfigID,
				name:   ref.ConfigName,
				file:   fmt.Sprintf("config%d", i),
				asked:  f.Name,
				target: absolute(configDir, f.Name),
				uid:    f.UID,
				gid:    f.GID,
				mode:   f.Mode,
			})
		}
	}
	return out
}

// absolute returns the path of a target. Relative targets are below dir.
func absolute(dir, target string) string {
	if path.IsAbs(target) {
		return path.Clean(target)
	}
	return path.Join(dir, target)
}

// validateSecretFiles returns an error if a file of the task has an invalid owner.
func validateSecretFiles(spec *swarm.ContainerSpec) error {
	for _, p := range secretFilesOf(spec) {
		if _, _, err := p.owner(); err != nil {
			return err
		}
	}
	return nil
}

func (p *secretFile) owner() (uid, gid int, err error) {
	if uid, err = parseID(p.uid); err == nil {
		gid, err = parseID(p.gid)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("%s %s: uid and gid must both be numbers, but are %q and %q",
			p.kind, p.name, p.uid, p.gid)
	}
	return uid, gid, nil
}

// parseID parses a uid or gid. The default is root.
func parseID(text string) (int, error) {
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(text, 10, 31)
	return int(n), err
}

// secretMounts returns the mounts of a task's files, which are in dir on the node.
func secretMounts(spec *swarm.ContainerSpec, dir string) []mount.Mount {
	var out []mount.Mount
	for _, p := range secretFilesOf(spec) {
		out = append(out, mount.Mount{
			Type:     mount.TypeBind,
			Source:   filepath.Join(dir, p.file),
			Target:   p.target,
			ReadOnly: true,
		})
	}
	return out
}

// renderer makes the contents of one task's files.
type renderer struct {
	task *cluster.Task
	from Payloads
	data template.Context
	env  []string // expanded
	// revealed is set when the present template has read a secret. Its errors must then not be shown.
	revealed bool
}

// render returns the files of a task. Their owners are ids inside the container. render waits for secrets and
// configs that have not arrived.
func render(ctx context.Context, t *cluster.Task, n Node, from Payloads) ([]File, error) {
	x, err := expand(t, n)
	if err != nil {
		return nil, err
	}
	r := renderer{task: t, from: from, data: templateContext(t, n), env: x.env}
	var out []File
	for _, p := range secretFilesOf(t.Spec.ContainerSpec) {
		uid, gid, err := p.owner()
		if err != nil {
			return nil, err
		}
		data, err := r.content(ctx, p)
		if err != nil {
			return nil, err
		}
		out = append(out, File{Name: p.file, Data: data, UID: uid, GID: gid, Mode: p.mode})
	}
	return out, nil
}

// content returns the content of one file.
func (r *renderer) content(ctx context.Context, p secretFile) ([]byte, error) {
	data, templating, err := r.fetch(ctx, p.kind, p.id)
	if err != nil || templating == nil {
		return data, err
	}
	if templating.Name != "golang" {
		return nil, fmt.Errorf("failed to expand templated %s %s: unrecognized template type %q; "+
			"use a %s created with --template-driver golang, or without that flag",
			p.kind, p.name, templating.Name, p.kind)
	}
	r.revealed = p.kind == cluster.KindSecret
	out, err := r.expand(ctx, data)
	switch {
	case err == nil:
		return out, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case r.revealed:
		// The template's errors quote the template and its data.
		return nil, fmt.Errorf("failed to expand templated %s %s: %s", p.kind, p.name, withoutQuotes(err))
	}
	if at := templateLine.FindStringSubmatch(err.Error()); at != nil {
		err = fmt.Errorf("%w; check line %s of the %s against the templates in docs/explanation/swarm-semantics.md, 6.10",
			err, at[1], p.kind)
	}
	return nil, fmt.Errorf("failed to expand templated %s %s: %w", p.kind, p.name, err)
}

func (r *renderer) fetch(ctx context.Context, k cluster.Kind, id string) ([]byte, *swarm.Driver, error) {
	if k == cluster.KindSecret {
		s, err := r.from.Secret(ctx, id)
		if err != nil {
			return nil, nil, fmt.Errorf("unable to get secret from secret store: %w", err)
		}
		return s.Spec.Data, s.Spec.Templating, nil
	}
	c, err := r.from.Config(ctx, id)
	if err != nil {
		return nil, nil, fmt.Errorf("unable to get config from config store: %w", err)
	}
	return c.Spec.Data, c.Spec.Templating, nil
}

// expand expands the template of a secret or config. It may use three more functions than templates in a spec
// (swarm-semantics.md, 6.10).
func (r *renderer) expand(ctx context.Context, data []byte) ([]byte, error) {
	out, err := r.data.Text(string(data), map[string]any{
		"env": r.variable,
		"secret": func(target string) (string, error) {
			r.revealed = true
			return r.byTarget(ctx, cluster.KindSecret, target)
		},
		"config": func(target string) (string, error) { return r.byTarget(ctx, cluster.KindConfig, target) },
	})
	return []byte(out), err
}

// variable returns the value of an environment variable of the task, or "".
func (r *renderer) variable(name string) string {
	for _, e := range r.env {
		if v, ok := strings.CutPrefix(e, name+"="); ok {
			return v
		}
	}
	return ""
}

// byTarget returns a secret or config of the task by its target in the spec. Templates in it are not expanded.
func (r *renderer) byTarget(ctx context.Context, k cluster.Kind, target string) (string, error) {
	for _, p := range secretFilesOf(r.task.Spec.ContainerSpec) {
		if p.kind == k && p.asked == target {
			data, _, err := r.fetch(ctx, k, p.id)
			return string(data), err
		}
	}
	return "", &missingTargetError{k, target}
}

// missingTargetError means that a template asks for a secret or config that the task does not have.
type missingTargetError struct {
	kind   cluster.Kind
	target string
}

func (e *missingTargetError) Error() string {
	return fmt.Sprintf("%s target %s not found", e.kind, e.target)
}

var templateLine = regexp.MustCompile(`^template: expansion:(\d+)`)

// withoutQuotes describes a template's error by its line number and its kind alone.
func withoutQuotes(err error) string {
	where := "the template"
	if at := templateLine.FindStringSubmatch(err.Error()); at != nil {
		where = "line " + at[1]
	}
	if missing, ok := errors.AsType[*missingTargetError](err); ok {
		return fmt.Sprintf("%s names a %s target that the service does not have (not shown, as it may be secret); "+
			"compare it with the targets in 'miniswarm service inspect'", where, missing.kind)
	}
	return where + " has a template error (details are hidden, as they may quote a secret); " +
		"check it against the templates in docs/explanation/swarm-semantics.md, 6.10"
}

// makeFiles writes the files of the task's secrets and configs, unless they exist. It waits for those that the
// managers have not sent yet.
func (c *Controller) makeFiles(ctx context.Context) error {
	if len(secretFilesOf(c.task.Spec.ContainerSpec))+len(c.extraFiles) == 0 || c.rt.Files.exist(c.task.ID) {
		return nil
	}
	files, err := render(ctx, c.task, c.rt.Node(), c.rt.Payloads)
	if err != nil {
		return err
	}
	return c.writeFiles(ctx, c.rt.Files, append(files, c.extraFiles...))
}

// writeFiles writes the task's files with the owners and labels that the engine's containers need.
func (c *Controller) writeFiles(ctx context.Context, to *Files, files []File) error {
	info, err := c.rt.info.get(ctx, c.rt.Engine, c.rt.Watcher.Epoch())
	if err != nil {
		return err
	}
	uid, gid := engineclient.RemappedRoot(info)
	for i := range files {
		files[i].SELinux = engineclient.HasSecurityOption(info, "selinux")
		files[i].UID += uid
		files[i].GID += gid
	}
	return to.write(c.task.ID, files)
}

// explainMissingFiles explains the engine's error if it does not find files that exist.
func (c *Controller) explainMissingFiles(err error) error {
	if err == nil || c.rt.Files == nil {
		return err
	}
	engineMissesFiles := strings.Contains(err.Error(), "does not exist: "+c.rt.Files.Dir())
	if engineMissesFiles && c.rt.Files.exist(c.task.ID) {
		return fmt.Errorf(
			"%w: the engine does not see what the miniswarm daemon mounts; "+
				"run the daemon in the engine's mount namespace ('miniswarm doctor' on the node says how)",
			err,
		)
	}
	return err
}

// Discard removes the files of a task whose container will not be started again. The container may still exist.
func (c *Controller) Discard() error {
	if c.rt.Files == nil {
		return nil
	}
	return c.rt.Files.Remove(c.task.ID)
}
