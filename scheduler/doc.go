// Package scheduler decides on which node a task runs, and can say why.
//
// The package is pure: it does no I/O, reads no clock, starts no goroutine and draws no random numbers.
//
// # Terms
//
//   - A group is a number of interchangeable tasks: same service, same spec version.
//   - A candidate is a node that passes all filters. It is full when it would fail one for a further task.
//   - Placement preferences, such as spread=node.labels.zone, arrange the nodes in a tree. A branch has the nodes with
//     one value of a label, and a leaf is a branch at the last level. Without preferences, all nodes are in one leaf.
//   - A task is active while it is assigned to a node and meant to run there. Only active tasks rank a node.
//   - To book a task is to count it on its node before it is stored.
//
// # How a group is placed
//
// [Accounts.Place] places a group as Docker Swarm does:
//
//  1. Filters exclude nodes, for example those that are not ready or lack resources (filter.go).
//  2. The candidates are ranked by the number of tasks of this service, then by the number of all tasks, then by
//     node id (rank.go). Nodes on which this service failed five times within five minutes come last. Swarm decides a
//     tie by chance; here equal inputs give equal results.
//  3. The tasks are divided among the branches (spread.go).
//  4. Within a leaf, the best node gets tasks until it is full or the next one is better, and so on. After the last
//     node, the remaining tasks go round robin over all nodes (fill.go). That can leave the nodes [Uneven].
//
// plain_test.go has this algorithm without any optimization. Property tests require equal decisions of both.
//
// Swarm's filters count only reservations. A further one, in memory.go, counts what replicas are measured to use. It
// changes no placement as long as every node has room.
//
// # Other strategies
//
// A cluster may choose the strategy [Pack] instead. Step 2 then ranks the fullest node first, and in step 4 each node
// gets tasks until it is full. With [Even], steps 3 and 4 give one task at a time to the branch with the fewest, and
// there to the node that ranks first at that moment.
//
// # Accounts and bookings
//
// [Accounts] know what every node has, what its tasks use, how many tasks of every service it runs and how often they
// failed there lately. They observe changes through [Accounts.SetNode], [Accounts.RemoveNode], [Accounts.SetNetwork],
// [Accounts.RemoveNetwork] and [Accounts.SetTask]. The result depends only on what was observed, not on the order of
// unrelated changes, so a new manager gets the same Accounts.
//
// Place and [Accounts.Check] book the resources of the tasks that they place, so that the next decision of the same
// pass counts them. Bookings are provisional: every pass ends with [Accounts.Rollback], which takes them back.
// Decisions that are committed come back as changes of tasks, through SetTask.
//
// # Reasons
//
// Every [Result] has a short [Decision]: how many nodes each filter excluded, which nodes were chosen, and which ranked
// next. [Accounts.Explain] returns the full one for a task: the results of all filters for every node, the ranking, and
// why the first node was chosen.
//
// # Optimizations
//
// The cost of placing depends on the number of placed tasks, not on the size of the cluster. Nodes that pass the
// filters on their own description are kept in an index, ordered by their number of tasks. Place walks this index from
// the least loaded node on and stops when all tasks have a node. The capacity of a node is computed once for each
// group. Only if some tasks fit nowhere are all nodes checked, to explain why.
//
// These files change no placement, so a first reading can skip them:
//
//   - eligible.go caches the results of the filters, and pendingcache.go those for groups that fit nowhere.
//   - loadindex.go and bitset.go keep the nodes ordered by load.
//   - taskcounts.go counts the tasks of a service on each node.
//   - lazyrank.go and leafplacement.go find the next best node on demand.
//   - reuse.go avoids allocations.
package scheduler
