package takeover

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
)

// Facts are the input of [Decide].
type Facts struct {
	// Requested is --take-over.
	Requested, Force, DryRun bool
	// IsComplete is set once the services have their final mounts, and their images have been looked up.
	IsComplete bool
	Stack, Dir string
	Input      Input
	// Services are by their keys in the Compose file, and Waves has those in the order of depends_on.
	Services map[string]Service
	Waves    [][]string
	// Networks are those that the stack creates.
	Networks []string
	// Subnets are those that the Networks configure. ExternalNetworks are used, but not created.
	Subnets, ExternalNetworks []string
	api.ComposeResponse
	// Nodes is the response to [Facts.Question]. See [Facts.NeedsNodes].
	Nodes []api.NodeSources
}

// Service is a service of the stack, as it is about to be deployed.
type Service struct {
	swarm.ServiceSpec
	Image          Image
	IsDeployed     bool
	DeployedMounts []mount.Mount
}

// Plan is the result of [Decide].
type Plan struct {
	Refusals []error
	Warnings []string
	// Project is nil unless it is to be taken over. The pulls of its Steps still lack their images.
	Project *api.ComposeProject
	Steps   api.TakeOverRequest
	// Images has those that keep Compose's version, by the names of their services.
	Images map[string]string
	// UndoesRestore is set if the Steps only undo the restore of a project. Removed has the networks that they remove.
	UndoesRestore bool
	Removed       []api.ComposeNetwork
}

// decider is one call of [Decide].
type decider struct {
	Facts
	Plan
	// systemWrites names the containers that have written only to /etc outside their mounts.
	systemWrites []string
}

// Decide says whether the stack may be deployed, and what must be done to the project first.
func Decide(f Facts) Plan {
	d := &decider{Facts: f, Plan: Plan{Images: make(map[string]string)}}
	f.Projects = d.planUndoRestore()
	d.Projects = f.Projects
	same := slices.DeleteFunc(slices.Clone(f.Projects), func(p api.ComposeProject) bool { return !f.isSameProject(p) })
	inTheWay := slices.DeleteFunc(slices.Clone(same), func(p api.ComposeProject) bool { return len(f.conflicts(p)) == 0 })
	if len(inTheWay) > 0 {
		same = inTheWay
	}
	isSilent := func(n api.NodeSources) bool { return n.Silent || slices.Contains(f.Unreachable, n.Name) }
	silent := slices.IndexFunc(f.Nodes, isSilent)
	similar := slices.IndexFunc(f.Projects, f.sharesService)
	switch {
	case !f.Requested:
		for _, p := range inTheWay {
			d.refuseWithoutFlag(p)
		}
	case len(same) > 1:
		d.refuse("both %s and %s match the stack; remove one with 'docker compose down'", Title(same[0]), Title(same[1]))
	case len(same) == 1:
		d.takeOver(same[0])
	case f.isDeployed():
	case similar >= 0:
		d.refuse("stack %s would start without the data of %s; give the stack that project's name",
			f.Stack, Title(f.Projects[similar]))
	case silent >= 0:
		d.refuse("the project was not found, but %s is unreachable; deploy when it is back", f.Nodes[silent].Name)
	default:
		d.warn("nothing is taken over, because no node has containers of Docker Compose project %s", f.Stack)
	}
	d.checkOtherNodes()
	d.checkOtherWriters()
	return d.Plan
}

// checkOtherNodes handles the nodes that have a new stack's data, but have not said whether Compose uses it. One that
// is down or old may stay so for long, and must not block a stack that is deployed again after "stack rm".
func (d *decider) checkOtherNodes() {
	const unknown = "%s has data of stack %s, but cannot report whether Docker Compose uses it"
	data := d.newData()
	for _, n := range d.Nodes {
		switch {
		case !hasAny(n, data):
		case slices.Contains(d.Unreachable, n.Name):
			err := fmt.Errorf(unknown, n.Name, d.Stack)
			d.Refusals = append(d.Refusals, advice.Add(err, "Run 'miniswarm doctor', then deploy again."))
		case slices.Contains(d.Skipped, n.Name):
			d.warn(unknown+", because it is down or too old. If Compose does, run 'miniswarm stack rm %[2]s' now",
				n.Name, d.Stack)
		}
	}
}

