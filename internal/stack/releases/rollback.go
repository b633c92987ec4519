package releases

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file implements 'stack rollback': it chooses an earlier release, and plans the changes that restore its service
// specs. Services that run to completion (Once), such as migrations, are not run again. A rollback in the order of
// depends_on takes several steps (rollbackorder.go). Notes are messages for the user.

// RollBack gives the stack the services of an earlier release, as a new release. It overtakes a deployment that is
// under way. After an error the stack's edits must not be committed.
func (s *Stack) RollBack(req api.RollbackRequest, ids cluster.IDs) (api.RollbackResponse, error) {
	if req.Continue != "" {
		return s.continueRollback(req, ids)
	}
	if last := s.newest(); last != nil && last.ID == req.Undo && last.State == cluster.ReleaseDeploying {
		// The report of the failure was lost, perhaps with a leader.
		if _, err := s.Report(last.ID, api.ReleaseReport{State: cluster.ReleaseFailed}); err != nil {
			return api.RollbackResponse{}, err
		}
	}
	if err := s.checkRollback(req); err != nil {
		return api.RollbackResponse{}, err
	}
	if last := s.newest(); last.State == cluster.ReleaseDeploying {
		s.overtaken = last.ID
	}
	s.closeNewest()
	to, err := s.target(req)
	if err != nil {
		return api.RollbackResponse{}, err
	}
	b, err := s.planRollback(to, ids, nil, false)
	if err != nil || !b.isRelease() {
		return b.response, err
	}
	if req.InOrder {
		b.holdBack()
	}
	s.recordFound(ids) // so that the rollback can be taken back, too
	r := s.next(ids)
	r.Restores, r.State, r.Written = to.Number, cluster.ReleaseRollingOut, true
	r.Once, r.DependsOn = b.migrations, to.DependsOn
	r.Expected = s.expectedOfRollback(to, r.Expected)
	r.OnFailure = req.Undo != ""
	if req.InOrder { // a command waits, and reports
		r.State = cluster.ReleaseDeploying
	}
	if len(b.response.Waiting) > 0 {
		r.Written = false
		if indexOf(s.history, to.ID) < 0 { // it was the oldest, and the later steps need it
			s.history = slices.Insert(s.history, 0, to)
		}
	}
	restored := Of(b.after, s.name, s.now)
	restored.history = s.history
	restored.capture(r)
	s.push(r)
	b.response.Release = new(viewOf(r))
	return b.response, nil
}

func (s *Stack) checkRollback(req api.RollbackRequest) error {
	last := s.newest()
	switch {
	case !s.Exists():
		return NotFound(s.name)
	case last == nil:
		return apierror.Conflict("stack %s has no history yet: "+
			"it begins with the next 'miniswarm stack deploy'", s.name)
	case req.Undo != "" && indexOf(s.history, req.Undo) < 0 && last.State == cluster.ReleaseFailed:
		// The deployment has repeated the one that failed before, and shares its release.
	case req.Undo != "" && req.Undo != last.ID:
		return apierror.Conflict("another deployment has changed stack %s in the meantime", s.name)
	}
	return nil
}

// NotFound returns the refusal for a stack that does not exist.
func NotFound(stack string) error {
	return apierror.New(http.StatusNotFound, "stack %s not found; 'miniswarm stack ls' lists the stacks", stack)
}

// target returns the release that a request asks for.
func (s *Stack) target(req api.RollbackRequest) (*cluster.Release, error) {
	if req.To != 0 {
		if r := s.numbered(req.To); r != nil {
			return r, nil
		}
		return nil, apierror.New(http.StatusNotFound, "the history of stack %s has no release %d; "+
			"'miniswarm stack history %[1]s' lists those that are kept", s.name, req.To)
	}
	last := s.newest()
	if s.overtaken != "" && s.overtaken != last.ID && last == lastSuccess(s.history) {
		return last, nil // the history has just forgotten the newest release, which had changed nothing yet
	}
	before := last.Number
	if last.Restores != 0 && last.State == cluster.ReleaseSucceeded {
		before = last.Restores // further back, not to the release that was just taken back
	} else if r := s.numbered(last.Restores); r != nil && last.State != cluster.ReleaseFailed {
		return r, nil // the command is repeated before its rollback has ended
	}
	earlier := slices.DeleteFunc(slices.Clone(s.history), func(r *cluster.Release) bool {
		return r.Number >= before || last.State == cluster.ReleaseSucceeded && sameServices(r.Services, last.Services)
	})
	if err := s.checkUnambiguous(earlier); err != nil {
		return nil, err
	}
	if r := lastSuccess(earlier); r != nil {
		return r, nil
	}
	if len(s.history) == 1 && !s.hasDrifted(last) {
		return nil, apierror.Conflict("stack %s has no earlier release", s.name)
	}
	return nil, apierror.Conflict("stack %s has no release before %d that succeeded; "+
		"choose one from 'miniswarm stack history %[1]s', and specify its number", s.name, before)
}

