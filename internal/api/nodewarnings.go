package api

// NodeWarningsAnswer says which replicas a change of a node parts from their volumes, and how to keep the data.
type NodeWarningsAnswer struct{ Warnings []string }
