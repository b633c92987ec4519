// Package pacing decides when the loops of a daemon wake up, and how often they log a failure.
package pacing
