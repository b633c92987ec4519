// Package rollout is the subsystem that decides whether a new version works. Failing a good version is as bad as
// passing a broken one, so every failure needs evidence: a crash, or a difference from the last good version.
//
// A rolling update takes this path:
//
//  1. The command sends the spec to manager/engineapi/services.go. internal/admission/specs checks it, and
//     updatespec.go there decides whether an earlier update goes on. The leader stores the service in raft.
//  2. orchestrator/update.go replaces the tasks, and orchestrator/updatefailure.go pauses or rolls back. members
//     recognizes the services of a replicated store, which orchestrator/members.go updates one at a time.
//  3. readiness says what a new replica must do: meet the baseline that manager/dispatcher/baselines.go has observed.
//     The dispatcher sends that to the node, and agent/docker/readiness.go checks it with the HTTP client probe.
//  4. errorrate compares the real requests of a domain. manager/errorrate.go stores the result.
//  5. internal/stack/domaincheck compares all domains of the stack afterward, because a backend can break a site.
//  6. outcome has the crash rule, and says whether the rollout has succeeded or failed, both to the waiting command
//     (internal/client/converge) and to the history of a stack (internal/stack/releases).
package rollout