func (s *Stack) numbered(n int) *cluster.Release {
	if i := slices.IndexFunc(s.history, func(r *cluster.Release) bool { return r.Number == n }); i >= 0 {
		return s.history[i]
	}
	return nil
}

// rollback plans the changes that bring back one release.
type rollback struct {
	*Stack
	to       *cluster.Release
	ids      cluster.IDs
	response api.RollbackResponse
	// migrations names the services that must not run again.
	migrations []string
	// skips reports whether a service belongs to another step of the rollback. It is nil if there is only one step.
	skips func(name string) bool
	// early is set in all steps but the last. Added services stay that long, because newer ones may need them.
	early bool
	// oldNames has the present names of the services that get another name back, by that name.
	oldNames map[string]string
	// retried has the services that are only written because they do not work.
	retried []string
	// keepsRestrictions is set if a service does not get the earlier access restrictions of its domains.
	keepsRestrictions bool
	// after is the cluster after the changes, without tasks.
	after *cluster.Snapshot
	// networks has the present ids of the release's networks, by the ids that they had then.
	networks map[string]string
	// written has the services that are created or updated.
	written []*cluster.Service
	// resets are the updates that only clear the status of a service that went back by itself.
	resets []cluster.Change
}

// planRollback sets the stack's changes to those that bring back a release.
func (s *Stack) planRollback(
	to *cluster.Release, ids cluster.IDs, skips func(string) bool, early bool,
) (b *rollback, err error) {
	b = &rollback{Stack: s, to: to, ids: ids, skips: skips, early: early, response: api.RollbackResponse{To: viewOf(to)}}
	b.migrations = s.migrationsOf(to)
	if b.after, err = b.plan(); err != nil {
		err = apierror.Conflict(
			"cannot restore release %d of stack %s: %s", to.Number, s.name, apierror.WithoutRPCCode(err.Error()))
	}
	return b, err
}

// plan sets the stack's changes, and returns the cluster as it is after them, without tasks.
func (b *rollback) plan() (*cluster.Snapshot, error) {
	if len(b.to.Services) == 0 {
		return nil, fmt.Errorf("it has no services; 'miniswarm stack rm %s' removes the stack", b.name)
	}
	wanted := slices.DeleteFunc(slices.Clone(b.to.Services), b.leavesOut)
	b.findRenames()
	if b.skips != nil {
		wanted = slices.DeleteFunc(wanted, func(spec swarm.ServiceSpec) bool { return b.skips(spec.Name) })
	}
	var err error
	if b.changes, err = contentversions.Restore(b.snap, b.name, wanted); err != nil {
		return nil, err
	}
	b.noteSharedContent(wanted)
	for _, svc := range b.services {
		spec := specNamed(wanted, svc.Spec.Name)
		isRenamed := slices.Contains(slices.Collect(maps.Values(b.oldNames)), svc.Spec.Name)
		isAdded := specNamed(b.to.Services, svc.Spec.Name) == nil && !isRenamed
		if isAdded && !b.early || spec != nil && specs.ModeName(spec.Mode) != specs.ModeName(svc.Spec.Mode) {
			b.remove(svc)
		}
	}
	b.networks = make(map[string]string)
	for _, spec := range wanted {
		if err := b.write(spec); err != nil {
			return nil, fmt.Errorf("service %s: %w", spec.Name, err)
		}
	}
	if b.skips != nil || b.isRelease() {
		b.changes = append(b.changes, b.resets...)
	}
	return b.validate()
}

