package certificates

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/acmedns"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file reads and validates the secret of --acme-dns. No service may mount it, so it stays on managers. It belongs
// to no stack, so no deploy key can use or change it.

// dnsProvider is a value of --acme-dns with the current version of its secret. It holds no credentials.
type dnsProvider struct{ setting, name, secret, secretID string }

// providerOf returns the zero provider for a setting that cannot be used. An older leader stores any label.
func providerOf(snap *cluster.Snapshot, setting string) dnsProvider {
	name, secret, _ := strings.Cut(setting, ":")
	v, ok := contentversions.Current(snap, cluster.KindSecret, secret)
	if !ok || v.Stack() != "" {
		return dnsProvider{}
	}
	return dnsProvider{setting, name, secret, v.ID}
}

func (p dnsProvider) isSet() bool { return p.setting != "" }

// IsDNSSecret reports whether the secret with a name holds the DNS provider's credentials.
func IsDNSSecret(snap *cluster.Snapshot, name string) bool {
	return settingsOf(snap).dns.secret == name
}

// CheckProvider refuses cluster labels with a new --acme-dns that cannot work. The returned changes rewrite its secret,
// so that a concurrent removal, rotation or mount is checked again.
func CheckProvider(snap *cluster.Snapshot, labels map[string]string) ([]cluster.Change, error) {
	setting := settings.ACMEDNS.Text(labels)
	if setting == "" || setting == settings.ACMEDNS.Text(snap.Cluster().Spec.Labels) {
		return nil, nil
	}
	provider, secret, _ := strings.Cut(setting, ":")
	v, ok := contentversions.Current(snap, cluster.KindSecret, secret)
	if !ok { // the name is not quoted, because it may be the token itself
		return nil, errors.New("the secret that --acme-dns names does not exist: store the credentials with " +
			"'miniswarm secret create NAME FILE', and give that NAME after the colon")
	}
	const hint = "create a separate secret for --acme-dns"
	for version := range contentversions.Named(snap, cluster.KindSecret, secret) {
		if stack := version.Stack(); stack != "" {
			return nil, fmt.Errorf("secret %s belongs to stack %s, whose deploy keys can read it: %s", secret, stack, hint)
		}
	}
	for svc := range snap.Services() {
		if mounts(&svc.Spec, secret) || mounts(cmp.Or(svc.PreviousSpec, &svc.Spec), secret) {
			return nil, fmt.Errorf("service %s mounts secret %s, or would after a rollback: %s", svc.Spec.Name, secret, hint)
		}
	}
	return []cluster.Change{cluster.UpdateOf(snap.Secret(v.ID))}, checkCredentials(provider, v)
}

func checkCredentials(provider string, v contentversions.Version) error {
	if _, err := acmedns.New(provider, v.Spec.Data); err != nil {
		return fmt.Errorf("--acme-dns cannot use this content of secret %s: %w", v.Spec.Name, err)
	}
	return nil
}

func mounts(spec *swarm.ServiceSpec, secret string) bool {
	for ref := range contentversions.References(&spec.TaskTemplate) {
		if ref.Kind == cluster.KindSecret && ref.Name == secret {
			return true
		}
	}
	return false
}
