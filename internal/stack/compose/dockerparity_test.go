package compose

import (
	"context"
	"slices"
	"testing"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/docker/api"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/miniswarm/miniswarm/cluster/template"
)

// checkSameAsDocker compares our converter with Docker's.
func checkSameAsDocker(t *testing.T, s *Stack) {
	t.Helper()
	services, err := convert.Services(t.Context(), convert.NewNamespace("shop"), s.dockerLayout(), namesAsIDs{})
	if err != nil {
		t.Fatal(err)
	}
	want := each(sortedKeys(services), func(key string) swarm.ServiceSpec {
		spec := services[key]
		s.adjust(key, &spec)
		return spec
	})
	got := mustSpecs(t, s).Services
	for _, spec := range append(got, want...) { // Docker leaves the targets of one source in a random order
		sortBy(spec.TaskTemplate.ContainerSpec.Configs,
			func(r *swarm.ConfigReference) string { return orZero(r.File).Name })
	}
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("Docker's converter (-) and ours (+):\n%s", diff)
	}
}

// adjust adds the settings that Docker's conversion has no fields for. service is the name in the file.
func (s *Stack) adjust(service string, spec *swarm.ServiceSpec) {
	svc, c := s.services[service], spec.TaskTemplate.ContainerSpec
	if svc == nil || c == nil {
		return
	}
	svc.addOptions(c)
	own := converter{*svc, spec.Labels[LabelStack]}
	hasDot := func(a swarm.NetworkAttachmentConfig) bool { return a.Target != withoutDots(a.Target) }
	if svc.NetworkMode != "" || len(svc.linkedAs) > 0 || service != withoutDots(service) ||
		slices.ContainsFunc(spec.TaskTemplate.Networks, hasDot) {
		spec.TaskTemplate.Networks = own.attachments()
	}
	if service != withoutDots(service) {
		spec.Name = ServiceName(own.stackName, service)
	}
	if spec.Labels != nil {
		svc.addAliasLabel(spec.Labels)
	}
	c.Mounts = append(c.Mounts, each(svc.executable, own.mount)...)
	if slices.ContainsFunc(svc.Ports, func(p model.ServicePortConfig) bool { return p.HostIP != "" }) {
		spec.EndpointSpec = own.endpoint()
	}
	for _, m := range each(svc.Volumes, own.mount) {
		if i := slices.IndexFunc(c.Mounts, func(o mount.Mount) bool { return o.Target == m.Target }); i >= 0 {
			c.Mounts[i].BindOptions, c.Mounts[i].TmpfsOptions = m.BindOptions, m.TmpfsOptions
		}
	}
	template.EscapeForeign(spec)
}

// namesAsIDs fakes the daemon for Docker's converter: every secret and config exists, and its id is its name.
type namesAsIDs struct{ client.APIClient }

func (namesAsIDs) ClientVersion() string { return api.DefaultVersion }

func (namesAsIDs) SecretList(_ context.Context, opts swarm.SecretListOptions) (all []swarm.Secret, _ error) {
	for _, name := range opts.Filters.Get("name") {
		all = append(all, swarm.Secret{ID: name, Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: name}}})
	}
	return all, nil
}

func (namesAsIDs) ConfigList(_ context.Context, opts swarm.ConfigListOptions) (all []swarm.Config, _ error) {
	for _, name := range opts.Filters.Get("name") {
		all = append(all, swarm.Config{ID: name, Spec: swarm.ConfigSpec{Annotations: swarm.Annotations{Name: name}}})
	}
	return all, nil
}
