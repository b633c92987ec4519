package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
)

// plan is what a deployment does and says. A dry run has the same plan, and applies it to a simulated cluster.
type plan struct {
	// refusals forbid the deployment. A plan that has any has no changes.
	refusals []error
	// warnings are about this deployment, and notes hold until their subject changes.
	warnings []string
	notes    []note
	// outcomes say what was inferred.
	outcomes []string
	table    tableText
	// withheld has the edited files that are not deployed, because tasks have written to them.
	withheld []cluster.WithheldEdit

	// The changes, in their order.
	takeover takeover.Plan
	removed  []swarm.Service
	networks []network.CreateRequest
	secrets  []contentStep[swarm.SecretSpec]
	configs  []contentStep[swarm.ConfigSpec]
	services []deployStep
}

// contentStep creates a secret or config, or updates its content or its labels.
type contentStep[Spec any] struct {
	objectName
	spec Spec
	// stored is zero for a new one.
	stored        storedObject
	hasNewContent bool
}

// planner is one call of makePlan.
type planner struct {
	*facts
	plan plan
}

// makePlan decides what a deployment does. It changes nothing, not even the facts. Facts that have yet to be gathered
// add no refusal, so a deployment can ask before each step that is slow or leaves something behind.
func makePlan(f *facts) plan {
	p := &planner{facts: f}
	p.planTakeover()
	p.checkNetworks()
	p.checkExternalObjects()
	p.checkProject()
	p.checkSecondWriters()
	p.addFileLines()
	p.addProblems()
	p.checkHostPID()
	p.checkOldEngine()
	p.checkCanary()
	var steps []deployStep
	for _, step := range p.steps(p.waves) {
		steps = append(steps, p.planService(step))
	}
	p.planTakeoverImages(steps)
	p.planTakeoverHostnames(steps)
	if len(p.plan.refusals) > 0 {
		return p.plan
	}

	p.plan.removed, p.plan.services = p.pruned(), steps
	p.planNetworks()
	for _, spec := range p.specs.Secrets {
		p.plan.secrets = addContent(p.plan.secrets, f, objectName{"secret", spec.Name}, spec)
	}
	for _, spec := range p.specs.Configs {
		p.plan.configs = addContent(p.plan.configs, f, objectName{"config", spec.Name}, spec)
	}

	p.noteHealthCheckHosts()
	p.noteStores()
	p.warnOfReplicaVolumes()
	p.adviseOnProxies()
	p.noteDetachedOrder()
	p.nameNewGroups()
	p.warnOfRenames()
	return p.plan
}

// addContent adds the step for a secret or config. Of several keys with one name, the last gives it its labels.
func addContent[Spec any](steps []contentStep[Spec], f *facts, name objectName, spec Spec) []contentStep[Spec] {
	steps = slices.DeleteFunc(steps, func(s contentStep[Spec]) bool { return s.objectName == name })
	return append(steps,
		contentStep[Spec]{objectName: name, spec: spec, stored: f.objects[name], hasNewContent: f.newContent[name]})
}

// planService completes a step with the image that the service gets, and with the inferred labels.
func (f *facts) planService(step deployStep) deployStep {
	step.old = f.deployed[step.spec.Name]
	if step.releasesPorts {
		return step
	}
	step.isRenamed = f.oldNames[step.spec.Name] != ""
	step.resolvesImage = f.needsLookup(step.spec)
	step.spec = f.withInitLabel(f.withExposedPorts(step.spec))
	if f.keepsImage(step.spec) {
		task := &step.spec.TaskTemplate
		task.ContainerSpec = new(*task.ContainerSpec)
		task.ContainerSpec.Image = imageOf(step.old) // with its digest
		imageref.KeepPlatforms(task, step.old.Spec.TaskTemplate)
	}
	return step
}

func (p *planner) refuse(err error) { p.plan.refusals = append(p.plan.refusals, err) }

// refuseKey refuses a key of the Compose files that cannot take effect.
func (p *planner) refuseKey(why string, path ...string) {
	p.refuse(fmt.Errorf("%s: %s: %s", p.stack.Position(path...), strings.Join(path, "."), why))
}

func (p *planner) warn(format string, args ...any) {
	p.plan.warnings = append(p.plan.warnings, fmt.Sprintf(format, args...))
}

func (p *planner) addNote(n note) { p.plan.notes = append(p.plan.notes, n) }

// note adds a note about a key of a service.
func (p *planner) note(spec swarm.ServiceSpec, key, text string) {
	p.addNote(p.noteAt(text, "services", p.key(spec.Name), key))
}
