package compose

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/test/oracle/compose/report"
)

// mountStack is the stack of the matrix on one system.
type mountStack struct {
	*system
	*mountProbes
	bin          programs
	cells        []cell
	extraSetting string // of each service
	// deployScript and rollbackScript run on vm1.
	deployScript, rollbackScript string
	version                      version
	// baseline has the processes whose data the current stage should keep.
	baseline views
}

// sh runs a script on a host, and returns all its output. $M is miniswarm.
func (s *mountStack) sh(t *testing.T, host, script string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*wait.Limit)
	defer cancel()
	var out strings.Builder
	argv := []string{"env", "M=" + s.bin.miniswarm, "sh", "-ec", script}
	if err := s.lab.Exec(ctx, host, argv, lab.Stdio{Out: &out, Err: &out}); err != nil {
		return out.String(), fmt.Errorf("%s: %w\n%s", script, err, &out)
	}
	return out.String(), nil
}

func (s *mountStack) buildImages(t *testing.T) error {
	dir := t.TempDir()
	if err := os.Link(s.bin.probe, filepath.Join(dir, "probe")); err != nil {
		return err
	}
	const base = "FROM scratch\nCOPY probe /probe\nENTRYPOINT [\"/probe\"]\nCOPY content /release\n"
	for name, instruction := range images {
		for _, release := range []int{1, 2} {
			err := writeFiles(dir, map[string]string{
				"Dockerfile": base + instruction, report.ContentFile: releaseContent(release),
			})
			if err != nil {
				return err
			}
			if _, err := s.lab.BuildImage(t.Context(), "vm1", dir, fmt.Sprintf("%s:%d", name, release)); err != nil {
				return err
			}
		}
	}
	return nil
}

// prepareHost creates what the cells expect on a host. The last host has what only one node has.
func (s *mountStack) prepareHost(t *testing.T, host string) error {
	script := []string{"mkdir " + hostRoot, "echo " + host + " >" + hostRoot + "/node"}
	for _, c := range s.cells {
		script = append(script, c.expand(c.kind.onEveryNode))
		if host == s.hosts[len(s.hosts)-1].Name {
			script = append(script, c.expand(c.kind.onOneNode))
		}
	}
	_, err := s.sh(t, host, strings.Join(script, "\n"))
	return err
}

// apply changes the project's files to a version, and runs a script.
func (s *mountStack) apply(t *testing.T, v version, script string) error {
	files := map[string]string{"compose.yaml": composeFile(s.cells, v, s.shared, s.extraSetting)}
	for _, c := range s.cells {
		isFirst, isEdited := s.version.release == 0, v.release != s.version.release && !c.kind.isDatabase
		if c.kind.file != "" && (isFirst || isEdited) {
			files[c.expand(c.kind.file)] = releaseContent(v.release)
		}
	}
	s.version = v
	if err := writeFiles(s.project, files); err != nil {
		return err
	}
	out, err := s.sh(t, "vm1", script)
	if err == nil {
		t.Logf("%s applies %+v:\n%s", s.name, v, out)
	}
	return err
}

// awaitReplicas waits until all replicas run, and none of the replaced processes.
func (s *mountStack) awaitReplicas(t *testing.T, replaced views) error {
	return s.await(t, func(running views) error {
		var errs []error
		for _, c := range s.cells {
			for _, service := range c.services() {
				got, want := running.of(service), c.replicas(service, s.version)
				if old := got.where(replaced.has); len(got) != want || len(old) > 0 {
					errs = append(errs, fmt.Errorf("%s runs %d/%d replicas, %d of them old",
						service, len(got), want, len(old)))
				}
			}
		}
		return errors.Join(errs...)
	})
}

func writeFiles(dir string, files map[string]string) error {
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			return err
		}
	}
	return nil
}
