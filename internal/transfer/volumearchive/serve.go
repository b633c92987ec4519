package volumearchive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file has the leader's HTTP handlers for exporting and importing a volume as a tar archive. Each inspects the
// volume on its node and builds a plan, with sizes and warnings for the user. It then relays the archive between the
// CLI and the node over a link, an upgraded connection. An export pauses writing containers to get a consistent state.

const (
	// stateLimit limits reading and changing the cluster's state.
	stateLimit = 20 * time.Second
	reportPoll = 25 * time.Millisecond
	// longestPause is the greatest limit of a pause that can be asked for.
	longestPause = time.Hour
)

// Leader is the cluster as its leader has it.
type Leader interface {
	Read(ctx context.Context) (*cluster.Snapshot, error)
	Update(ctx context.Context, fn func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error)
	Dial(ctx context.Context, nodeID string) (net.Conn, error)
	IDs() cluster.IDs
}

func read(ctx context.Context, l Leader) (*cluster.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, stateLimit)
	defer cancel()
	return l.Read(ctx)
}

// job is an export or import on one node.
type job struct {
	verb, volume, node string
	plan               api.ArchivePlan
	// force is that of an import. paths has the host data among the volumes that were inspected.
	force bool
	paths []volumecopy.HostPath
}

// ask inspects one volume. For host data, Unsupported and Free are those that matter to the job.
func (j *job) ask(ctx context.Context, l Leader, snap *cluster.Snapshot, name string) (volumecopy.Info, error) {
	nodes := volumecopy.Client{Dial: l.Dial}
	p, isMounted := volumecopy.FindHostPath(snap, name)
	if !isMounted && j.verb != "export" {
		return nodes.Inspect(ctx, j.node, name)
	}
	p.Volume = name
	j.paths = append(j.paths, p)
	info, err := nodes.InspectPath(ctx, j.node, p, j.force)
	switch {
	case !info.Directory.Known:
	case j.verb != "import":
		info.Unsupported, info.Free = cmp.Or(info.Unsupported, info.Directory.CannotRead), info.Directory.EngineFree
	case info.Empty && !j.force: // for a volume with data, the advice is --force
		info.Unsupported = cmp.Or(info.Unsupported, info.Directory.CannotArrive)
	}
	return info, err
}

// inspect asks the node, and begins the plan.
func (j *job) inspect(ctx context.Context, l Leader, snap *cluster.Snapshot) (volumecopy.Info, error) {
	j.plan.Node = snap.NodeName(j.node)
	info, err := j.ask(ctx, l, snap, j.volume)
	if err != nil {
		return info, j.failed(err)
	}
	j.plan.Bytes, j.plan.Free = info.Data, info.Free
	if info.Remap != "" {
		j.warn("The engine of %s has --userns-remap, and archives have the owners that files have on the machine: "+
			"root in a container is %s.", j.plan.Node, strings.Replace(info.Remap, ".", ":", 1))
	}
	return info, nil
}

func (j *job) warn(format string, args ...any) {
	j.plan.Warnings = append(j.plan.Warnings, fmt.Sprintf(format, args...))
}

// failed names the job in an error.
func (j *job) failed(err error) error {
	if err == nil {
		return nil
	}
	status := http.StatusConflict
	if volumecopy.CodeOf(err) == "" {
		status = http.StatusServiceUnavailable
	}
	text := fmt.Sprintf("cannot %s volume %s on node %s: %s", j.verb, j.volume, j.plan.Node,
		strings.ReplaceAll(err.Error(), "node "+j.node, "the node"))
	return errorWithCause{&apierror.Error{Status: status, Message: text}, err}
}

// errorWithCause keeps the code of a node's refusal for the command.
type errorWithCause struct{ named, cause error }

func (e errorWithCause) Error() string   { return e.named.Error() }
func (e errorWithCause) Unwrap() []error { return []error{e.named, e.cause} }

func (j *job) refuse(format string, args ...any) error {
	return j.failed(volumecopy.Refuse(volumecopy.Failed, format, args...))
}

// run responds to a dry run with the plan, and to any other request with a link on which work is done.
func (j *job) run(
	w http.ResponseWriter, r *http.Request, work func(*volumecopy.Link) (volumecopy.Result, error),
) error {
	if httpapi.Flag(r, "dry-run") {
		w.Header().Set("Content-Type", "application/json")
		return json.NewEncoder(w).Encode(j.plan)
	}
	if !strings.EqualFold(r.Header.Get("Upgrade"), volumecopy.Protocol) {
		return apierror.BadRequest("the request lacks the header 'Upgrade: %s'; use 'miniswarm volume %s'",
			volumecopy.Protocol, j.verb)
	}
	link, err := volumecopy.Accept(w, r)
	if err != nil {
		return err
	}
	defer link.Close()
	if link.Send(j.plan) != nil {
		return nil
	}
	result, err := work(link)
	if link.Reply(volumecopy.Response{Result: result}, err) == nil {
		link.Finish()
	}
	return nil
}

