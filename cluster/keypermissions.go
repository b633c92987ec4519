package cluster

import (
	"strings"
	"time"
)

// FeatureGrantKey is what [Grant.Key] needs.
var FeatureGrantKey = Feature{Level: 10, Name: "a new deploy key or read-only key"}

// Grant has the permissions of a deploy key or read-only key: what the holder of that ssh key may do. It is immutable.
type Grant struct {
	// ID distinguishes grants that reuse a name. After a change of permissions it is "ORIGIN.NEW", see [Grant.Origin].
	ID      string    `json:",omitempty"`
	Name    string    `json:",omitempty"`
	Created time.Time `json:",omitzero"`
	// Key is the SHA-256 fingerprint of the grant's SSH key. A grant from before 0.11 has none, and serves every line
	// of authorized_keys that names no key either.
	Key string `json:",omitempty"`
	// Read allows to look at the whole cluster, and Logs to read the logs of all services as well.
	Read bool `json:",omitempty"`
	Logs bool `json:",omitempty"`
	// Stacks are the stacks that the holder may deploy.
	Stacks []string `json:",omitempty"`
	// Domains and Ports, such as "8080/tcp", may be added to these stacks.
	Domains []string `json:",omitempty"`
	Ports   []string `json:",omitempty"`
	// These are the key's quotas. MaxReplicas limits the replicas of each stack, and MaxBytes the images and files that
	// the key has pushed.
	MaxReplicas uint64 `json:",omitempty"`
	MaxBytes    int64  `json:",omitempty"`
}

// Origin returns the id that the grant had when it was created. It outlasts changes of the permissions.
func (g *Grant) Origin() string {
	origin, _, _ := strings.Cut(g.ID, ".")
	return origin
}
