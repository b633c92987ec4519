// Package job is the subsystem for tasks that run to completion. It has no code, and its packages commit nothing.
//
// jobs computes a job's progress, and says which runs of cron jobs are due. manager/timedwork.go commits
// them. oneoff has the tasks of "service run", which are not replicas.
package job
