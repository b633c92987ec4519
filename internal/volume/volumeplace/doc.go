// Package volumeplace decides replica placement for services with local volumes. Each node has its own volumes, so on a
// node that lacks the volume a task would start without its data.
//
// An [Index] knows where the volumes are: from the reports of nodes, and from tasks, which show a volume before its
// node has reported it and on nodes that report nothing. [Index.Decide] returns the node for a task, or why it waits.
// The orchestrator acts on that, and the API's warnings predict it, see [Warnings].
//
// The rules:
//
//   - A replica stays on the node on which it has run, and follows its volume when that is moved. Each task passes
//     the node on to the next one, see [Labels].
//   - A job or a replica that has not run yet goes to the node that has its volumes. Replicas of one service that
//     mount the same name have a volume each: a new one takes a volume that the others do not use, if there is one.
//   - The members of a placement [Group] share their volumes, with all replicas. One without data of its own goes to
//     the group's data.
//   - Anonymous volumes and writable files pin only a single replica that has written to them, see [Pinned]. Volumes
//     that pin nothing still take their tasks along when they are moved.
//   - No change of a service or a node sends a replica away from its data. Only a command that names the data does, see
//     [GiveUp]. Nor does a service with data grow from one replica to several nodes, see [Split].
//   - A volume that no service writes is a data set. Its readers run on any node that has it.
//   - A task waits if its volume has gone from its node and a copy can bring it back, see [RecoveryHint].
//   - A task that no data pins avoids the nodes that lack a path or an external volume which it mounts, see
//     [Destination.WithSources].
//   - No task uses a volume that is outdated or is being moved, see [Barred].
//
// The package does no I/O, and its results do not depend on the order of maps.
package volumeplace
