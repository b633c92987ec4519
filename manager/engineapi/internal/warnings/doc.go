// Package warnings queries the nodes for problems that the cluster's state does not show.
//
// [ForService] returns what commands print after a deployment, such as port conflicts, failing requests, and image
// files that a volume hides. [AnonymousData] finds data outside named volumes, which a change may lose.
package warnings
