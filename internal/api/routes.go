package api

import (
	"net/url"
	"strings"
)

// Route is a pattern of [net/http.ServeMux]: a method, a space and a path with wildcards.
type Route string

// Prefix begins the path of every route.
const Prefix = "/miniswarm"

// The routes that miniswarm adds to Docker's API. Their comments name the bodies, as in "request; response". A body
// that has behaviour lives in the package that makes it.
const (
	Check           Route = "POST /miniswarm/check"                   // CheckRequest; CheckResponse
	CheckImage      Route = "GET /miniswarm/images/check"             // only a status
	Plan            Route = "POST /miniswarm/plan"                    // dryrun.Request; dryrun.Response
	PlanNodes       Route = "POST /miniswarm/plan/nodes"              // NodesRequest; dryrun.NodesResponse
	NodeWarnings    Route = "POST /miniswarm/plan/node-warnings"      // PlannedNode; NodeWarningsResponse
	DrainImages     Route = "POST /miniswarm/plan/drain-images"       // PlannedNode; DrainImagesResponse
	Rebalance       Route = "POST /miniswarm/rebalance"               // RebalanceResponse
	Resources       Route = "GET /miniswarm/resources"                // []scheduler.NodeUsage
	Stats           Route = "GET /miniswarm/stats"                    // usage.Stats
	ServiceSeries   Route = "GET /miniswarm/stats/services/{id}"      // usage.Series[usage.Replica]
	TaskSeries      Route = "GET /miniswarm/stats/tasks/{id}"         // the same
	NodeSeries      Route = "GET /miniswarm/stats/nodes/{id}"         // usage.Series[usage.Node]
	ExplainTask     Route = "GET /miniswarm/tasks/{id}/explain"       // explain.Task, or FilterResults
	ExplainService  Route = "GET /miniswarm/services/{id}/explain"    // explain.Service, or Summary
	ServiceWarnings Route = "GET /miniswarm/services/{id}/warnings"   // WarningsResponse
	StackLogs       Route = "GET /miniswarm/stacks/{id}/logs"         // Docker's multiplexed stream
	ServiceLogs     Route = "GET /miniswarm/services/{id}/logs"       // the same
	TaskLogs        Route = "GET /miniswarm/tasks/{id}/logs"          // the same
	RelayLog        Route = "GET /miniswarm/tasks/{id}/log"           // only between managers
	TaskEngine      Route = " /miniswarm/tasks/{id}/engine/{rest...}" // any method; Docker's bodies
	Record          Route = "GET /miniswarm/record"                   // frames of package recording
	Backup          Route = "POST /miniswarm/backup"                  // backup.Request; the backup
	Recover         Route = "POST /miniswarm/recover"                 // the backup; backup.Report
	RecoverTrial    Route = "POST /miniswarm/recover/trial"           // the same
	Rejoin          Route = "POST /miniswarm/rejoin"                  // backup.RejoinRequest
	Doctor          Route = "GET /miniswarm/doctor"                   // doctor.Report
	DoctorNetwork   Route = "GET /miniswarm/doctor/network"           // []problems.Finding
	DoctorCluster   Route = "GET /miniswarm/doctor/cluster"           // doctor.Cluster
	Problems        Route = "GET /miniswarm/problems"                 // []problems.Finding
	Versions        Route = "GET /miniswarm/versions"                 // the result of release.Mixed
	NodePage        Route = "GET /miniswarm/nodes/{id}/{page}"        // that node's page
)

// StaleHeader in a request allows a manager to respond from its own, perhaps outdated, copy of the cluster's state. In
// the response it says how old that copy is.
const StaleHeader = "Miniswarm-Stale"

// Method returns the HTTP method.
func (r Route) Method() string {
	method, _, _ := strings.Cut(string(r), " ")
	return method
}

// Path returns the path with the escaped values for its wildcards. It ends before the first wildcard without a value.
func (r Route) Path(values ...string) string {
	_, pattern, _ := strings.Cut(string(r), " ")
	parts := strings.Split(pattern, "/{")
	path := parts[0]
	for i, value := range values {
		_, rest, _ := strings.Cut(parts[i+1], "}")
		path += "/" + url.PathEscape(value) + rest
	}
	return path
}

// URL returns the [Route.Path] with a query, which may be empty.
func (r Route) URL(query url.Values, values ...string) string {
	return strings.TrimSuffix(r.Path(values...)+"?"+query.Encode(), "?")
}
