package releases

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file compares the service specs of two releases (deployments of a stack), and summarizes the differences for the
// stack's history.

// labelImage repeats the image as the Compose file has it.
const labelImage = "com.docker.stack.image"

// declared returns a spec without what no release decides: restarts by hand, the autoscaler's count, and derived
// labels.
func declared(spec swarm.ServiceSpec) swarm.ServiceSpec {
	written := spec.TaskTemplate.ContainerSpec
	spec = autoscale.Declared(specs.WithDefaults(spec))
	if written != nil { // for a worker, no grace period is not the same as Swarm's default
		spec.TaskTemplate.ContainerSpec.StopGracePeriod = written.StopGracePeriod
	}
	spec.TaskTemplate.ForceUpdate = 0
	return specs.WithoutDerivedLabels(spec)
}

func without(labels map[string]string, key string) map[string]string {
	rest := make(map[string]string, len(labels))
	maps.Copy(rest, labels)
	delete(rest, key)
	return rest
}

func sameSpec(a, b swarm.ServiceSpec) bool { return same(declared(a), declared(b)) }

// sameTasks ignores what changes without replacing a task, such as the service's labels.
func sameTasks(a, b swarm.ServiceSpec) bool {
	a, b = declared(a), declared(b)
	return same(a.TaskTemplate, b.TaskTemplate) && same(a.Mode, b.Mode)
}

func sameServices(a, b []swarm.ServiceSpec) bool { return slices.EqualFunc(a, b, sameSpec) }

// same compares parts of specs as clients see them: there, an empty list is the same as none.
func same(a, b any) bool {
	first, err1 := json.Marshal(a)
	second, err2 := json.Marshal(b)
	return err1 == nil && err2 == nil && bytes.Equal(first, second)
}

// describeChanges says what differs between the services of two releases. Services with the same changes share an
// entry, as in "web, worker: image shop:2, env MODE".
func describeChanges(stack string, before, after []swarm.ServiceSpec) (lines []string) {
	var order []string
	names := make(map[string][]string) // by change
	add := func(spec *swarm.ServiceSpec, change string) {
		if names[change] == nil {
			order = append(order, change)
		}
		names[change] = append(names[change], strings.TrimPrefix(spec.Name, stack+"_"))
	}
	for i := range after {
		if old := specNamed(before, after[i].Name); old == nil {
			add(&after[i], "added")
		} else if !sameSpec(*old, after[i]) {
			add(&after[i], strings.Join(changedParts(*old, after[i], firstNames), ", "))
		}
	}
	for i := range before {
		if specNamed(after, before[i].Name) == nil {
			add(&before[i], "removed")
		}
	}
	for _, change := range order {
		lines = append(lines, strings.Join(names[change], ", ")+": "+change)
	}
	return lines
}