// Export handles [api.ExportVolume].
func Export(l Leader, w http.ResponseWriter, r *http.Request) (err error) {
	query := r.URL.Query()
	e := volumecopy.Export{ID: l.IDs().Next(), Volume: r.PathValue("name"), With: query["with"]}
	if text := query.Get("max-pause"); text != "" {
		if e.MaxPause, err = time.ParseDuration(text); err != nil || e.MaxPause <= 0 || e.MaxPause > longestPause {
			return apierror.BadRequest("invalid max-pause %s: use a duration above 0 and up to 1h, such as 30s", text)
		}
	}
	snap, err := read(r.Context(), l)
	if err != nil {
		return err
	}
	from, err := chooseOrigin(snap, e.Volume, query.Get("node"), httpapi.Flag(r, "spare"))
	if err != nil {
		return err
	}
	e.Standby = from.standby
	j := &job{verb: "export", volume: e.Volume, node: from.node}
	info, err := j.inspect(r.Context(), l, snap)
	if err != nil {
		return err
	}
	j.plan.Outdated = from.standby || snap.Volume(e.Volume).OutdatedOn(j.node)
	if info, err = j.together(r.Context(), l, snap, info, e.With); err != nil {
		return err
	}
	e.Paths = j.paths
	if err := j.planExport(snap, info, from.standby, cmp.Or(e.MaxPause, volumecopy.DefaultMaxPause)); err != nil {
		return err
	}
	return j.run(w, r, func(link *volumecopy.Link) (volumecopy.Result, error) {
		if httpapi.Flag(r, "synchronized") {
			e.WaitAt = link.WaitAt
		}
		result, err := volumecopy.Client{Dial: l.Dial}.Export(link.Context(), j.node, e, link, link.Report)
		return result, j.failed(err)
	})
}

// together adds further volumes to what an export reads.
func (j *job) together(
	ctx context.Context, l Leader, snap *cluster.Snapshot, sum volumecopy.Info, names []string,
) (volumecopy.Info, error) {
	for _, name := range names {
		info, err := j.ask(ctx, l, snap, name)
		if err != nil {
			return sum, j.failed(err)
		}
		sum.Bytes, sum.Data, sum.Users = sum.Bytes+info.Bytes, sum.Data+info.Data, append(sum.Users, info.Users...)
		j.plan.Outdated = j.plan.Outdated || snap.Volume(name).OutdatedOn(j.node)
	}
	j.plan.Bytes = sum.Data
	return sum, nil
}

// Inspect handles [api.VolumeContents].
func Inspect(l Leader, w http.ResponseWriter, r *http.Request) error {
	snap, err := read(r.Context(), l)
	if err != nil {
		return err
	}
	j := &job{verb: "read", volume: r.PathValue("name"), node: r.PathValue("id")}
	if err := checkReachable(snap, j.node); err != nil {
		return err
	}
	info, err := j.inspect(r.Context(), l, snap)
	if err == nil {
		httpapi.WriteJSON(w, http.StatusOK, info)
	}
	return err
}

func (j *job) planExport(snap *cluster.Snapshot, info volumecopy.Info, standby bool, pause time.Duration) error {
	switch {
	case standby && info.Copy == nil:
		return j.refuse("the node has no complete standby copy; 'miniswarm volume ls' shows where copies are")
	case standby:
		j.plan.Bytes = info.Copy.Bytes
		j.warn("This is the standby copy on %s, with the data of %s.", j.plan.Node,
			info.Copy.Taken.UTC().Format(time.DateTime+" MST"))
		return nil
	case !info.Exists:
		return j.refuse("the node has no such volume; 'miniswarm volume ls' shows where volumes are")
	case info.Unsupported != "":
		return j.refuse("%s", info.Unsupported)
	}
	if v := snap.Volume(j.volume); v.OutdatedOn(j.node) {
		j.warn("The data on %s is outdated: the volume has moved to %s.", j.plan.Node,
			snap.NodeName(v.Follow(j.node)))
	}
	for _, u := range info.Running() {
		if u.Writes {
			j.plan.Pauses = append(j.plan.Pauses, u.Name)
		}
	}
	const bytesPerSecond = 200 << 20 // beyond this, the pause would be in vain
	switch {
	case !info.PausesForTransfer():
	case float64(info.Data) > pause.Seconds()*bytesPerSecond:
		return j.refuse("it is in use, the node has no space for a copy of %s (%s free), and a pause of %s is too "+
			"short to send it; free some space there, raise --max-pause, or scale its services to 0",
			humanize.Bytes(info.Bytes), humanize.Bytes(info.Free), pause)
	default:
		j.warn("%s has no space for a copy, so the volume's containers pause for the whole export, at most for %s.",
			j.plan.Node, pause)
	}
	return nil
}

