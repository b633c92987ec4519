package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"go.yaml.in/yaml/v4"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	_ "github.com/miniswarm/miniswarm/internal/base/protoconflict" // compose and engineapi each link a raft
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/stack/grouping"
	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// unnamedStack begins the names of the networks and volumes of a stack without a name.
const unnamedStack = "stack"

// engineNetworks are the networks that every node has.
var engineNetworks = []string{network.NetworkHost, network.NetworkBridge, network.NetworkNone}

// Stack is a Compose file to deploy. A scenario has it inline, as a string below "text", or names it with "file".
type Stack struct {
	// Name begins the names of the services. Without it they have the names that they have in the file.
	Name string

	file string
	text []byte
	// line is where an inline stack begins in its scenario, otherwise 0.
	line  int
	specs *compose.Specs
}

// NewStack returns the stack of loaded Compose files. An empty name means the name in the files, if they have one.
func NewStack(name string, files *compose.Stack) (*Stack, error) {
	s := &Stack{Name: name}
	return s, s.convert(files)
}

// Text returns the Compose file.
func (s *Stack) Text() []byte { return s.text }

// UnmarshalYAML implements yaml.Unmarshaler.
func (s *Stack) UnmarshalYAML(n *yaml.Node) (err error) {
	if n.Kind == yaml.ScalarNode {
		s.file = n.Value
		return nil
	}
	var keys struct {
		Name, File, Text string
		Others           map[string]any `yaml:",inline"`
	}
	if n.Decode(&keys) != nil || keys.File+keys.Text != "" && len(keys.Others) > 0 {
		return fmt.Errorf(`line %d: invalid stack: write either the content of a Compose file, `+
			`or only the keys "file" (its path) and "name"`, n.Line)
	}
	if s.Name, s.file, s.text = keys.Name, keys.File, []byte(keys.Text); keys.File+keys.Text == "" {
		s.line = n.Line
		s.text, err = yaml.Marshal(n)
	}
	return err
}

// load reads the Compose file. dir is the scenario's directory, "" if it has none. s may be nil.
func (s *Stack) load(dir string) (err error) {
	if s == nil {
		return nil
	}
	const inline = "the stack"
	opts := compose.Options{Name: s.Name, Environment: make(map[string]string), SkipContents: true}
	if dir == "" && runtime.GOOS != "js" { // a browser has no files, not even this one
		opts.EnvFiles = []string{os.DevNull} // a lesson must not depend on a file .env in the working directory
	}
	if s.file != "" {
		if dir == "" {
			return fmt.Errorf("cannot read %s: this scenario cannot use files; "+
				"put the file's content under the scenario's key \"stack\" instead", s.file)
		}
		if !filepath.IsAbs(s.file) {
			s.file = filepath.Join(dir, s.file)
		}
		if s.text, err = inputfile.ReadFile(s.file); err != nil {
			return fmt.Errorf("cannot read the Compose file: %w", err)
		}
		dir = filepath.Dir(s.file)
	}
	for _, pair := range os.Environ() {
		if name, value, _ := strings.Cut(pair, "="); dir != "" {
			opts.Environment[name] = value
		}
	}
	opts.Files = []compose.File{{Name: cmp.Or(s.file, inline), Text: s.text}}
	if opts.Dir, err = filepath.Abs(dir); err != nil {
		return fmt.Errorf("cannot find the working directory, which the stack's paths need: %w; "+
			"change to a directory that exists", err)
	}
	files, err := compose.Load(opts)
	if err == nil {
		err = s.convert(files)
	}
	if e, ok := errors.AsType[*compose.FileError](err); ok && s.line > 0 && e.File == inline {
		e.File, e.Line = fmt.Sprintf("the stack from line %d", s.line), 0 // the lines of its text are not the scenario's
	}
	return err
}

// convert computes the specs, with the services in the order of depends_on.
func (s *Stack) convert(files *compose.Stack) error {
	s.Name = cmp.Or(s.Name, files.Name)
	name := cmp.Or(s.Name, unnamedStack)
	waves, err := files.Waves()
	if err != nil {
		return err
	}
	if s.specs, err = files.ServicesAndNetworks(name); err != nil {
		return err
	}
	order := make(map[string]int)
	for i, service := range slices.Concat(waves...) {
		order[compose.ServiceName(name, service)] = i
	}
	slices.SortFunc(s.specs.Services, func(a, b swarm.ServiceSpec) int { return order[a.Name] - order[b.Name] })
	for i := range s.specs.Services {
		if spec := &s.specs.Services[i]; s.Name == "" {
			spec.Name = strings.TrimPrefix(spec.Name, name+"_")
		}
	}
	return nil
}

// deploy creates and updates the stack's services. s may be nil.
func (s *Stack) deploy(w *simulate.World) error {
	if s == nil {
		return nil
	}
	groups, err := formGroups(w, s.specs.Services)
	if err != nil {
		return err
	}
	for _, spec := range s.specs.Services {
		spec, err := asSent(w.Masked(grouping.WithLabel(spec, groups[spec.Name])))
		if err != nil {
			return err
		}
		req, p := s.missingObjects(w, &spec), dryrun.Service{Spec: spec}
		if old := w.Snapshot().ServiceNamed(spec.Name); old != nil {
			p.ID, p.Spec.TaskTemplate.ForceUpdate = old.ID, old.Spec.TaskTemplate.ForceUpdate // as Docker's deploy does
		}
		req.Services = append(req.Services, p)
		if err := dryrun.ApplyTo(w, req); err != nil {
			return fmt.Errorf("deploy %s: %w", spec.Name, err)
		}
	}
	return nil
}

// missingObjects returns a request for the networks, secrets and configs that a service needs and the world lacks, also
// external ones. It writes the ids of secrets and configs into the spec.
func (s *Stack) missingObjects(w *simulate.World, spec *swarm.ServiceSpec) *dryrun.Request {
	req, snap := &dryrun.Request{}, w.Snapshot()
	for _, a := range spec.TaskTemplate.Networks {
		if snap.NetworkNamed(a.Target) != nil || slices.Contains(engineNetworks, a.Target) {
			continue
		}
		n := network.CreateRequest{Name: a.Target, CreateOptions: network.CreateOptions{Driver: "overlay"}}
		if i := slices.IndexFunc(s.specs.Networks, func(o network.CreateRequest) bool { return o.Name == n.Name }); i >= 0 {
			n = s.specs.Networks[i]
		}
		req.Networks = append(req.Networks, n)
	}
	idOf := func(k cluster.Kind, name string, missing *[]dryrun.Object) string {
		if found := snap.Matches(k, name); len(found) == 1 && found[0].ObjectName() == name {
			return found[0].ObjectID()
		}
		if o := (dryrun.Object{ID: name, Name: name}); !slices.Contains(*missing, o) {
			*missing = append(*missing, o)
		}
		return name
	}
	for _, r := range spec.TaskTemplate.ContainerSpec.Secrets {
		r.SecretID = idOf(cluster.KindSecret, r.SecretName, &req.Secrets)
	}
	for _, r := range spec.TaskTemplate.ContainerSpec.Configs {
		r.ConfigID = idOf(cluster.KindConfig, r.ConfigName, &req.Configs)
	}
	return req
}
