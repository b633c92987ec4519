package cluster

import (
	"cmp"
	"slices"
)

// Newest orders tasks by creation time, the newest first.
//
// Deprecated: nothing uses it.
func Newest(tasks []*Task) {
	slices.SortStableFunc(tasks, func(a, b *Task) int {
		return cmp.Or(
			b.CreatedAt.Compare(a.CreatedAt),
			cmp.Compare(b.Version.Index, a.Version.Index),
			cmp.Compare(a.ID, b.ID),
		)
	})
}
