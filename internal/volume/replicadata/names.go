package replicadata

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// The functions in this file must never change their results: stored data is found by its name.

// LabelTarget is on every replica volume that a node has created. Its value is the path in the container.
const LabelTarget = "miniswarm.replica-data"

// LabelSetAside is on a volume with the data that a move has replaced. Its value is the name that the data had.
const LabelSetAside = "miniswarm.set-aside-from"

// Name returns the name of a task's volume at a container path, such as "shop_db.1_var-lib-mysql-5e1f07a9c3". The hash
// has one part for the service, and one for the path and the [cluster.Task.DataID]. So a replica that starts afresh
// gets new names, and can neither inherit nor overwrite what it has left behind.
func Name(t *cluster.Task, target string) string {
	return fmt.Sprintf("%s.%d_%s-%s%.3x", OwnerName(t), t.Slot, plainName(target),
		serviceHash(t.ServiceID), sha256.Sum256([]byte(t.DataID+target)))
}

// OwnerName returns the service name with which the names of a task's volumes begin.
func OwnerName(t *cluster.Task) string {
	return cmp.Or(t.Labels[LabelOwner], t.ServiceAnnotations.Name)
}

// PreviousName returns the name under which a node keeps the data that a task's start has replaced in a volume.
func PreviousName(volume, taskID string) string { return fmt.Sprintf("%s-before-%.8s", volume, taskID) }

// NameBeforeMove is the same for the data that a move has replaced.
func NameBeforeMove(volume, id string) string { return fmt.Sprintf("%s-before-move-%.8s", volume, id) }

// IsPrevious reports whether a name is a [PreviousName].
func IsPrevious(volume string) bool {
	m := namePattern.FindStringSubmatch(volume)
	return m != nil && m[5] != ""
}

func serviceHash(id string) string { return fmt.Sprintf("%.2x", sha256.Sum256([]byte(id))) }

var notInName = regexp.MustCompile(`[^a-zA-Z0-9]+`)

// plainName returns the end of a path in the characters that names may have.
func plainName(target string) string {
	const maxLen = 40
	name := notInName.ReplaceAllString(target, "-")
	return strings.Trim(name[max(0, len(name)-maxLen):], "-")
}

// Owner is what the name of a replica volume says.
type Owner struct {
	Service string
	Slot    int
	// Path is the container path, as the name has it.
	Path        string
	serviceHash string
}

var namePattern = regexp.MustCompile(`^(.+)\.(\d{1,9})_([a-zA-Z0-9-]*)-([0-9a-f]{4})[0-9a-f]{6}(-before-[\w-]+)?$`)

// Parse reads a [Name] or a [PreviousName].
func Parse(volume string) (_ Owner, ok bool) {
	m := namePattern.FindStringSubmatch(volume)
	if m == nil {
		return Owner{}, false
	}
	slot, _ := strconv.Atoi(m[2]) // the pattern has checked it
	return Owner{Service: m[1], Slot: slot, Path: m[3], serviceHash: m[4]}, true
}

// In returns the volume's service, or nil if that was removed.
func (o Owner) In(snap *cluster.Snapshot) *cluster.Service {
	if s := snap.ServiceNamed(o.Service); s != nil && serviceHash(s.ID) == o.serviceHash {
		return s
	}
	for s := range snap.Services() { // it may have been renamed
		if serviceHash(s.ID) != o.serviceHash {
			continue
		}
		for t := range snap.TasksOfService(s.ID) {
			if OwnerName(t) == o.Service {
				return s
			}
		}
	}
	return nil
}
