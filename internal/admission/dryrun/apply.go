package dryrun

import (
	"errors"
	"fmt"
	"strings"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/simulate"
)

// ApplyTo changes the services of a simulated world, with the defaults and the checks of the API. The world takes over
// the specs in req.
func ApplyTo(w *simulate.World, req *Request) error {
	for i := range req.Services {
		spec := &req.Services[i].Spec
		if err := specs.Normalize(spec, specs.MaxAPIVersion); err != nil {
			return fmt.Errorf("service %s: %w", spec.Name, withoutCode(err))
		}
	}
	if err := In(w).Apply(req); err != nil {
		return withoutCode(err)
	}
	return nil
}

// withoutCode removes the gRPC code with which Docker's errors begin.
func withoutCode(err error) error {
	before, rest, _ := strings.Cut(err.Error(), "rpc error: ")
	if _, text, found := strings.Cut(rest, " desc = "); found {
		return errors.New(before + text)
	}
	return err
}
