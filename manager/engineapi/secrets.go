package engineapi

import (
	"net/http"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// These endpoints implement Docker's /secrets API. Lists omit secrets that are Replaced: earlier versions of a secret
// that was rotated (secretversions.go).

// maxSecret is Swarm's limit. The data must be smaller.
const maxSecret = 512000

func listSecrets(c Manager, w http.ResponseWriter, r *http.Request) error {
	args, err := readFilters(r, "names", "name", "id", "label")
	if err != nil {
		return err
	}
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	out := []swarm.Secret{}
	for o := range snap.Secrets() {
		if !o.Replaced && matchesPrefix(args, "name", o.Spec.Name) &&
			matchesPrefix(args, "id", o.ID) &&
			matchesLabels(args, "label", o.Spec.Labels) &&
			(!args.Contains("names") || args.ExactMatch("names", o.Spec.Name)) {
			out = append(out, objects.ClientSecret(o))
		}
	}
	return reply(w, http.StatusOK, out)
}

func createSecret(c Manager, w http.ResponseWriter, r *http.Request, spec swarm.SecretSpec) error {
	if err := validateSecret(r, spec); err != nil {
		return err
	}
	o := &cluster.Secret{}
	o.ID, o.Spec = c.IDs().Next(), spec
	return createSecretOrConfig(c, w, r, o)
}

func validateSecret(r *http.Request, spec swarm.SecretSpec) error {
	if err := validateSecretOrConfig(r, cluster.KindSecret, spec.Name, spec.Templating); err != nil {
		return err
	}
	switch {
	case spec.Driver != nil && spec.Driver.Name == "":
		return httpapi.InvalidArgumentf("secret driver must have a name")
	case spec.Driver != nil:
		return httpapi.Unimplementedf("secret %s: secret drivers are not supported (driver %q): give its data instead",
			spec.Name, spec.Driver.Name)
	case len(spec.Data) == 0, len(spec.Data) >= maxSecret:
		return httpapi.InvalidArgumentf("secret data must be larger than 0 and less than %d bytes", maxSecret)
	}
	return nil
}

func updateSecret(c Manager, w http.ResponseWriter, r *http.Request, spec swarm.SecretSpec) error {
	return updateLabels(c, w, r, cluster.KindSecret, func(o *cluster.Secret) (cluster.Object, error) {
		next := *o
		next.Spec.Labels = spec.Labels
		return &next, checkOnlyLabels(o.Spec.Name, spec.Name, o.Spec.Data, spec.Data)
	})
}

func removeSecret(c Manager, w http.ResponseWriter, r *http.Request) error {
	return removeSecretOrConfig(c, w, r, cluster.KindSecret)
}
