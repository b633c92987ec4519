// Package orchestrator decides what a cluster has to change, as one pure function: it takes the state of the cluster
// and the time, and returns the changes, the reasons, and when to look again.
//
//	p := orchestrator.New(orchestrator.Options{})
//	p.Reset(snapshot)                      // on becoming leader
//	for {
//		plan := p.Next(snapshot, now, ids)
//		... commit plan.Changes with a transaction time not before now
//		for each committed event, also of other writers: p.Observe(event)
//		... wait for an event or plan.Wake, take a fresh snapshot
//	}
//
// The package function [Next] does the same for a cluster that was not observed before, for dry runs and simulations.
//
// # Terms
//
//   - A slot is one replica of a service, with the tasks that it has had. A task never restarts: a new one replaces it.
//   - A task is wanted until it is told to stop. It is live from its assignment to a node until it ends.
//   - A task is held back while its desired state is READY: its node pulls the image and creates the container, but
//     starts it only when the task is released.
//   - A task without a CreatedAt was created in the present pass, and is not stored yet.
//   - A slot is known if it has any task, and occupied if it has a wanted task or must not be restarted.
//   - A task, and so its slot, is outdated if an update must replace it. An outdated slot is idle if no task runs.
//   - A worker of an update is one unit of its parallelism, not a node or a goroutine.
//   - A handover is a slot whose old and new task are both wanted. A retry is an update of a slot that had failed.
//   - The accounts are the scheduler's index of resource usage. To book resources, an address or a port reserves them
//     until the pass ends. They are held once the change is committed.
//
// # A pass
//
// One call of [Planner.Next] is a pass, and pass.go has its steps in order. They write into tx, a draft of the
// transaction (draft.go), which shows each step the changes of the earlier ones. So scaling from 4 to 12 replicas is
// one plan with eight tasks that already have their nodes.
//
// A pass checks only the slots, services and nodes that Observe or a timer has marked as dirty. The cost of scaling up
// depends on the number of added tasks; that of scaling down and of updates on the size of the service.
//
// Functions whose names begin with "extras" add what Swarm lacks, such as following volumes (extras.go). You can skip
// them. docs/reference/differences.md lists where the result differs from Swarm's.
//
// # The store has all state
//
// The planner's indexes can be rebuilt from any snapshot. A new leader continues everything where the old one stopped,
// because the state of restarts and updates is in the tasks:
//
//   - A replacement names the task that it replaces (Replaces). Its desired state is READY until its StartAfter has
//     come and the other task has stopped.
//   - Tasks with a StartAfter were created by the restart policy. The tasks of a slot that ended by themselves give the
//     number of restarts.
//   - Tasks that replace another one and have no StartAfter were created by an update. Those that do not run yet occupy
//     a worker of the update. They are kept until the update ends, whatever the history limit is.
//   - Those of them that are marked as Retry try a slot again that had failed (retry.go).
//   - RunningSince says when a task of an update began to run, and so whether its exit came within Monitor.
//   - Labels of tasks name the node of a move and the node of a local volume.
//
// Only two things are kept in memory, and losing them does little harm: which address of a network was allocated last
// (a new leader continues after the address of the newest task), and the indexes of package scheduler.
//
// The package does no I/O, reads no clock, starts no goroutine and draws no random numbers. Its results do not depend
// on the order of maps.
package orchestrator
