package api

import "github.com/miniswarm/miniswarm/cluster"

// The routes of the access log.
const (
	AccessLog       Route = "GET /miniswarm/access/log"  // AccessLogAnswer
	AppendAccessLog Route = "POST /miniswarm/access/log" // only between managers: []cluster.AccessEntry
)

// AccessLogAnswer has the access log, the oldest line first.
type AccessLogAnswer struct {
	// On is set if the cluster logs requests at present.
	On      bool
	Entries []*cluster.AccessEntry
}
