package dockercli

import (
	"bytes"

	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/compose"
)

// stackAdjuster completes the objects of a stack before they are written: it sets what Docker's conversion of Compose
// files has no field for. A nil stackAdjuster changes nothing.
type stackAdjuster struct {
	stack     *compose.Stack
	namespace convert.Namespace
	// deployed has the services that the stack has now, by name.
	deployed map[string]swarm.Service
}

func (a *stackAdjuster) service(spec *swarm.ServiceSpec) {
	if a != nil {
		a.stack.Adjust(a.namespace.Descope(spec.Name), spec)
		keepSpelling(spec, a.deployed[spec.Name].Spec)
	}
}

func (a *stackAdjuster) secret(spec *swarm.SecretSpec) {
	if a == nil {
		return
	}
	for key, s := range a.stack.Config.Secrets {
		if data, ok := a.stack.SecretData(key); ok && spec.Name == stackName(a.namespace, s.Name, key) {
			spec.Data = bytes.Clone(data)
		}
	}
}

func (a *stackAdjuster) config(spec *swarm.ConfigSpec) {
	if a == nil {
		return
	}
	for key, c := range a.stack.Config.Configs {
		if data, ok := a.stack.ConfigData(key); ok && spec.Name == stackName(a.namespace, c.Name, key) {
			spec.Data = bytes.Clone(data)
		}
	}
}

// stackName returns the name that a secret or config of a stack gets in the cluster.
func stackName(namespace convert.Namespace, name, key string) string {
	if name != "" {
		return name
	}
	return namespace.Scope(key)
}
