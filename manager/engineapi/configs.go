package engineapi

import (
	"net/http"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// These endpoints implement Docker's /configs API. Lists omit configs that are Replaced: earlier versions of a config
// whose content was updated (secretversions.go).

// maxConfig is Swarm's limit. The data must be smaller.
const maxConfig = 1024000

func listConfigs(c Manager, w http.ResponseWriter, r *http.Request) error {
	args, err := readFilters(r, "name", "id", "label")
	if err != nil {
		return err
	}
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	out := []swarm.Config{}
	for o := range snap.Configs() {
		if !o.Replaced && matchesPrefix(args, "name", o.Spec.Name) &&
			matchesPrefix(args, "id", o.ID) &&
			matchesLabels(args, "label", o.Spec.Labels) {
			out = append(out, objects.ClientConfig(o))
		}
	}
	return reply(w, http.StatusOK, out)
}

func createConfig(c Manager, w http.ResponseWriter, r *http.Request, spec swarm.ConfigSpec) error {
	if err := validateConfig(r, spec); err != nil {
		return err
	}
	o := &cluster.Config{}
	o.ID, o.Spec = c.IDs().Next(), spec
	return createSecretOrConfig(c, w, r, o)
}

func validateConfig(r *http.Request, spec swarm.ConfigSpec) error {
	if err := validateSecretOrConfig(r, cluster.KindConfig, spec.Name, spec.Templating); err != nil {
		return err
	}
	if len(spec.Data) == 0 || len(spec.Data) >= maxConfig {
		return httpapi.InvalidArgumentf("config data must be larger than 0 and less than %d bytes", maxConfig)
	}
	return nil
}

func updateConfig(c Manager, w http.ResponseWriter, r *http.Request, spec swarm.ConfigSpec) error {
	return updateLabels(c, w, r, cluster.KindConfig, func(o *cluster.Config) (cluster.Object, error) {
		next := *o
		next.Spec.Labels = spec.Labels
		return &next, checkOnlyLabels(o.Spec.Name, spec.Name, o.Spec.Data, spec.Data)
	})
}

func removeConfig(c Manager, w http.ResponseWriter, r *http.Request) error {
	return removeSecretOrConfig(c, w, r, cluster.KindConfig)
}
