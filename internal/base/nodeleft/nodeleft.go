// Package nodeleft marks a node that has left its cluster.
package nodeleft

// Message is the status message of such a node. It is stored and compared, so it must never be reworded. A new field
// would raise the feature level whenever a node leaves. To a leader of an earlier release, the node is simply down.
const Message = "the node has left the cluster"
