package cluster

import "github.com/tidwall/btree"

// This file hides the generic B-trees from the packages that import this one. The compiler instantiates all methods of
// a generic type in every package that can reach the type, even through an unexported field or an inlined function.
// For these trees, that takes a second in each of about a hundred packages. An interface would hide them too, but would
// move the closure of every loop over a table to the heap.

// degree is the branching factor of the trees. It is small enough to copy a tree node cheaply on write, and large
// enough for a tree of a million objects to have only four levels.
const degree = 32

// objectMap has objects in the order of their keys.
type objectMap struct{ tree any }

type objectTree = btree.Map[string, Object]

//go:noinline
func newObjectMap() objectMap { return objectMap{btree.NewMap[string, Object](degree)} }

//go:noinline
func (m objectMap) Copy() objectMap { return objectMap{m.tree.(*objectTree).Copy()} }

//go:noinline
func (m objectMap) Len() int { return m.tree.(*objectTree).Len() }

//go:noinline
func (m objectMap) Get(key string) (Object, bool) { return m.tree.(*objectTree).Get(key) }

//go:noinline
func (m objectMap) Min() (string, Object, bool) { return m.tree.(*objectTree).Min() }

//go:noinline
func (m objectMap) Set(key string, o Object) { m.tree.(*objectTree).Set(key, o) }

//go:noinline
func (m objectMap) Delete(key string) { m.tree.(*objectTree).Delete(key) }

//go:noinline
func (m objectMap) Scan(yield func(string, Object) bool) { m.tree.(*objectTree).Scan(yield) }

//go:noinline
func (m objectMap) Ascend(from string, yield func(string, Object) bool) {
	m.tree.(*objectTree).Ascend(from, yield)
}

// taskIndex has tasks in the order of a comparison function.
type taskIndex struct{ tree any }

type taskTree = btree.BTreeG[*Task]

//go:noinline
func newTaskIndex(less func(a, b *Task) bool) taskIndex {
	return taskIndex{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true, Degree: degree})}
}

//go:noinline
func (x taskIndex) Copy() taskIndex { return taskIndex{x.tree.(*taskTree).Copy()} }

//go:noinline
func (x taskIndex) Set(t *Task) { x.tree.(*taskTree).Set(t) }

//go:noinline
func (x taskIndex) Delete(t *Task) { x.tree.(*taskTree).Delete(t) }

//go:noinline
func (x taskIndex) Ascend(from *Task, yield func(*Task) bool) { x.tree.(*taskTree).Ascend(from, yield) }
