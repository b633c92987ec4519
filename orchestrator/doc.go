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
//   - A task is outdated if an update must replace it, and held back while its desired state is READY.
//   - A task without a CreatedAt was created in the present pass, and is not stored yet.
//   - A worker of an update is one unit of its parallelism, not a node or a goroutine.
//
// # A pass
//
// One call of [Planner.Next] is a pass (pass.go). Its steps write into a draft of the transaction (draft.go), which
// shows each step the changes of the earlier ones. The draft also has the clock (clock.go) and the nodes (node.go).
//
//  1. The allocator gives networks their subnets and VXLAN ids (allocator.go, networkalloc.go).
//  2. For each node that has changed, the slots of its tasks and the global services are marked, and the tasks that it
//     can no longer run are rejected (nodechanges.go, evict.go).
//  3. Each marked service is reconciled, the oldest first. The allocator gives it its ports (ports.go) and virtual IPs
//     (virtualips.go). In its marked slots, the slotReconciler restarts tasks that ended, releases held-back tasks,
//     stops replaced tasks and removes old history (slots.go, restart.go, handover.go, history.go). Then replicas are
//     added or removed (scale.go), the update advances (update.go), and the mover goes on with a rebalance (move.go).
//     Jobs start further slots (job.go), global services have one slot a node (global.go).
//  4. The placer gives tasks a node from package scheduler, and addresses on their networks (schedule.go). Some tasks
//     depend on the task before them (schedulereplacement.go, volumes.go). One-off tasks come last (oneoff.go).
//  5. The attacher attaches nodes to the networks that their tasks need, and detaches them (nodenetworks.go).
//
// So scaling from 4 to 12 replicas is one plan with eight tasks that already have their nodes. A step with state of its
// own is a type. The others are functions of the draft and a service or a slot.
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
//   - Labels of tasks name the node of a move and the node of a local volume.
//
// Only three things are kept in memory, and losing them does little harm: which address of a network was allocated last
// (a new leader continues after the address of the newest task), when a task of an update began to run (a new leader
// counts from its creation and misses some failures within Monitor), and the indexes of package scheduler.
//
// # The cost of a pass
//
// Observe marks the slot, node or service that an event may affect, and the next pass checks only these. Nearly all
// events are of two kinds that mark nothing: a task was created with its node, or a task came closer to RUNNING. The
// cost of scaling up depends on the number of added tasks; that of scaling down and of updates on the size of the
// service.
//
// # Differences from Docker Swarm
//
//   - If a node is down, its tasks are replaced without the delay of the restart policy. If it returns before a
//     replacement is ready, that is canceled (resume.go). Some tasks wait for the node instead (nodewait.go).
//   - A task that waits for addresses or ports says so in its Err.
//   - Tasks of a removed service are told to stop, and their records are removed when they have stopped. Swarm removes
//     some records while the tasks run.
//   - A start-first update never stops the old task before the new one runs.
//   - A task gets its addresses only when it has a node.
//   - If a node comes back, the new task of a global service waits until the old one on that node has stopped.
//   - New constraints of a service move its tasks by a rolling update only. In Swarm, any change of a node or of the
//     leader evicts at once the tasks that the update has not reached.
//   - An update that should be rolled back, but has no previous spec, is paused. A rollback that fails is paused and
//     stays paused.
//   - An update does not stop old tasks while new ones have no node, image, ports or addresses.
//   - An update tries the slots that have failed first, and stops no other replica until these have run for Monitor.
//     So must the first new replica of a service that has no health check, port or domain.
//   - With stop-first, a task waits without a time limit for a task of another spec version to stop (stopwait.go).
//   - The members of a replicated store are updated one at a time, and first placed apart (members.go).
//   - While an update is paused, no further slot gets its spec (pausedupdate.go).
//   - A task that completes is no failure of an update if its restart policy leaves it at that.
//   - Only a task's own end uses up a restart attempt: a drain, a lost node or an eviction does not.
//   - A replica or job with a local volume runs on the node that has the volume (package volumeplace).
//   - The services of a placement group run on one node (placementgroups.go).
//   - Changes of nodes do not update global services faster than their update settings allow.
//   - Jobs react to nodes: the work of a node that is down or drained is done on another one, and a new node gets its
//     task of a global job. The task of a global job on a node that is down stays as it is, because no other node can
//     do its work; its result counts when the node is back.
//   - The restart limit of a job counts for each slot. Only failures count, not lost nodes. Swarm starts such slots
//     again whenever something else about the job changes.
//   - The UpdateStatus of a job says when the job has failed, as it does for a paused update.
//   - Tasks of a new run of a job wait until as many tasks of the earlier run have stopped, for at most a minute.
//   - The slots of a job keep as much history as those of a service.
//   - Where the order is random in Swarm (which slot is updated next, which task is evicted from a node that has fewer
//     resources), it is fixed here: the lowest slot, the youngest task.
//
// The package does no I/O, reads no clock, starts no goroutine and draws no random numbers. Its results do not depend
// on the order of maps.
package orchestrator