func (b *rollback) findRenames() {
	var deployed []swarm.ServiceSpec
	for _, svc := range b.services {
		deployed = append(deployed, svc.Spec)
	}
	b.oldNames = specs.Renames(deployed, b.to.Services)
	maps.DeleteFunc(b.oldNames, func(name, _ string) bool { return slices.Contains(b.migrations, name) }) // see leavesOut
}

// isRelease reports whether the history gets the rollback. One that can change nothing, because the services that
// differ must not run again or keep their access restrictions, is recorded once. One that overtakes a deployment must
// be recorded to stop it, and one that follows a release without an outcome, so that these services get one.
func (b *rollback) isRelease() bool {
	last := b.newest()
	takesOver := last.ID == b.overtaken || !hasOutcome(last)
	isPartial := len(b.response.Unrestored) > 0 || b.keepsRestrictions
	isRecorded := last.ID == b.to.ID || last.Restores == b.to.Number
	return len(b.changes) > 0 || takesOver || isPartial && !isRecorded
}

func (b *rollback) notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(b.response.Notes, note) {
		b.response.Notes = append(b.response.Notes, note)
	}
}

// leavesOut reports whether a service would run again if it were written, and notes that it is not.
func (b *rollback) leavesOut(spec swarm.ServiceSpec) bool {
	if !slices.Contains(b.migrations, spec.Name) {
		return false
	}
	svc := b.snap.ServiceNamed(spec.Name)
	if svc == nil {
		b.notef("%s is not created again, because it would run again.", spec.Name)
		return true
	}
	keeps := ""
	if svc.UpdateStatus != nil && svc.UpdateStatus.State == swarm.UpdateStatePaused {
		keeps = " It keeps its failed definition until you deploy another."
	} else if !sameSpec(svc.Spec, spec) {
		keeps = " It keeps its current definition."
	}
	if keeps != "" {
		b.response.Unrestored = append(b.response.Unrestored, spec.Name)
	}
	state := "is not run again"
	if b.isActive(svc) {
		state = "is still running or being retried"
	}
	b.notef("%s %s, and its changes to the data are not undone.%s", spec.Name, state, keeps)
	b.notePossibleWorker(spec.Name)
	return true
}

// noteSharedContent names the secrets and configs that do not go back.
func (b *rollback) noteSharedContent(wanted []swarm.ServiceSpec) {
	for i := range wanted {
		then := slices.Collect(contentversions.References(&specNamed(b.to.Services, wanted[i].Name).TaskTemplate))
		for ref := range contentversions.References(&wanted[i].TaskTemplate) {
			if !slices.Contains(then, ref) {
				b.notef("The %s %s keeps its current content, because it is not part of the stack.", ref.Kind, ref.Name)
			}
		}
	}
}

func (b *rollback) remove(svc *cluster.Service) {
	b.changes = append(b.changes, cluster.RemoveSeen(svc))
	b.response.Removed = append(b.response.Removed, svc.Spec.Name)
	if last := b.newest(); slices.Contains(last.Once, svc.Spec.Name) {
		if b.isActive(svc) {
			b.notef("%s is stopped before it has finished.", svc.Spec.Name)
		}
		b.notef("Data changes made by %s are not undone.", svc.Spec.Name)
	} else if volumeplace.First(svc.Spec.TaskTemplate.ContainerSpec) != "" {
		b.notef("The named volumes of %s are kept; 'miniswarm volume ls' lists them.", svc.Spec.Name)
	}
	var tasks []swarm.Task
	for t := range b.snap.TasksOfService(svc.ID) {
		tasks = append(tasks, t.Task)
	}
	if warning := replicadata.RemovalWarning(svc.Spec.Name, tasks); warning != "" {
		b.notef("%s", warning)
	}
}

