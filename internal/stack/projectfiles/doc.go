// Package projectfiles decides what becomes of the bind mounts of a Compose project, whose sources are on the user's
// machine, on some nodes, or nowhere. It also packs the files that are sent.
//
// A deployment calls [Inspect] for each source of the project, asks the nodes the [Project.Question], lets
// [Project.Decide] make a [Plan], and packs each of the [Plan.Archives]. With their ids, [Plan.Identify] finds the
// directories that were edited, and [Plan.HoldBackEdits] those whose volumes cannot take that. The deployment then
// stores the remaining archives, and applies the plan to its services. Only Inspect and Pack do I/O.
//
// Three rules keep a service from starting without its data:
//
//   - What is deployed stays what it is, whatever the nodes have now.
//   - The name of a volume follows from the stack and the path. So the nodes' reports of their volumes, which outlast
//     the stack and a node's silence, show what an earlier deployment has decided.
//   - A directory is created only if every node that may run the service has said that it lacks it.
package projectfiles
