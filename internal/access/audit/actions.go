package audit

import (
	"cmp"
	"encoding/json"
	"net/http"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// This file says which API requests enter the audit log, and how each is described there.

// action says how the log describes a route's requests.
type action struct {
	// words name the command. Without them the log has the method and the path.
	words string
	// of is the kind of the object in the path, so that the log has its name and not its id.
	of cluster.Kind
	is traits
}

type traits int

const (
	// quiet requests are logged only if they are refused: they change nothing, or are a step of what is logged.
	quiet traits = 1 << iota
	// lasting requests go on after their response has begun.
	lasting
	// namedInBody requests have the object's name in their body.
	namedInBody
	// mayBeDry requests are quiet if their body has DryRun.
	mayBeDry
	// ofGrants requests switch the log on or off, and belong in it.
	ofGrants
	// opens marks the request that opens a key's restricted connection. Any failure of it is logged as a refusal.
	opens
	// unlogged requests are those whose refusal commands such as 'service scale' and 'node ls' pass over.
	unlogged
)

const (
	updateService api.Route = "POST /services/{id}/update"
	otherRoutes   api.Route = "/"
)

// actions has the routes that are not logged by the default rule: reading is quiet, and all else is logged by its path.
var actions = map[api.Route]action{
	"POST /swarm/update":      {words: "cluster update"},
	"GET /swarm/unlockkey":    {words: "unlock-key"},
	"POST /nodes/{id}/update": {words: "node update", of: cluster.KindNode},
	"DELETE /nodes/{id}":      {words: "node rm", of: cluster.KindNode},

	"POST /services/create":     {words: "service create", is: namedInBody},
	updateService:               {words: "service update", of: cluster.KindService},
	"DELETE /services/{id}":     {words: "service rm", of: cluster.KindService},
	"POST /networks/create":     {words: "network create", is: namedInBody},
	"DELETE /networks/{id}":     {words: "network rm", of: cluster.KindNetwork},
	"POST /secrets/create":      {words: "secret create", is: namedInBody},
	"POST /secrets/{id}/update": {words: "secret update", of: cluster.KindSecret},
	"DELETE /secrets/{id}":      {words: "secret rm", of: cluster.KindSecret},
	"POST /configs/create":      {words: "config create", is: namedInBody},
	"POST /configs/{id}/update": {words: "config update", of: cluster.KindConfig},
	"DELETE /configs/{id}":      {words: "config rm", of: cluster.KindConfig},
	api.SecretContent:           {words: "secret update", of: cluster.KindSecret, is: mayBeDry},
	api.ConfigContent:           {words: "config update", of: cluster.KindConfig, is: mayBeDry},

	api.BeginRelease:  {words: "stack deploy", is: lasting},
	api.RollBackStack: {words: "stack rollback", is: lasting | mayBeDry},
	api.TakeOver:      {words: "stack deploy --take-over"},
	api.RunTask:       {words: "service run", of: cluster.KindService, is: lasting},
	api.StopTask:      {words: "stop", of: cluster.KindTask},
	api.TaskEngine:    {of: cluster.KindTask, is: quiet},
	api.CommitImage:   {words: "image push", is: namedInBody},
	api.RemoveImage:   {words: "image rm"},
	api.Rebalance:     {words: "rebalance", is: lasting},
	api.Notify:        {words: "cluster update --notify"},

	api.Backup:          {words: "backup", is: lasting},
	api.Record:          {words: "record", is: lasting},
	api.ExportVolume:    {words: "volume export", is: lasting},
	api.ImportVolume:    {words: "volume import", is: lasting},
	api.RemoveVolume:    {words: "volume rm", is: mayBeDry},
	api.MoveVolume:      {words: "volume move", is: lasting | mayBeDry},
	api.CopyVolume:      {words: "volume copy", is: lasting | mayBeDry},
	api.MoveNodeVolumes: {words: "move the volumes of", of: cluster.KindNode, is: lasting | mayBeDry},

	api.Stats:      {is: unlogged},
	api.Resources:  {is: unlogged},
	api.Versions:   {is: unlogged},
	api.Volumes:    {is: unlogged},
	api.LastBackup: {is: unlogged},

	api.StackAccess: {words: "change stack", is: quiet},
	api.CreateGrant: {words: "access create", is: ofGrants | namedInBody},
	api.RemoveGrant: {words: "access rm", is: ofGrants},
	api.ServeGrant:  {words: "access serve", is: quiet | opens},

	"POST /containers/{id}/exec":   {words: "exec in container", is: lasting},
	"GET /containers/{id}/archive": {words: "copy from container", is: lasting},
	"GET /containers/{id}/export":  {words: "export container", is: lasting},
}

// quietWrites are the routes that are quiet although their method is not GET.
var quietWrites = []api.Route{
	api.Check, api.Plan, api.PlanNodes, api.NodeWarnings, api.BindSources, api.ImageVolumes, api.DomainLogs,
	api.MissingBlobs, api.UploadBlob, api.ReportRelease, api.StartTask, api.BackupTurn, api.EndBackupTurn,
	api.RecoverTrial, api.NotifyTest, api.DrainImages, api.FindCompose, api.ReturnVolumes,
	api.RestoreCompose, api.UndoRestoreCompose,
	"POST /containers/{id}/attach", "POST /containers/{id}/wait", "POST /containers/{id}/resize",
	"POST /exec/{id}/start", "POST /exec/{id}/resize", "POST /auth", "POST /session", "POST /grpc",
}

// inTask has the words for what [api.TaskEngine] does, by the method and the end of the path.
var inTask = map[string]string{
	"POST exec": "exec in", "POST attach": "attach to", "GET archive": "copy from", "PUT archive": "copy to",
}

// refine returns the action of a request whose route does several things.
func (a action) refine(route api.Route, r *http.Request) action {
	switch {
	case route == otherRoutes && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		a.is = quiet
	case route == api.TaskEngine:
		rest := r.PathValue("rest")
		if a.words = inTask[r.Method+" "+path.Base(rest)]; strings.HasPrefix(rest, "ports/") {
			a.words = "forward port " + word(path.Base(rest)) + " of"
		}
		if a.words != "" {
			a.is = lasting
		}
	case route == api.Rebalance:
		if dry, _ := httpapi.Bool(r, "dry-run"); dry {
			a.is = quiet
		}
	case route == updateService && r.URL.Query().Get("rollback") == "previous":
		a.words = "service rollback"
	}
	return a
}

// fromBody has all that the log reads of a request's body.
type fromBody struct {
	Name   string
	Names  []string
	Grant  struct{ Name string }
	DryRun bool
}

func decodeBody(body []byte) (b fromBody) {
	if json.Unmarshal(body, &b) != nil {
		return fromBody{}
	}
	return b
}

// subject returns the name in the field that the route's endpoint reads. A client could fill the others at will.
func (b fromBody) subject(route api.Route) string {
	switch route {
	case api.CommitImage:
		return strings.Join(b.Names, ",")
	case api.CreateGrant:
		return b.Grant.Name
	}
	return b.Name
}

// subject returns the name of what the request is about, if its URL has one.
func (a action) subject(snap *cluster.Snapshot, route api.Route, r *http.Request) string {
	ref := cmp.Or(r.PathValue("name"), r.PathValue("id"))
	switch {
	case route == api.RemoveImage:
		return r.URL.Query().Get("image")
	case a.of == 0:
		return ref
	}
	found := snap.Matches(a.of, ref)
	if len(found) != 1 {
		return ref
	}
	switch o := found[0].(type) {
	case *cluster.Task:
		return o.FullName()
	case *cluster.Node:
		return cmp.Or(o.Description.Hostname, ref)
	}
	return cmp.Or(found[0].ObjectName(), ref)
}

var plainWord = regexp.MustCompile(`^[\w./:@\[\],-]*$`)

// word returns a user's text so that it is short, and cannot pass for more than one word of a line.
func word(text string) string {
	const longest = 150
	if len(text) > longest {
		text = strings.ToValidUTF8(text[:longest], "") + "..."
	}
	if plainWord.MatchString(text) {
		return text
	}
	return strconv.Quote(text)
}
