// Package notify sends alerts to a webhook, such as Slack's or Discord's: one when a failure begins, and another when
// it is resolved.
//
// The leader looks for problems every few seconds. A [tracker] turns those that last into alerts, which are stored in
// [cluster.Notifier] before they are posted, and marked when the receiver has accepted them. So a new leader neither
// repeats nor forgets one. Only a leader that dies between a post and its mark causes a repetition, which has the same
// id.
//
// A cluster without a leader can store nothing. Each manager reports that state itself, from its own memory.
package notify