// write plans the creation or update of a service, as the API would make it.
func (b *rollback) write(spec swarm.ServiceSpec) error {
	spec.TaskTemplate.Networks = slices.Clone(spec.TaskTemplate.Networks)
	for i := range spec.TaskTemplate.Networks {
		a := &spec.TaskTemplate.Networks[i]
		id, err := b.network(a.Target)
		if err != nil {
			return err
		}
		a.Target = id
	}
	if err := b.keepRestrictions(&spec); err != nil {
		return err
	}
	b.keepHostData(&spec)
	old := b.snap.ServiceNamed(spec.Name)
	if name, isRenamed := b.oldNames[spec.Name]; isRenamed && old == nil {
		old = b.snap.ServiceNamed(name)
		b.notef("%s gets its name %s back.", name, spec.Name)
	}
	switch {
	case old == nil || slices.Contains(b.response.Removed, spec.Name):
		svc := &cluster.Service{RegistryAuth: b.newestLogin(&spec)}
		svc.ID, svc.Spec = b.ids.Next(), spec
		svc.WaitsForData = replicadata.WaitsByDefault(b.snap, svc)
		if spec.EndpointSpec != nil {
			svc.Endpoint.Spec = *spec.EndpointSpec
		}
		jobs.StartRun(svc) // only a job with a schedule gets here, and it waits for its time
		b.record(svc, nil, cluster.CreateOf(svc))
		return nil
	case old.Spec.Labels[cluster.LabelStack] != b.name:
		return errors.New("a service of this name exists, and is not part of the stack")
	}
	return b.update(old, spec)
}

func (b *rollback) update(old *cluster.Service, spec swarm.ServiceSpec) error {
	state := cmp.Or(old.UpdateStatus, &swarm.UpdateStatus{}).State
	paused := outcome.IsPaused(old.UpdateStatus)
	spec.Labels = volumeplace.GroupAfterRollback(spec.Labels, old.Spec.Labels)
	if err := b.keepUploads(old, &spec); err != nil {
		return err
	}
	if old.HasCanary() {
		spec.Mode = old.Spec.Mode // as in the rollback of one service
	}
	isRight := sameSpec(old.Spec, spec) && !old.HasCanary()
	if isRight {
		spec = old.Spec
	} else {
		b.response.Notes = append(b.response.Notes, replicadata.RollbackWarnings(b.snap, old, spec)...)
	}
	spec.TaskTemplate.ForceUpdate = old.Spec.TaskTemplate.ForceUpdate // another value would replace the tasks
	next := *old
	if err := specs.Update(&next, spec, old.Version.Index, specs.Credentials{}); err != nil {
		return err
	}
	if old.RegistryAuth == "" || !imageref.SameRegistry(&old.Spec, &spec) { // otherwise its own login is the newest
		next.RegistryAuth = b.newestLogin(&spec)
	}
	// Two services that exchange their ports would each wait for the other to give up its own.
	next.Endpoint.Ports = slices.DeleteFunc(slices.Clone(old.Endpoint.Ports), func(p swarm.PortConfig) bool {
		return b.goesToAnother(p, spec.Name)
	})
	specs.Redeploy(b.snap, &next, old, b.now)
	if old.HasCanary() {
		specs.ForgetCanary(&next)
	}
	jobs.AfterUpdate(&next, old)
	if !isRight || !jobs.Is(spec.Mode) && (paused || orchestrator.NeedsRetry(b.snap, old, paused)) {
		if b.record(&next, old, cluster.UpdateOf(&next)); isRight {
			b.retried = append(b.retried, spec.Name)
		}
		return nil
	}
	if state == swarm.UpdateStateRollbackStarted || state == swarm.UpdateStateRollbackCompleted {
		b.resets = append(b.resets, cluster.UpdateOf(&next)) // or the status would look like a failure of the rollback
	}
	b.response.Kept = append(b.response.Kept, api.StackService{ID: old.ID, Name: spec.Name})
	return nil
}

// newestLogin returns the stack's newest credentials for the registry of an earlier spec, whose own may have expired.
// A service that had none gets none from other services.
func (b *rollback) newestLogin(spec *swarm.ServiceSpec) string {
	login := b.to.Logins[spec.Name]
	consider := func(newer *swarm.ServiceSpec, auth string) {
		if auth != "" && imageref.SameRegistry(newer, spec) && (login != "" || newer.Name == spec.Name) {
			login = auth
		}
	}
	for _, r := range b.history[indexOf(b.history, b.to.ID)+1:] {
		for i := range r.Services {
			consider(&r.Services[i], r.Logins[r.Services[i].Name])
		}
	}
	for _, svc := range b.services {
		consider(&svc.Spec, svc.RegistryAuth)
	}
	return login
}

