package api

import "github.com/miniswarm/miniswarm/cluster"

// The routes of the audit log, the record of who did what. They are named after the command "miniswarm access log".
const (
	AuditLog       Route = "GET /miniswarm/access/log"  // AuditLogResponse
	AppendAuditLog Route = "POST /miniswarm/access/log" // only between managers: []cluster.AccessEntry
)

// AuditLogResponse contains the audit log, oldest entry first.
type AuditLogResponse struct {
	// On is set if the cluster logs requests at present.
	On      bool
	Entries []*cluster.AccessEntry
}
