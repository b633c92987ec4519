package cluster

import "slices"

// A canary is an update that stops on purpose: a few slots get the service's spec, and all others keep the previous
// one, the stable version. The version follows from the slot alone, so no restart, move or election changes the count.

// FeatureCanary is needed of managers that store [Service.CanarySlots].
var FeatureCanary = Feature{Level: 10, Name: "a canary"}

// HasCanary reports whether only some replicas are to run the service's spec.
func (s *Service) HasCanary() bool { return len(s.CanarySlots) > 0 && s.PreviousSpec != nil }

// ForSlot returns the service with the version that a slot is to run. Without a canary, that is s itself.
func (s *Service) ForSlot(slot int) *Service {
	if slices.Contains(s.CanarySlots, slot) {
		return s
	}
	return s.Stable()
}

// Stable returns the service with the version that runs beside its canary. Without a canary, that is s itself.
func (s *Service) Stable() *Service {
	if !s.HasCanary() {
		return s
	}
	stable := *s
	stable.Spec, stable.SpecVersion, stable.RegistryAuth = *s.PreviousSpec, s.PreviousSpecVersion, s.PreviousRegistryAuth
	return &stable
}