func (d *decider) refuseWithoutFlag(p api.ComposeProject) {
	state := "is stopped, but still has"
	if isRunning(p) {
		state = "is running, and uses"
	}
	err := fmt.Errorf("%s %s %s", Title(p), state, strings.Join(d.conflicts(p), ", "))
	d.Refusals = append(d.Refusals, advice.Add(err, "To replace it with the stack and keep its data, add --take-over."))
}

func (d *decider) takeOver(p api.ComposeProject) {
	d.Project, d.Steps = &p, api.TakeOverRequest{NodeID: p.NodeID, Project: p.Name}
	if d.compareInput(p); len(d.Refusals) > 0 {
		return // other files may explain all other differences
	}
	d.planNetworks(p)
	d.Steps.Stop = make([][]string, len(d.Waves)+1)
	replicas := make(map[string][]api.ComposeContainer)
	for _, c := range p.Containers {
		wave := slices.IndexFunc(d.Waves, func(keys []string) bool { return slices.Contains(keys, c.Service) })
		switch {
		case c.OneOff && c.Running: // with --rm, a stop would delete it
			d.refuse("the one-off container %s is running; wait for it to exit, or stop it", c.Name)
		case c.OneOff:
		case wave < 0 && c.Running:
			d.refuse("container %s is running, but the stack has no service %s; add its file or profile, or stop it",
				c.Name, c.Service)
		default:
			d.Steps.Stop[wave+1] = append(d.Steps.Stop[wave+1], c.ID)
			replicas[c.Service] = append(replicas[c.Service], c)
		}
	}
	slices.Reverse(d.Steps.Stop)
	for _, key := range slices.Sorted(maps.Keys(d.Services)) {
		d.planService(d.Services[key], replicas[key])
		if !d.Services[key].IsDeployed {
			d.compare(d.Services[key], replicas[key])
		}
	}
	if len(d.systemWrites) > 0 {
		d.say("Files written to /etc are not copied, and stay in the old containers: " +
			strings.Join(d.systemWrites, ", ") + ". Most images generate them at startup; save others with 'docker cp'.")
	}
}

// isDeployed reports whether the cluster has any of the services.
func (f Facts) isDeployed() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(f.Services)), func(s Service) bool { return s.IsDeployed })
}

// isNew reports whether the deployment creates the service that replaces a container.
func (f Facts) isNew(c api.ComposeContainer) bool {
	s, isInStack := f.Services[c.Service]
	return isInStack && !s.IsDeployed && !c.OneOff
}

func (d *decider) refuse(format string, args ...any) {
	d.addRefusal(fmt.Errorf("cannot take over: "+format, args...))
}

// refuseUnlessForced leaves only a warning if the user has given --force.
func (d *decider) refuseUnlessForced(problem, remedy string) {
	if d.Force {
		d.warn("%s", problem)
		return
	}
	if d.Requested {
		problem = "cannot take over: " + problem
	}
	d.addRefusal(advice.Add(errors.New(problem), "%s\nTo deploy anyway, add --force, first with --dry-run.", remedy))
}

func (d *decider) addRefusal(err error) {
	if !slices.ContainsFunc(d.Refusals, func(e error) bool { return e.Error() == err.Error() }) { // as for each replica
		d.Refusals = append(d.Refusals, err)
	}
}

func (d *decider) warn(format string, args ...any) {
	d.say("Warning: " + fmt.Sprintf(format, args...) + ".")
}

func (d *decider) say(line string) {
	if !slices.Contains(d.Warnings, line) {
		d.Warnings = append(d.Warnings, line)
	}
}

// Title names a project and its node. A deploy key may not know the name.
func Title(p api.ComposeProject) string {
	return strings.TrimSpace("Docker Compose project "+p.Name) + " on " + p.Node
}
