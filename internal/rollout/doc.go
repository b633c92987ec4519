// Package rollout is the subsystem that decides whether a new version works. Failing a good version is as bad as
// passing a broken one, so every failure needs evidence: a crash, or a difference from the last good version.
//
//   - readiness keeps the baseline of that version, and compares each new replica before it gets traffic.
//   - outcome has the crash rule, and turns a service's tasks into progressing, succeeded or failed.
//   - domaincheck compares all domains of a stack afterward, because a backend can break a site. siteprobe collects its
//     probes from the nodes.
//   - probe is the HTTP client of both comparisons.
//   - errorrate compares real requests, if the user has set a limit.
//   - converge is the client's side: it waits for the outcome, shows the progress and explains a failure.
//
// Only probe, siteprobe and converge do I/O. The orchestrator takes the failure action for all of them.
package rollout
