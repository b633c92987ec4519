// Package grouping finds the services of a stack that need one machine, and forms their placement groups.
//
// [Assign] is a pure function of the cluster and of the stack's new specs. It joins services by their links
// (links.go), finds a node for each group (place.go, directories.go), and returns the labels that the planner obeys;
// see volumeplace.Group. A group that cannot be formed is divided into the smaller ones that can.
package grouping
