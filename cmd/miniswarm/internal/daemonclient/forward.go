// Package daemonclient forwards to internal/api/daemonclient until its last users import that.
package daemonclient

import "github.com/miniswarm/miniswarm/internal/api/daemonclient"

// These names are those of internal/api/daemonclient.
type RefusalError = daemonclient.RefusalError

const DefaultHost = daemonclient.DefaultHost

var (
	Get, Do, Open    = daemonclient.Get, daemonclient.Do, daemonclient.Open
	AdviseVersions   = daemonclient.AdviseVersions
	WithAdvice       = daemonclient.WithAdvice
	HostError        = daemonclient.HostError
	NewStale         = daemonclient.NewStale
	ParallelRequests = daemonclient.ParallelRequests
)
