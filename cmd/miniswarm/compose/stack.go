package compose

import (
	"cmp"
	"fmt"
	"slices"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/docker/api/types/swarm"
)

// Stack is the result of Load.
type Stack struct {
	// Config is the input of Docker's deployment.
	Config *types.Config
	// Name is Options.Name, or else the value of the top-level key name, or else COMPOSE_PROJECT_NAME, or "".
	Name string
	// Notes are sorted by file and line.
	Notes []Note
	// Depends has the dependencies of each service. The keys are the names of services in the files.
	Depends map[string][]Dependency

	opts          Options
	env           map[string]string
	fromDotEnv    map[string]bool // the variables of env that only the file .env sets
	dotEnvErr     error           // why the file .env could not be read
	lacksVariable bool            // the files ask for a variable that env does not have

	documents []*document
	opened    map[[2]string][]*document // included and extended files, by path and directory
	places    map[string][]place        // by object, such as services.web; later places override earlier ones
	noted     map[Note]bool
	hasText   map[string]bool // by the path as Keys has it
	scanned   int             // values

	model    map[string]any
	services map[string]*model.ServiceConfig // also those of inactive profiles
	contents map[[2]string]string            // of secrets and configs without a file, by section and key
}

func newStack(opts Options) *Stack {
	return &Stack{
		Depends:    make(map[string][]Dependency),
		opts:       opts,
		env:        make(map[string]string),
		fromDotEnv: make(map[string]bool),
		opened:     make(map[[2]string][]*document),
		places:     make(map[string][]place),
		noted:      make(map[Note]bool),
		hasText:    make(map[string]bool),
		services:   make(map[string]*model.ServiceConfig),
		contents:   make(map[[2]string]string),
	}
}

// Adjust adds the settings that Docker's conversion has no fields for to a service's specification. service is the name
// in the file.
func (s *Stack) Adjust(service string, spec *swarm.ServiceSpec) {
	svc, c := s.services[service], spec.TaskTemplate.ContainerSpec
	if svc == nil || c == nil {
		return
	}
	// Docker's conversion leaves several targets of one source in a random order.
	slices.SortFunc(c.Secrets, func(a, b *swarm.SecretReference) int {
		return cmp.Or(cmp.Compare(a.SecretName, b.SecretName), cmp.Compare(fmt.Sprint(a.File), fmt.Sprint(b.File)))
	})
	slices.SortFunc(c.Configs, func(a, b *swarm.ConfigReference) int {
		return cmp.Or(cmp.Compare(a.ConfigName, b.ConfigName), cmp.Compare(fmt.Sprint(a.File), fmt.Sprint(b.File)))
	})
	c.Groups = append(c.Groups, svc.GroupAdd...)
	if len(svc.DNSOpts) > 0 {
		ensure(&c.DNSConfig).Options = svc.DNSOpts
	}
	for _, option := range svc.SecurityOpt {
		setSecurityOption(ensure(&c.Privileges), option)
	}
}

// ensure returns *p, after it has set a nil pointer to a new value.
func ensure[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}

// ConfigData returns the content of a config that comes from the Compose file itself or from the environment.
func (s *Stack) ConfigData(name string) ([]byte, bool) { return s.data("configs", name) }

// SecretData returns the content of a secret that comes from the environment.
func (s *Stack) SecretData(name string) ([]byte, bool) { return s.data("secrets", name) }

func (s *Stack) data(section, name string) ([]byte, bool) {
	content, ok := s.contents[[2]string{section, name}]
	return []byte(content), ok
}