// Import handles [api.ImportVolume].
func Import(l Leader, w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	i := volumecopy.Import{ID: l.IDs().Next(), Volume: r.PathValue("name"), Replace: httpapi.Flag(r, "force"),
		KeepOutsideLinks: httpapi.Flag(r, "keep-outside-links")}
	if query.Get("node") == "" {
		return apierror.BadRequest("specify the node to import the volume to")
	}
	snap, err := read(r.Context(), l)
	if err != nil {
		return err
	}
	n, err := objects.FindLiveNode(snap, query.Get("node"))
	if err != nil {
		return err
	}
	if err := checkImport(snap, i.Volume, n.ID); err != nil {
		return err
	}
	j := &job{verb: "import", volume: i.Volume, node: n.ID, force: i.Replace}
	info, err := j.inspect(r.Context(), l, snap)
	if err != nil {
		return err
	}
	archive, _ := strconv.ParseInt(query.Get("size"), 10, 64) // 0 if it is not known
	if err := j.planImport(snap, info, archive, i.Replace); err != nil {
		return err
	}
	i.Host, _ = volumecopy.FindHostPath(snap, i.Volume)
	if kept := info.Directory.KeptAs; kept != "" && i.Replace {
		j.warn("What volume %s has now is kept as %s.", i.Volume, kept)
	}
	return j.run(w, r, func(link *volumecopy.Link) (volumecopy.Result, error) {
		work, cancel := context.WithCancel(context.WithoutCancel(link.Context()))
		defer cancel()
		detach, staged := context.AfterFunc(link.Context(), cancel), false
		i.Staged = func() error {
			snap, err := read(link.Context(), l)
			if err == nil {
				err = checkImport(snap, i.Volume, n.ID)
			}
			// Once the node activates, the end of the command must not keep the cluster from noting it.
			if staged = err == nil; staged {
				detach()
			}
			return err
		}
		result, err := volumecopy.Client{Dial: l.Dial}.Import(work, n.ID, i, link.Data())
		switch {
		case err == nil:
			return result, j.record(work, l, query.Get("from"))
		case staged && volumecopy.CodeOf(err) == "":
			return result, fmt.Errorf("node %s did not confirm the import: %w; the volume has either its old data or "+
				"the archive's, so run the command again", j.plan.Node, err)
		}
		return result, j.failed(fmt.Errorf("%w; nothing was changed", err))
	})
}

func (j *job) planImport(snap *cluster.Snapshot, info volumecopy.Info, archive int64, force bool) error {
	switch running := info.Running(); {
	case info.Unsupported != "":
		return j.refuse("%s", info.Unsupported)
	case len(running) > 0 && running[0].Task != "":
		return j.refuse("container %s uses it; scale its service to 0 first, or drain the node if the service is global",
			running[0].Name)
	case len(running) > 0:
		return j.refuse("container %s uses it; stop it on the node with 'docker stop'", running[0].Name)
	case !info.Empty && !force:
		return j.refuse("it has data there (%s); add --force to replace that data, or use another name",
			humanize.Bytes(info.Bytes))
	case archive > info.Free:
		return j.refuse("the archive has %s, but the node has only %s free; free some space there",
			humanize.Bytes(archive), humanize.Bytes(info.Free))
	}
	j.plan.Replaces = !info.Empty
	if text := elsewhere(snap, j.volume, j.node); text != "" {
		j.warn("%s", text)
	}
	return nil
}

// record returns when the cluster knows of the imported volume, so that the next command places replicas there.
func (j *job) record(ctx context.Context, l Leader, from string) error {
	ctx, cancel := context.WithTimeout(ctx, stateLimit)
	defer cancel()
	unchanged := errors.New("unchanged")
	_, err := l.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		if txn := afterImport(snap, j.volume, j.node, from, time.Now()); txn != nil {
			return txn, nil
		}
		return nil, unchanged
	})
	if errors.Is(err, unchanged) {
		err = nil
	}
	for err == nil {
		var snap *cluster.Snapshot
		if snap, err = l.Read(ctx); err != nil {
			break
		}
		if n := snap.Node(j.node); n != nil {
			if _, has := n.Volume(j.volume); has {
				return nil
			}
		}
		if !retry.Sleep(ctx, reportPoll) {
			err = errors.New("the node has not reported it")
		}
	}
	return fmt.Errorf("volume %s was imported on node %s, but the cluster may not know that: %v; if 'miniswarm volume "+
		"ls' does not show it as current, run the command again with --force", j.volume, j.plan.Node, err)
}
