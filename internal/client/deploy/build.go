package deploy

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/client/imagebuild"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// This file builds the images of services with a "build" section, and pushes them to the cluster, which stores them in
// place of a registry. A key is a service's name in the Compose file, without the stack's prefix. Waves are the keys in
// the order of depends_on.

// builder builds the images of a deployment, sends them to the cluster, and puts them into the specs.
type builder struct {
	d     *deployment
	specs map[string]swarm.ServiceSpec // by key
	push  imagebuild.Pusher
}

// buildJob is one build, for all services that share it.
type buildJob struct {
	compose.Build
	// keys are services, and names are their images, with tags.
	keys, names []string
}

// buildImages puts the built images into the specs. A dry run only records which do not exist yet.
func (d *deployment) buildImages(ctx context.Context) error {
	keys := slices.DeleteFunc(slices.Concat(d.waves...), func(key string) bool { // a Dockerfile may begin with another's
		hasBuild, _ := d.stack.HasBuild(key)
		return !hasBuild
	})
	if len(keys) == 0 {
		return nil
	}
	b := &builder{d: d, specs: make(map[string]swarm.ServiceSpec)}
	for _, spec := range d.specs.Services {
		b.specs[d.key(spec.Name)] = spec
	}
	jobs, err := b.plan(ctx, keys)
	if err != nil {
		return err
	}
	if len(jobs) > 0 && !d.DryRun {
		if err := d.checkClaims(ctx); err != nil {
			return err
		}
		if b.push.Owner, err = imagebuild.Owner(ctx, d.env); err != nil {
			return err
		}
	}
	refs := make(map[string]string) // by name
	for _, job := range jobs {
		if d.DryRun {
			fmt.Fprintf(d.env.Err(), "Would build %s from %s for %s; if the image changes, its replicas are replaced\n",
				strings.Join(job.names, ", "), shownPath(job.Context), strings.Join(job.Platforms, ", "))
		}
		response, err := b.run(ctx, job)
		if err != nil {
			return b.locate(job.keys[0], err)
		}
		for i, name := range job.names {
			if refs[name] = ""; i < len(response.Refs) {
				refs[name], d.pushed = response.Refs[i], append(d.pushed, name)
			}
		}
	}
	if len(jobs) > 0 && !d.DryRun {
		b.push.RemoveFormerBuilds(ctx)
	}
	d.unbuilt = b.setImages(refs)
	return nil
}

// plan decides which services are built, and for which platforms.
func (b *builder) plan(ctx context.Context, keys []string) (jobs []*buildJob, err error) {
	d := b.d
	sources, err := querySources(ctx, d)
	if err != nil {
		return nil, err
	}
	b.push = imagebuild.Pusher{Env: d.env, Stored: sources.stored, Quiet: d.Quiet, ForDeployment: true}
	var nodes []swarm.Node
	for _, key := range keys {
		name, err := b.choose(ctx, sources, key)
		if err != nil {
			return nil, b.locate(key, err)
		}
		if name == "" {
			continue
		}
		build, err := d.stack.Build(d.name, key)
		if err != nil {
			return nil, err
		}
		if len(build.Platforms) == 0 && nodes == nil {
			if nodes, err = d.env.Client().NodeList(ctx, swarm.NodeListOptions{}); err != nil {
				return nil, fmt.Errorf("cannot list the nodes to determine the build platforms: %w", err)
			}
		}
		if len(build.Platforms) == 0 {
			build.Platforms = platformsFor(nodes, b.specs[key].TaskTemplate.Placement)
		}
		if jobs, err = addJob(jobs, build, key, name); err != nil {
			return nil, b.locate(key, err)
		}
	}
	return jobs, nil
}

// locate adds to an error the position of a service's "build" key in the Compose file.
func (b *builder) locate(key string, err error) error {
	return fmt.Errorf("%s: services.%s.build: %w", b.d.stack.Position("services", key, "build"), key, err)
}

// choose returns the name under which a service's image is built, or "" if an existing image is used.
func (b *builder) choose(ctx context.Context, sources *imageSources, key string) (name string, err error) {
	d, written := b.d, b.specs[key].TaskTemplate.ContainerSpec.Image
	if _, isNamed := d.stack.HasBuild(key); isNamed && !d.Build {
		build, _ := d.stack.Build(d.name, key) // a mistake in it matters only if it is used
		name := compose.ServiceName(d.name, key)
		if where := sources.find(ctx, name, written, build.Context); where != "" {
			line := fmt.Sprintf("Service %s uses image %s, %s.", name, written, where)
			if canBuild := sources.refusal == nil && !isAbsent(build.Context); canBuild {
				line += " To build it from your files, add --build."
				d.reused = append(d.reused, name)
			}
			if d.release.notes.isNew(name, "is not built") { // another tag or origin is no news
				fmt.Fprintln(d.env.Err(), line)
			}
			return "", nil
		}
	}
	if sources.refusal != nil {
		return "", sources.refusal
	}
	return imagebuild.Tagged(written)
}

