package members

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file handles declaring members of a replicated store with the label miniswarm.store. Such a store is a set of
// services, such as etcd1 to etcd3, that are updated one at a time to keep their majority. Without the label,
// members.go detects them.

// Declared returns the name of the store in a service's label, "" for none.
func Declared(spec *swarm.ServiceSpec) string {
	name, _ := settings.StoreOf(spec.Labels)
	return name
}

// CheckLabel refuses a store's name on a service that cannot be a member.
func CheckLabel(spec *swarm.ServiceSpec) error {
	hasDefaultMode := spec.Mode == swarm.ServiceMode{}
	if Declared(spec) == "" || hasDefaultMode || isSingle(spec) {
		return nil
	}
	return fmt.Errorf("the label %s needs a replicated service with at most one replica: "+
		"use one service per member, or remove the label", cluster.LabelStore)
}

// Detected is the text of [DetectionNote].
const Detected = " (detected store; the label " + cluster.LabelStore + " overrides this)"

// DetectionNote returns what a message about a member adds if no label has made it one.
func DetectionNote(member *cluster.Service) string {
	if Declared(&member.Spec) != "" {
		return ""
	}
	return Detected
}

// HowToUnshare is the remedy for members that shared data keeps on one node. Without --send-files, a directory that
// their node has would stay a bind mount, and move with all of them.
const HowToUnshare = "add :ro to every mount of a shared project directory and deploy with --send-files, " +
	"or stop sharing the volume or directory; then move deployed members with 'miniswarm volume move VOLUME NODE'"

// declaredStores groups services by their labels. A name counts only within a stack, so that a deploy key cannot join,
// and thereby block, the store of another stack.
func declaredStores(services []*cluster.Service) (stores [][]candidate) {
	type scopedName struct{ stack, name string }
	named := make(map[scopedName][]candidate)
	for _, s := range services {
		key := scopedName{s.Spec.Labels[cluster.LabelStack], Declared(&s.Spec)}
		named[key] = append(named[key], candidate{Service: s})
	}
	for _, store := range named {
		slices.SortFunc(store, byName)
		stores = append(stores, store)
	}
	return stores
}
