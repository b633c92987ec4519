package compose

import (
	"runtime"

	model "github.com/compose-spec/compose-go/v2/types"

	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// Stack is a Compose project after [Load] has merged and validated its files. Its unexported fields have the state of
// loading: variables, the locations of keys, and the merged objects.
type Stack struct {
	// Name is Options.Name, or else the value of the top-level key name, or else COMPOSE_PROJECT_NAME, or "".
	Name string
	// Project is the name that Docker Compose would choose without a flag.
	Project string
	// Notes are warnings about keys that are ignored or interpreted differently, sorted by file and line.
	Notes []Note
	// Depends has the dependencies of each service. The keys are the names of services in the files.
	Depends map[string][]Dependency

	opts          Options
	system        string // of the user's machine, as runtime.GOOS names it
	env           map[string]string
	fromDotEnv    map[string]bool // the variables of env that only the file .env sets
	dotEnvErr     error           // why the file .env could not be read
	isTooLarge    bool            // a file of variables is beyond a limit
	namesProject  bool            // the user has not set COMPOSE_PROJECT_NAME
	hasDirName    bool            // the user has not named the stack
	lacksVariable bool            // the files ask for a variable that env does not have

	documents []*document
	opened    map[[2]string][]*document // included and extended files, by path and directory
	places    map[string][]place        // by object, such as services.web; later places override earlier ones
	noted     map[Note]bool
	allNotes  []Note          // Notes, before the harmless ones are summarized
	hasText   map[string]bool // by the path as Keys has it
	budget    inputfile.Budget
	suspect   []string // the path of a value that looks malformed
	copies    copies

	model    map[string]any
	services map[string]*service
	dotted   map[string]string   // the keys of services that have dots, by the same without them
	inactive map[string][]string // the profiles of the services that are left out
	networks map[string]model.NetworkConfig
	volumes  map[string]model.VolumeConfig
	files    map[string]map[string]*model.FileObjectConfig // secrets and configs, by section and key
	contents map[[2]string]string                          // of those without a file
}

func newStack(opts Options) *Stack {
	return &Stack{
		Depends:    make(map[string][]Dependency),
		opts:       opts,
		system:     runtime.GOOS,
		env:        make(map[string]string),
		fromDotEnv: make(map[string]bool),
		opened:     make(map[[2]string][]*document),
		places:     make(map[string][]place),
		noted:      make(map[Note]bool),
		hasText:    make(map[string]bool),
		services:   make(map[string]*service),
		inactive:   make(map[string][]string),
		networks:   make(map[string]model.NetworkConfig),
		volumes:    make(map[string]model.VolumeConfig),
		files:      map[string]map[string]*model.FileObjectConfig{"secrets": {}, "configs": {}},
		contents:   make(map[[2]string]string),
	}
}

// ensure returns *p, after it has set a nil pointer to a new value.
func ensure[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}

func (s *Stack) data(section, name string) ([]byte, bool) {
	content, ok := s.contents[[2]string{section, name}]
	return []byte(content), ok
}
