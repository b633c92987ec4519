package compose

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/sirupsen/logrus"
	"github.com/tidwall/gjson"
)

// corpusCase is an archive of testdata/corpus. Its files compose.yml and override.yml are loaded with the variables of
// its file "environment". Each line of "want" has a path into the Specs and the JSON that is there. Archives whose
// names begin with "beyond" have forms that Compose refuses, or that a cluster must read in another way.
type corpusCase struct {
	archive *txtar.Archive
	files   map[string]string
	options Options
}

func readCase(t *testing.T, path string) corpusCase {
	t.Helper()
	archive, err := txtar.ParseFile(path)
	if err != nil {
		t.Fatal(err)
	}
	c := corpusCase{archive, make(map[string]string), Options{Dir: t.TempDir(), Name: "shop"}}
	if err := txtar.Write(archive, c.options.Dir); err != nil {
		t.Fatal(err)
	}
	t.Chdir(c.options.Dir)
	for _, f := range archive.Files {
		if c.files[f.Name] = string(f.Data); f.Name == "compose.yml" || f.Name == "override.yml" {
			c.options.Files = append(c.options.Files, File{f.Name, f.Data})
		}
	}
	c.options.Environment = model.NewMapping(strings.Fields(c.files["environment"]))
	return c
}

func mustLoad(t *testing.T, opts Options) *Stack {
	t.Helper()
	s, err := Load(opts)
	if err != nil {
		t.Fatalf("%v\n%.2000s", err, opts.Files[0].Text)
	}
	return s
}

func mustSpecs(t *testing.T, s *Stack) *Specs {
	t.Helper()
	specs, err := s.Specs("shop")
	if err != nil {
		t.Fatal(err)
	}
	return specs
}

func TestCorpus(t *testing.T) {
	logrus.SetOutput(io.Discard)
	dir, _ := filepath.Abs("testdata/corpus")
	paths, _ := filepath.Glob(filepath.Join(dir, "*.txtar"))
	if len(paths) == 0 {
		t.Fatal("the corpus is empty")
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txtar"), func(t *testing.T) {
			c := readCase(t, path)
			s := mustLoad(t, c.options)
			specs, _ := json.Marshal(mustSpecs(t, s))
			for line := range strings.Lines(strings.ReplaceAll(c.files["want"], "$DIR", c.options.Dir)) {
				path, want, _ := strings.Cut(strings.TrimSpace(line), " ")
				path = strings.Replace(path, "Container", "TaskTemplate.ContainerSpec", 1)
				if got := gjson.GetBytes(specs, path).Raw; got != want {
					t.Errorf("%s is %s, want %s", path, got, want)
				}
			}
			notes := strings.Join(each(s.Notes, func(n Note) string { return n.String() + "\n" }), "")
			if *update {
				c.archive.Files[len(c.archive.Files)-1].Data = []byte(notes)
				if err := os.WriteFile(path, txtar.Format(c.archive), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if diff := cmp.Diff(c.files["notes"], notes); diff != "" {
				t.Errorf("notes (-want +got):\n%s", diff)
			}
			checkReadsBack(t, s)
			checkSameAsDocker(t, s)
			if !strings.HasPrefix(filepath.Base(path), "beyond") {
				checkSameAsCompose(t, c, s)
			}
		})
	}
}

// checkReadsBack checks that what "stack config" prints has the same specifications, and is printed the same again.
func checkReadsBack(t *testing.T, s *Stack) {
	t.Helper()
	for _, write := range []func(*Stack) ([]byte, error){(*Stack).YAML, (*Stack).JSON} {
		first, err := write(s)
		if err != nil {
			t.Fatal(err)
		}
		back := mustLoad(t,
			Options{Files: []File{{"printed", first}}, Dir: t.TempDir(), Environment: s.opts.Environment})
		second, err := write(back)
		if diff := cmp.Diff(string(first), string(second)); err != nil || diff != "" {
			t.Errorf("printed again: %v\n%s", err, diff)
		}
		if diff := cmp.Diff(mustSpecs(t, s), mustSpecs(t, back), cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("read back:\n%s", diff)
		}
	}
}

// checkSameAsCompose lets compose-go alone, as "docker compose" calls it, read the files and also what we made of them.
func checkSameAsCompose(t *testing.T, c corpusCase, s *Stack) {
	t.Helper()
	printed, _ := s.YAML()
	if err := os.WriteFile("printed.yml", printed, 0o600); err != nil {
		t.Fatal(err)
	}
	meaning := func(files ...string) map[string]string {
		opts, err := cli.NewProjectOptions(files, cli.WithName("shop"),
			cli.WithEnv(strings.Fields(c.files["environment"])),
			cli.WithEnvFiles(), cli.WithDotEnv, cli.WithDefaultProfiles())
		if err != nil {
			t.Fatal(err)
		}
		project, err := opts.LoadProject(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		text, _ := project.MarshalJSON()
		values := make(map[string]string)
		flatten(gjson.ParseBytes(text), "", values)
		return values
	}
	want := meaning(each(c.options.Files, func(f File) string { return f.Name })...)
	if diff := cmp.Diff(want, meaning("printed.yml")); diff != "" {
		t.Errorf("Compose (-) and we (+):\n%s", diff)
	}
}

// flatten collects single values by path. It leaves out the keys that are used up by reading, and the service "moved",
// whose keys become other keys: "want" has its values.
func flatten(value gjson.Result, path string, into map[string]string) {
	if value.Type != gjson.JSON {
		into[path] = value.Raw
		return
	}
	for key, child := range value.ForEach {
		if !slices.Contains([]string{"env_file", "label_file", "profiles", "create_host_path", "moved"}, key.Str) {
			flatten(child, fmt.Sprint(path, ".", key), into)
		}
	}
}
