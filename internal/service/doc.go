// Package service is the subsystem for a service's lifecycle beyond scheduling: jobs and cron jobs, one-off commands,
// rotation of secrets and configs, replicated stores and log retention. Its packages make decisions, but commit
// nothing. Package logretention retains the logs of removed tasks on their nodes.
//
// A rolling update takes this path, on which readiness, errorrate and outcome are packages of internal/rollout:
//
//  1. The command sends the spec to manager/engineapi/services.go. internal/admission/specs checks it, and
//     updatespec.go there decides whether an earlier update goes on. The leader stores the service in raft.
//  2. orchestrator/update.go replaces the tasks, and orchestrator/updatefailure.go pauses or rolls back.
//  3. readiness says what a new replica must do: meet the baseline that manager/dispatcher/baselines.go has observed.
//     The dispatcher sends that to the node, and agent/docker/readiness.go checks it.
//  4. errorrate compares the responses of new and old replicas. manager/errorrate.go stores the result.
//  5. On the leader, outcome says whether the rollout has succeeded or failed, both to the waiting command
//     (internal/rollout/converge) and to the history of a stack (internal/stack/releases).
//
// Each step leaves a sentence for people in the status of a task or an update, and details for programs beside it
// (cluster/details.go). statuscode has the sentences in table.go, and reads the details in details.go.
//
// A job is a service whose tasks run to completion. jobs computes its progress, jobschedule reads its schedule, and
// jobstarter says which runs are due. contentversions gives a secret or config new content, and finds the versions that
// nothing needs. manager/timedwork.go asks jobstarter, contentversions and errorrate at each tick, and commits their
// changes.
//
// members recognizes the services of a replicated store, which orchestrator/members.go updates one at a time.
//
// oneoff has the tasks of "service run", which are not replicas. taskstep chooses the agent's next step for any task.
package service