// changedParts names the parts in which two specs differ. It shows no value that could be a password. list makes
// parts of the names of variables, secrets, configs or mounts.
func changedParts(old, spec swarm.ServiceSpec, list func(noun string, names []string) []string) (parts []string) {
	old, spec = declared(old), declared(spec)
	a := *cmp.Or(old.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{})
	b := *cmp.Or(spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{})
	add := func(changed bool, part string) {
		if changed {
			parts = append(parts, part)
		}
	}
	add(a.Image != b.Image, "image "+shortImage(b.Image, a.Image))
	env := changedItems(a.Env, b.Env, func(v string) string { name, _, _ := strings.Cut(v, "="); return name })
	secrets := changedItems(a.Secrets, b.Secrets, func(r *swarm.SecretReference) string { return r.SecretName })
	configs := changedItems(a.Configs, b.Configs, func(r *swarm.ConfigReference) string { return r.ConfigName })
	var mounts, files []string
	for _, target := range changedItems(a.Mounts, b.Mounts, func(m mount.Mount) string { return m.Target }) {
		if name := editedFiles(a.Mounts, b.Mounts, target); name != "" {
			files = append(files, name)
		} else {
			mounts = append(mounts, target)
		}
	}
	parts = slices.Concat(parts, list("env", env), list("secret", secrets), list("config", configs),
		list("files of", files), list("mount", mounts))
	if n := settings.Replicas(&spec); spec.Mode.Replicated != nil && spec.Mode.Replicated.Replicas != nil {
		add(!same(old.Mode, spec.Mode), "replicas "+strconv.Itoa(n))
	} else {
		add(!same(old.Mode, spec.Mode), "replicas")
	}
	was, is := &old.TaskTemplate, &spec.TaskTemplate
	add(!slices.Equal(slices.Concat(a.Command, a.Args), slices.Concat(b.Command, b.Args)), "command")
	add(!same(a.Healthcheck, b.Healthcheck), "health check")
	add(!same(old.EndpointSpec, spec.EndpointSpec), "ports")
	add(len(was.Networks)+len(is.Networks) > 0 && !same(was.Networks, is.Networks), "networks")
	add(!same(was.Resources, is.Resources), "resources")
	add(!slices.Equal(was.Placement.Constraints, is.Placement.Constraints), "constraints")
	add(!maps.Equal(without(old.Labels, labelImage), without(spec.Labels, labelImage)) ||
		!maps.Equal(a.Labels, b.Labels), "labels")
	add(!same(old.UpdateConfig, spec.UpdateConfig) || !same(old.RollbackConfig, spec.RollbackConfig), "update settings")
	add(!same(was.RestartPolicy, is.RestartPolicy), "restart policy")
	add(len(parts) == 0 || !same(otherSettings(a), otherSettings(b)), "other settings")
	return parts
}

// editedFiles returns the name of the file or directory that is sent to a target, if only its content differs.
func editedFiles(before, after []mount.Mount, target string) string {
	isTarget := func(m mount.Mount) bool { return m.Target == target }
	i, j := slices.IndexFunc(before, isTarget), slices.IndexFunc(after, isTarget)
	if i < 0 || j < 0 {
		return ""
	}
	old, now := before[i], after[j]
	_, isSent := cluster.SentFiles(now)
	old.Source, _, _ = strings.Cut(old.Source, "@")
	now.Source, _, _ = strings.Cut(now.Source, "@")
	if !isSent || !same(old, now) {
		return ""
	}
	return path.Base(now.Source)
}

// otherSettings returns what [changedParts] has no name for.
func otherSettings(c swarm.ContainerSpec) swarm.ContainerSpec {
	c.Image, c.Env, c.Secrets, c.Configs, c.Mounts = "", nil, nil, nil, nil
	c.Command, c.Args, c.Healthcheck, c.Labels = nil, nil, nil, nil
	return c
}

// changedItems returns the ordered names of the items that are new, gone or different.
func changedItems[T any](before, after []T, name func(T) string) []string {
	var names []string
	for _, lists := range [][2][]T{{before, after}, {after, before}} {
		other := make(map[string]T)
		for _, item := range lists[1] {
			other[name(item)] = item
		}
		for _, item := range lists[0] {
			if o, ok := other[name(item)]; !ok || !same(item, o) {
				names = append(names, name(item))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// firstNames returns at most one part, with the first few names.
func firstNames(noun string, names []string) []string {
	const most = 3
	if len(names) == 0 {
		return nil
	} else if len(names) > most {
		names = append(names[:most], "and "+strconv.Itoa(len(names)-most)+" more")
	}
	return []string{noun + " " + strings.Join(names, " ")}
}

// shortImage returns an image without its registry. It has a part of the digest if the name is that of the old image.
func shortImage(image, old string) string {
	name, digest, _ := strings.Cut(image, "@")
	short := name[strings.LastIndexByte(name, '/')+1:]
	if oldName, _, _ := strings.Cut(old, "@"); digest == "" || oldName != name {
		return short
	}
	_, hex, _ := strings.Cut(digest, ":")
	return short + "@" + hex[:min(len(hex), 12)]
}
