package compose

import (
	"crypto/sha256"
	"fmt"
)

// This file shortens the names STACK_KEY that exceed the cluster's length limits, and warns about affected services.

const (
	// maxName is the length of a DNS label, and so the limit for the names of services and networks.
	maxName = 63
	// maxContentName is the limit for secrets and configs.
	maxContentName = 64
	// A shortened name keeps its end, which tells similar services apart and numbers the members of a store.
	keptEnd   = 8
	hashBytes = 3
	keptStart = maxName - len("--") - 2*hashBytes - keptEnd
)

// shortened replaces the middle of a name that is too long with a hash. The stack's prefix must stay, because it shows
// who owns the object.
func shortened(stack, name string) string {
	if len(name) <= maxName || len(stack) >= keptStart {
		return name
	}
	end := len(name) - keptEnd
	hash := sha256.Sum256([]byte(name[:end]))
	return fmt.Sprintf("%s-%x-%s", name[:keptStart], hash[:hashBytes], name[end:])
}

// noteLongNames notes the services whose names are shortened, and those whose names cannot be.
func (s *Stack) noteLongNames() {
	for _, key := range sortedKeys(s.services) {
		switch name := ServiceName(s.Name, key); {
		case len(name) > maxName:
			s.note(s.find("services", key), fmt.Sprintf("cannot be deployed, because the name %s has more than %d "+
				"characters: give the stack a name of at most %d", name, maxName, keptStart-1))
		case len(s.Name+"_"+key) > maxName:
			s.note(s.find("services", key), fmt.Sprintf("is named %s in the cluster, whose names have at most %d "+
				"characters; containers still find it by its key, so %s", name, maxName, needsNoAction))
		}
	}
}
