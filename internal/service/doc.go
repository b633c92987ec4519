// Package service is the subsystem for a service's tasks, secrets, schedule and logs. It has no code.
//
// taskstep chooses the agent's next step for any task. contentversions gives a secret or config new content, and finds
// the versions that nothing needs. jobschedule reads cron schedules. logretention retains the logs of removed tasks.
package service
