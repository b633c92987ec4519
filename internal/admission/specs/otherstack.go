package specs

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// withOtherStackAdvice changes the hint of a "domain in use" or "port in use" error if holder, the service that has the
// domain or port, belongs to another stack. The default hint says to remove it from holder. But the usual cause is a
// wrong stack name, and following that hint would take the other stack offline.
func withOtherStackAdvice(refusal error, spec swarm.ServiceSpec, holder *cluster.Service) error {
	own, other := spec.Labels[cluster.LabelStack], holder.Spec.Labels[cluster.LabelStack]
	if other == "" || other == own {
		return refusal
	}
	e := apierror.Of(refusal)
	e.Advice = fmt.Sprintf("Stack %s serves it. Choose another, or take it out of that stack's files first.", other)
	if own != "" {
		e.Advice = fmt.Sprintf("Stack %s serves it, and you are deploying stack %s: are the stack's name, "+
			"the directory and the env file right?\nIf they are, choose another, "+
			"or take it out of the files of %[1]s first.",
			other, own)
	}
	return e
}