// goesToAnother reports whether the release gives a service's port of the routing mesh to another service.
func (b *rollback) goesToAnother(p swarm.PortConfig, holder string) bool {
	overlaps := func(q swarm.PortConfig) bool { return cluster.PortsOverlap(p, q) }
	return p.PublishMode != swarm.PortConfigPublishModeHost &&
		slices.ContainsFunc(b.to.Services, func(spec swarm.ServiceSpec) bool {
			return spec.Name != holder && spec.EndpointSpec != nil &&
				slices.ContainsFunc(spec.EndpointSpec.Ports, overlaps)
		})
}

// record adds the change of a service. old is nil for a new one.
func (b *rollback) record(svc, old *cluster.Service, change cluster.Change) {
	b.changes, b.written = append(b.changes, change), append(b.written, svc)
	b.response.Changed = append(b.response.Changed, api.StackService{ID: svc.ID, Name: svc.Spec.Name})
	b.noteUnfinishedStep(svc)
	warnings := append(volumeplace.Warnings(b.snap, old, svc), specs.DomainWarnings(b.snap, svc.Spec, old)...)
	if old != nil {
		warnings = append(warnings, specs.HostModeWarnings(old, svc.Spec)...)
	}
	for _, id := range cluster.StoredImages(&svc.Spec.TaskTemplate) {
		if img := b.snap.Image(id); img == nil || len(img.Holders) == 0 { // as after a recovery from a backup
			warnings = append(warnings, "no manager has the image or the files of this release, so it starts only on "+
				"nodes that still have them; if it does not, deploy that version from its directory")
		}
	}
	for _, warning := range warnings {
		b.notef("%s: %s", svc.Spec.Name, strings.TrimPrefix(warning, svc.Spec.Name+": "))
	}
}

// network returns the present id of one of the release's networks, and creates it again if it was the stack's.
func (b *rollback) network(id string) (string, error) {
	spec, known := b.to.Networks[id]
	switch n := b.snap.NetworkNamed(spec.Name); {
	case b.snap.Network(id) != nil:
		return id, nil
	case b.networks[id] != "":
		return b.networks[id], nil
	case known && n != nil:
		return n.ID, nil
	case spec.Labels[cluster.LabelStack] != b.name:
		return "", fmt.Errorf("its network %s has been removed, and is not part of the stack: create it again",
			cmp.Or(spec.Name, id))
	}
	if err := specs.ValidateNetwork(b.snap, spec); err != nil {
		return "", fmt.Errorf("network %s: %w", spec.Name, err)
	}
	n := &cluster.Network{}
	n.ID, n.Spec = b.ids.Next(), spec
	b.changes, b.networks[id] = append(b.changes, cluster.CreateOf(n)), n.ID
	return n.ID, nil
}

// validate checks the services against the cluster as it is after all changes, so that two may exchange their ports.
func (b *rollback) validate() (*cluster.Snapshot, error) {
	state := cluster.NewState()
	for _, k := range cluster.Kinds() {
		if k != cluster.KindTask {
			for o := range b.snap.Objects(k) {
				state.Restore(o)
			}
		}
	}
	if _, err := state.Apply(&cluster.Txn{Time: b.now, Changes: b.changes}, b.snap.Index()+1); err != nil {
		return nil, err
	}
	after := state.Snapshot()
	for _, svc := range b.written {
		current := b.snap.Service(svc.ID)
		if current == nil { // so that it does not conflict with itself
			current = &cluster.Service{Service: swarm.Service{ID: svc.ID}}
			current.Spec.TaskTemplate = svc.Spec.TaskTemplate
		}
		if err := specs.Validate(after, svc.Spec, current); err != nil {
			return nil, fmt.Errorf("service %s: %w", svc.Spec.Name, err)
		}
	}
	return after, nil
}

// Changes returns what a rollback changes besides the history.
func (s *Stack) Changes() []cluster.Change { return s.changes }
