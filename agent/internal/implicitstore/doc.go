// Package implicitstore passes a replica's anonymous volumes and writable uploaded files from one task to the next on
// the same node. Package replicadata has the managers' part.
//
// Every container gets new volumes and files, filled from its image and its project, and they are removed with it.
// Just before it starts, the store notes what was shipped there, and lays the changes of the earlier tasks over that
// (merge.go). A volume's files are hard-linked if the previous task has ended, and otherwise copied. The previous
// task's data is only read, and is deleted once the new task runs, so an interruption at any point loses nothing.
//
//	TASK/MOUNT.shipped  the files that the image or project has put there
//	TASK/MOUNT.json     says that the mount has the replica's data; written last
package implicitstore
