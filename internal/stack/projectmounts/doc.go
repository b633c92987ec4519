// Package projectmounts prepares the mounts that "stack deploy" makes of a project's files and directories; see
// cluster.IsProjectMount. It unpacks the files uploaded to the managers, fills new volumes with them, brings their
// edits to those volumes (see planMerge), and creates directories.
//
// The files of one archive are in the directory of its digest:
//
//	DIGEST/shared/content        what tasks mount that only read
//	DIGEST/tasks/TASK/           says that the task uses the archive
//	DIGEST/tasks/TASK/N/content  the task's own copy, for its writable mount N
//
// Everything is unpacked beside its destination and then renamed, so what is there is complete. The package has no
// goroutine, and no directory while no task uses it.
package projectmounts
