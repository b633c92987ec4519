package compose

import (
	"context"
	"testing"

	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/docker/api"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// checkSameAsDocker compares our converter with Docker's, which gets the deprecated Config as its users pass it.
func checkSameAsDocker(t *testing.T, s *Stack) {
	t.Helper()
	services, err := convert.Services(t.Context(), convert.NewNamespace("shop"), s.dockerLayout(), namesAsIDs{})
	if err != nil {
		t.Fatal(err)
	}
	want := each(sortedKeys(services), func(key string) swarm.ServiceSpec {
		spec := services[key]
		s.Adjust(key, &spec)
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
