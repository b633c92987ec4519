// Package top has the command "miniswarm top", a live view of nodes, load, tasks and problems.
//
// top.go follows the cluster's state and redraws the screen, usage.go fetches CPU and memory usage, and view.go renders
// both as text.
package top
