// Package projectfiles handles bind mounts and project files for "stack deploy". The source of a bind mount may exist
// on the user's machine, on some nodes, or nowhere. So the package decides whether to leave the mount as it is, upload
// its files, or replace it with a volume.
//
// A writable directory of the project that no node has becomes a volume. The uploaded archive that fills the volume is
// its seed. An edit is a later change to the local directory, which gives a new seed.
//
// A deployment has these steps:
//
//  1. [Inspect] examines each source on the user's machine.
//  2. [Project.Question] builds the query for which sources and volumes the nodes have.
//  3. [Project.Decide] turns their responses into a [Plan], and [Plan.Examine] completes it for host data.
//  4. [Pack] writes each of the [Plan.Archives] as a tar archive.
//  5. [Plan.Identify] compares the archives' ids with the deployed seeds, to find edits.
//  6. [Plan.HoldBackEdits] drops the edits that nodes cannot apply safely, as when they conflict with a task's writes.
//  7. The caller uploads the remaining archives, and [Plan.Apply] rewrites the services' mounts.
//
// Three rules keep a service from starting without its data:
//
//   - A deployed data directory stays a bind mount or a volume, whichever nodes have its path now.
//   - A volume's name derives from the stack and the path. So the nodes' volume reports show what an earlier deployment
//     decided, even if the stack was removed or the node is unreachable.
//   - A directory is created only if every node that may run the service has reported that the directory is missing.
package projectfiles
