package compose

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/test/oracle/compose/report"
)

// composeProgram is where scripts/engines.sh puts Docker Compose.
const composeProgram = "/var/lib/miniswarm-compose/docker-compose"

// system is Docker Compose or miniswarm, in a lab of its own.
type system struct {
	name  string
	lab   *lab.Lab
	hosts []lab.Host
	// project is a copy of testdata/project. shared is the directory that all containers mount.
	project, shared string
	deployCommand   []string

	// previous and current are the processes after the previous and the current stage.
	previous, current processes
	// resolved has the address that the client got for each name after the previous stage.
	resolved map[string]resolvedName
	// reassignsAddresses is set for Compose. The engine gives a starting container the lowest free address. That is
	// usually its old one, but containers that start together swap theirs at random. So old addresses are not tried
	// there, and miniswarm is held to the best case: all still work.
	reassignsAddresses bool
}

// systems is the pair under comparison.
type systems struct{ compose, miniswarm *system }

// programs has the paths of the binaries under test.
type programs struct{ probe, miniswarm string }

func buildPrograms(t *testing.T) programs {
	t.Helper()
	if _, err := os.Stat(composeProgram); err != nil {
		t.Fatalf("%v; run scripts/setup.sh engines", err)
	}
	probe := filepath.Join(t.TempDir(), "probe")
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s", "-o", probe, "./probe")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the probe: %v\n%s", err, out)
	}
	return programs{probe, lab.Miniswarm(t)}
}

func newSystems(t *testing.T, bin programs, managers int) systems {
	t.Helper()
	cluster := lab.Options{Nodes: 3, Managers: managers, Cluster: true, MiniswarmBinary: bin.miniswarm}
	return systems{
		compose:   newSystem(t, "Compose", lab.Options{Nodes: 1, NoDaemon: true}),
		miniswarm: newSystem(t, "miniswarm", cluster),
	}
}

// startSystems returns systems that are ready to deploy a file of testdata/project.
func startSystems(t *testing.T, bin programs, file string) systems {
	t.Helper()
	pair := newSystems(t, bin, 1)
	pair.compose.reassignsAddresses = true
	pair.compose.deployCommand = []string{composeProgram, "-p", "shop", "-f", file, "up", "-d"}
	// A lab's hosts see the machine's files. Real nodes do not have the project, so they get its files sent.
	pair.miniswarm.deployCommand = []string{bin.miniswarm, "stack", "deploy", "--send-files", "-c", file, "shop"}
	pair.each(t, func(s *system) error {
		if err := os.Link(bin.probe, filepath.Join(s.project, "probe")); err != nil {
			return err
		}
		_, err := s.lab.BuildImage(t.Context(), "vm1", s.project, "probe:1")
		return err
	})
	return pair
}

func newSystem(t *testing.T, name string, opts lab.Options) *system {
	t.Helper()
	s := &system{name: name, project: t.TempDir(), shared: t.TempDir(), resolved: map[string]resolvedName{}}
	check(t, os.CopyFS(s.project, os.DirFS("testdata/project")))
	// As in a user's checkout, the files do not belong to root.
	modes := map[string]os.FileMode{"token.txt": 0o600, "app.conf": 0o644, "site": 0o755, "uploads": 0o775}
	for path, mode := range modes {
		check(t, os.Chown(filepath.Join(s.project, path), 1000, 1000))
		check(t, os.Chmod(filepath.Join(s.project, path), mode))
	}
	check(t, os.Chmod(s.shared, 0o777))
	check(t, os.WriteFile(s.eventsPath(), nil, 0o666))
	check(t, os.Chmod(s.eventsPath(), 0o666))
	s.lab = lab.ForTest(t, opts)
	var err error
	s.hosts, err = s.lab.Hosts()
	check(t, err)
	return s
}

// each calls do for both systems concurrently.
func (pair systems) each(t *testing.T, do func(*system) error) {
	t.Helper()
	var g errgroup.Group
	for _, s := range []*system{pair.compose, pair.miniswarm} {
		g.Go(func() error {
			err := do(s)
			if err != nil {
				t.Errorf("%s: %v", s.name, err)
			}
			return err
		})
	}
	if g.Wait() != nil {
		t.FailNow()
	}
}

func (s *system) deploy(t *testing.T, release string) error {
	env := []string{"env", "-C", s.project, "SHARED=" + s.shared, "RELEASE=" + release}
	var out strings.Builder
	err := s.lab.Exec(t.Context(), "vm1", slices.Concat(env, s.deployCommand), lab.Stdio{Out: &out, Err: &out})
	t.Logf("%s deploys release %s:\n%s", s.name, release, &out)
	return err
}

// reboot cuts the power of all hosts and starts them again.
func (s *system) reboot(t *testing.T) error {
	for _, h := range s.hosts {
		if err := s.lab.Fail(t.Context(), h.Name); err != nil {
			return err
		}
	}
	var g errgroup.Group
	for _, h := range s.hosts {
		g.Go(func() error { return s.lab.Start(t.Context(), h.Name) })
	}
	return g.Wait()
}

func (s *system) eventsPath() string { return filepath.Join(s.shared, report.EventsFile) }

// events returns the events of the current stage in their order.
func (s *system) events() ([]string, error) {
	text, err := os.ReadFile(s.eventsPath())
	return strings.Split(string(text), "\n"), err
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