// adviseBuild adds a hint to a failed deployment: some services reuse an image, so fixing their source is not enough.
func adviseBuild(err error, reused []string) error {
	if len(reused) == 0 {
		return err
	}
	return advice.Add(err, "No image was built for %s: to deploy a change of your files, add --build.",
		strings.Join(reused, ", "))
}

// addJob adds a service to the job with the same build, or to a new one.
func addJob(jobs []*buildJob, build compose.Build, key, name string) ([]*buildJob, error) {
	if isAbsent(build.Context) {
		return nil, fmt.Errorf("the directory %s does not exist; check build.context", build.Context)
	}
	withoutPlatforms := func(b compose.Build) compose.Build {
		b.Platforms = nil
		return b
	}
	i := slices.IndexFunc(jobs, func(j *buildJob) bool {
		return reflect.DeepEqual(withoutPlatforms(j.Build), withoutPlatforms(build)) &&
			(slices.Equal(j.Platforms, build.Platforms) || slices.Contains(j.names, name))
	})
	for j, other := range jobs {
		if j != i && slices.Contains(other.names, name) {
			return nil, fmt.Errorf("service %s builds image %s with different settings; give each its "+
				"own image name, or none",
				other.keys[0], name)
		}
	}
	if i < 0 {
		return append(jobs, &buildJob{build, []string{key}, []string{name}}), nil
	}
	job := jobs[i]
	job.keys, job.names = append(job.keys, key), appendNew(job.names, name)
	job.Platforms = appendNew(slices.Clip(job.Platforms), build.Platforms...)
	return jobs, nil
}

func appendNew(list []string, items ...string) []string {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

// isAbsent reports whether a context is a directory that does not exist.
func isAbsent(context string) bool {
	_, err := os.Stat(context)
	return filepath.IsAbs(context) && os.IsNotExist(err)
}

// run builds each platform on its own, because Docker's classic store has no images of several platforms.
func (b *builder) run(ctx context.Context, job *buildJob) (response api.CommitResponse, err error) {
	if b.d.DryRun {
		return response, nil
	}
	var out io.Writer = b.d.env.Out()
	if b.d.Quiet {
		out = io.Discard
	}
	defer func() { b.push.Release(ctx, job.names, response.Image) }()
	var images []string
	for _, platform := range job.Platforms {
		fmt.Fprintf(out, "Building %s from %s for %s\n", strings.Join(job.names, ", "), shownPath(job.Context),
			platform)
		tags := job.names
		if len(job.Platforms) > 1 { // the next build takes the names
			tags = append([]string{tags[0] + "-" + strings.ReplaceAll(platform, "/", "-")}, tags...)
		}
		id, err := b.build(ctx, job.Build, platform, tags, job.keys)
		if err != nil {
			if len(job.Platforms) > 1 && ctx.Err() == nil {
				err = advice.Add(err, "To build for fewer platforms, list them in build.platforms.")
			}
			return response, err
		}
		images = append(images, id)
	}
	return b.push.Push(ctx, images, job.names)
}

// build runs a build after those that it needs, and returns the image's id. waiting are the services that wait for it.
func (b *builder) build(ctx context.Context, build compose.Build, platform string, tags, waiting []string) (
	string, error,
) {
	for _, key := range build.Needs {
		if slices.Contains(waiting, key) {
			return "", fmt.Errorf("the build of %s needs its own image; remove an item of additional_contexts", key)
		}
		needed, err := b.d.stack.Build(b.d.name, key)
		if err != nil {
			return "", err
		}
		tags := []string{b.d.stack.ImageOf(b.d.name, key)}
		if _, err := b.build(ctx, needed, platform, tags, append(slices.Clip(waiting), key)); err != nil {
			return "", err
		}
	}
	return b.push.Build(ctx, build, platform, tags)
}

// setImages gives the built images to all services that name them, also to those without the key build. In a dry run
// refs has only names: a service then keeps the image that it has.
func (b *builder) setImages(refs map[string]string) (unbuilt []string) {
	for _, spec := range b.d.specs.Services {
		c := spec.TaskTemplate.ContainerSpec
		name, _ := imagebuild.Tagged(c.Image) // such a name was not built
		ref, isBuilt := refs[name]
		if !isBuilt {
			continue
		}
		if old := imageOf(b.d.deployed[spec.Name]); ref == "" && isStoredImage(old) {
			ref = old
		}
		if c.Image = cmp.Or(ref, c.Image); ref == "" {
			unbuilt = append(unbuilt, c.Image)
		}
	}
	return unbuilt
}

func imageOf(svc swarm.Service) string {
	return cmp.Or(svc.Spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{}).Image
}

func isStoredImage(ref string) bool {
	_, ok := cluster.StoredImage(ref)
	return ok
}

// shownPath returns a directory below the working directory as a relative path. A URL may have a password.
func shownPath(context string) string {
	if scheme, rest, isURL := strings.Cut(context, "://"); isURL {
		return scheme + "://" + rest[strings.LastIndex(rest, "@")+1:]
	}
	dir, _ := os.Getwd() // without it, the path stays absolute
	if rel, err := filepath.Rel(dir, context); err == nil && filepath.IsLocal(rel) {
		return strings.TrimSuffix("./"+rel, "/.")
	}
	return context
}
