package specs

import (
	"net/http"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// UnknownNetworkError says that the cluster has no such network. The local engine may have one.
type UnknownNetworkError struct{ Name string }

// Error implements error.
func (e *UnknownNetworkError) Error() string { return "network " + e.Name + " not found" }

// StatusCode returns the HTTP status that Docker responds with.
func (e *UnknownNetworkError) StatusCode() int { return http.StatusInternalServerError }

// Resolve replaces the names of networks by their ids. A service may also use its nodes' networks host, bridge and
// none, for which the cluster has predefined networks. created are the changes that create a predefined network for its
// first service. The caller's specification is not modified.
func Resolve(
	snap *cluster.Snapshot, spec swarm.ServiceSpec, ids cluster.IDs,
) (resolved swarm.ServiceSpec, created []cluster.Change, err error) {
	if len(spec.TaskTemplate.Networks) == 0 {
		return spec, nil, nil
	}
	if err := validateNoNetwork(snap, spec); err != nil {
		return spec, nil, err
	}
	nets := make([]swarm.NetworkAttachmentConfig, len(spec.TaskTemplate.Networks))
	for i, cfg := range spec.TaskTemplate.Networks {
		found := snap.Matches(cluster.KindNetwork, cfg.Target)
		switch {
		case len(found) == 1:
			cfg.Target = found[0].ObjectID()
		case len(found) > 1:
			return spec, nil, apierror.Ambiguous.Mark(apierror.New(http.StatusInternalServerError,
				"network %s is ambiguous (%d matches found)", cfg.Target, len(found)))
		case IsPredefined(cfg.Target):
			n := PredefinedNetwork(cfg.Target)
			n.ID = ids.Next()
			created = append(created, cluster.CreateOf(n))
			cfg.Target = n.ID
		default:
			return spec, nil, apierror.UnknownNetwork.Mark(&UnknownNetworkError{cfg.Target}, cfg.Target)
		}
		nets[i] = cfg
	}
	spec.TaskTemplate.Networks = nets
	return spec, created, nil
}

// IsPredefined reports whether every engine has a network of this name.
func IsPredefined(name string) bool {
	return name == network.NetworkHost || name == network.NetworkBridge || name == network.NetworkNone
}

// PredefinedNetwork returns the cluster's object for a network that every engine has, such as host. Lists leave it out.
func PredefinedNetwork(name string) *cluster.Network {
	n := &cluster.Network{}
	n.Spec.Name, n.Spec.Labels, n.Spec.Scope = name, map[string]string{LabelPredefined: "true"}, "local"
	n.DriverState = swarm.Driver{Name: name}
	if name == network.NetworkNone {
		n.DriverState.Name = driverNone
	}
	n.Spec.DriverConfiguration = new(n.DriverState)
	return n
}
