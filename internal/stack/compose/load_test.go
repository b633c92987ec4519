package compose

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// FuzzLoad checks that Load returns a stack, or an error with a position, for any file.
func FuzzLoad(f *testing.F) {
	for _, seed := range []string{
		"services: {web: {image: a}}",
		"services: {web: {image: a, ports: [{published: '1', target: 2}], gpus: all, deploy: {resources: 1}}}",
		"x: &x {a: *x}",
		"services: {a: {extends: a}}",
		"services: {a: {image: b, depends_on: {a: {condition: 1}}, labels: 1, privileged: true}}",
		"services: {a: {image: b, tmpfs: [1, {a: b}], env_file: [{path: x}], devices: {a: b}, networks: [1]}}",
		"include: 1",
		"include: [{path: {a: b}}]",
		"a: &a [*b]",
		"services: {a: {image: b}}\nx-d: " + strings.Repeat("{a: ", 200) + strings.Repeat("}", 200),
		"x-t: &t " + strings.Repeat("y", 50_000) + "\nx-l: [" + strings.Repeat("*t,", 1000) + "]",
		"services: {a: {image: b, user: '" + strings.Repeat("${A:-", 3000) + "'}}",
		"services: {a: {image: b, ports: [{target: 1, published: 1-65535}, {target: 2, published: 1-65535}]}}",
		"services: {a: {image: b, network_mode: none, entrypoint: [], cpu_quota: 1, tmpfs: '/t:mode=7,ro', umask: 1}}",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "file") || strings.Contains(text, "include") {
			t.Skip("the Compose file could read other files of this machine")
		}
		s, err := Load(Options{Files: []File{{Name: "f.yml", Text: []byte(text)}}, Dir: t.TempDir()})
		if err == nil {
			if _, err = s.YAML(); err != nil {
				t.Errorf("write the stack: %v", err)
			}
		} else if e, ok := errors.AsType[*FileError](err); !ok || e.File != "f.yml" || e.Line == 0 {
			t.Errorf("the error has no position: %v", err)
		}
	})
}

func fileWith(text string) Options { return Options{Files: []File{{Name: "f", Text: []byte(text)}}} }

const web = "services:\n  web:\n    image: a\n"

func TestMistakesNameTheirPlace(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"quote.env": "A=1\nB=\"secret\nC=3\n", "latin.env": "# caf\xe9\nA=caf\xe9\n", "brace.env": "B='1'\nA=x${\n",
		"name.env": "A$=secret\nB='1'", "base.yml": "services:\n  base:\n    mem_limit: lots\n",
		"loop.yml": "include: [loop.yml]",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range [][2]string{
		{"prots: [80]\n  db: {imgae: a}\n  a: {x: 1}", "f:4: services.web.prots: unknown key; did you mean ports?"},
		{"replicas: 1", "f:4: services.web.replicas: unknown key at this level; did you mean to put it under deploy?"},
		{"network: [a]", "f:4: services.web.network: unknown key; did you mean networks?"},
		{"deploy: {Replica: 1}", "f:4: services.web.deploy.Replica: unknown key; did you mean replicas?"},
		{"ports:\n    - 80\n    - x:1\n  a: {ports: [y]}", "f:6: services.web.ports.1: invalid hostPort: x"},
		{"ports:", "f:4: services.web.ports: has no value"},
		{"ports: [{target: 1, published: x}]", `f:4: services.web.ports.0.published: "x" is neither a port`},
		{"stop_grace_period: soon", `f:4: services.web.stop_grace_period: invalid duration "soon"`},
		{"deploy: {replicas: many}", `f:4: services.web.deploy.replicas: invalid number "many"`},
		{"deploy: {replicas: -1}", "f:4: services.web.deploy.replicas: the number of replicas must not"},
		{"scale: 1\n    deploy: {replicas: 2}",
			"f:4: services.web.scale: is 1, but deploy.replicas is 2: remove one of the two"},
		{"deploy: {restart_policy: {condition: never}}", "f:4: services.web.deploy.restart_policy.condition: unknown"},
		{"mem_limit: 1.5", "f:4: services.web.mem_limit: must be a whole number"},
		{"oom_score_adj: 2000", "f:4: services.web.oom_score_adj: must be between -1000 and 1000"},
		{"ulimits: {nofile: {soft: 1}}", "f:4: services.web.ulimits.nofile: must be a number, or"},
		{"volumes:\n    - /a:/a\n    - data:/b", `f:6: services.web.volumes.1: undefined volume "data"`},
		{"volumes: [/a:data]", `f:4: services.web.volumes.0: the target "data" must be an absolute path`},
		{"x-a: &a {b: *a}", "f:4: anchor 'a' value contains itself"},
		{"x-a: {80: b}", "f:4: services.web.x-a: the key 80 must be a string"},
		{"extends:", "f:4: services.web.extends: must be"},
		{"cpus: all", `f:4: services.web.cpus: invalid number "all"`},
		{"<<: 1", "f:4: map merge requires"},
		{"restart: never", `f:4: services.web.restart: unknown restart policy "never"`},
		{"deploy: {mode: all}", `f:4: services.web.deploy.mode: unknown mode "all"`},
		{"deploy: {mode: global, replicas: 1}", "f:4: services.web.deploy.replicas: replicas can only"},
		{"volumes: [{type: tmpfs, source: a, target: /a}]", "f:4: services.web.volumes.0: a mount of type"},
		{"x-a: {b: c}\n---\nservices: {web: {x-a: [b]}}", "f:6: services.web.x-a: cannot override"},
		{"environment:\n    - A: b", `f:5: services.web.environment.0: must be a string; a text with ": "`},
		{"user: !root", "f:4: services.web.user: unknown tag"},
		{"user: ${A", "f:4: services.web.user: invalid variable"},
		{"image: b", `f:4: mapping key "image" already defined at line 3`},
		{"user: caf\xe9", "f:4: the text is not UTF-8"},
		{"user: a\n\ttty: true", "f:5: found a tab character that violates indentation: indent with spaces"},
		{"user:\u00a0a\n    tty: true", "f:4: could not find expected ':': replace the no-break space"},
		{"env_file: quote.env", "quote.env:2: B: the closing quote is missing"},
		{"env_file: latin.env", "latin.env:2: the text is not UTF-8"},
		{"env_file: brace.env", "brace.env:2: A: invalid variable"},
		{"env_file: name.env", `name.env:1: unexpected character "$" in the name`},
		{"env_file: [none.env]", "f:4: services.web.env_file.0: cannot read variables: open none.env"},
		{"extends: {file: base.yml, service: base}", "base.yml:3: services.base.mem_limit: invalid size"},
		{"\n  db: {provider: {type: cloud}}", "f:5: services.db.provider: not supported in stacks"},
		{"extends: nobody", "f:4: services.web.extends: there is no service nobody in f"},
		{"\ninclude: [loop.yml]", "loop.yml:1: include.0: the files include each other"},
		{"secrets: [a]\nsecrets: {a: {environment: A}}",
			"f:5: secrets.a.environment: the variable A is not set: export it, or add it to .env"},
	} {
		for range 5 { // compose-go visits keys in a random order
			_, err := Load(fileWith(web + "    " + c[0] + "\n"))
			if err == nil || !strings.HasPrefix(err.Error(), c[1]) || strings.Contains(err.Error(), "=secret") {
				t.Errorf("%q:\n got %v\nwant %s", c[0], err, c[1])
				break
			}
		}
	}
}

func TestMalformedValueMayBeOverridden(t *testing.T) {
	for _, value := range []string{"8m", "!reset"} {
		mustLoad(t, fileWith(web+"    mem_limit: $UNSET\n---\n"+web+"    mem_limit: "+value))
	}
}

// To parse every beginning of the long file would take a minute.
func TestSyntaxErrorInLongFile(t *testing.T) {
	for _, lines := range []int{10, 20_000} {
		_, err := Load(fileWith("services:\n  a:\n    image: \"x\n" + strings.Repeat("    b: c\n", lines)))
		if err == nil || err.Error() != "f:3: found unexpected end of stream" {
			t.Errorf("%d more lines: %v", lines, err)
		}
	}
}

func TestEncodingsAndLineEnds(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, save := range map[string]func(string) (string, error){
		"Notepad":    func(s string) (string, error) { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n"), nil },
		"PowerShell": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String,
		"CR":         func(s string) (string, error) { return strings.ReplaceAll(s, "\n", "\r"), nil },
	} {
		vars, _ := save("A=café\nB=${DIR:-/srv}/pa$$word")
		if err := os.WriteFile("vars", []byte(vars), 0o600); err != nil {
			t.Fatal(err)
		}
		text, _ := save(web + "    env_file: vars\n    environment: [C=é$A$B]\n")
		opts := fileWith(text)
		opts.EnvFiles = []string{"vars"}
		got := mustSpecs(t, mustLoad(t, opts)).Services[0].TaskTemplate.ContainerSpec.Env
		if !slices.Equal(got, []string{"A=café", "B=/srv/pa$word", "C=écafé/srv/pa$word"}) {
			t.Errorf("%s: %q", name, got)
		}
		if err := os.WriteFile("included", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s := mustLoad(t, fileWith("include: [{path: included, env_file: vars}]"))
		if included := mustSpecs(t, s).Services[0].TaskTemplate.ContainerSpec.Env; !slices.Equal(included, got) {
			t.Errorf("%s, included: %q", name, included)
		}
		if _, err := os.Stat(s.copies.dir); err == nil {
			t.Errorf("%s: the temporary files are left", name)
		}
	}
}

func TestNameOfTheStack(t *testing.T) {
	for _, c := range []struct{ argument, variable, key, name, value string }{
		{"", "", "", "", "myshop"}, {"", "", "key", "key", "key"}, {"", "var", "key", "key", "var"},
		{"Arg", "", "key", "Arg", "Arg"}, {"arg", "var", "", "arg", "var"}, {"", "var", "", "var", "var"},
	} {
		opts := fileWith(web + "    user: $COMPOSE_PROJECT_NAME\nname: " + c.key)
		opts.Dir, opts.Name, opts.Environment = "/My Shop", c.argument, map[string]string{projectName: c.variable}
		if s := mustLoad(t, opts); s.Name != c.name || s.dockerLayout().Services[0].User != c.value {
			t.Errorf("%+v: name %q, variable %q", c, s.Name, s.dockerLayout().Services[0].User)
		}
	}
}

func TestBrokenDotEnvMattersOnlyForVariables(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile(".env", []byte("source venv/bin/activate\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	mustLoad(t, fileWith(web))
	for _, line := range []string{"user: $A", "user: ${A:?}", "environment: [A]", "profiles: [a]"} {
		if _, err := Load(fileWith(web + "    " + line)); err == nil || !strings.HasPrefix(err.Error(), ".env:1:") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestAnyTextReadsBack(t *testing.T) {
	parts := []string{
		"$", "${A}", "\n", "\n", " ", "\t", "\r", "#", ": ", "- ", "'", `"`, `\`, "é", "😀", "\u2028", "no",
		"null", "~",
		"1", "0", ".", "<<", "x-", "2020-01-02", "!", "&", "*", "---", "\x1b", strings.Repeat("word ", 30),
	}
	for _, seed := range testseed.Range(t, 20) {
		random, texts, labels := rand.New(rand.NewPCG(seed, 0)), make([]string, 30), make(map[string]string)
		for i := range texts {
			for range random.IntN(5) {
				texts[i] += parts[random.IntN(len(parts))]
			}
			labels[parts[random.IntN(len(parts))]] = texts[i]
		}
		svc, _ := json.Marshal(map[string]any{"image": "a", "command": texts, "labels": labels})
		s := mustLoad(t, fileWith("services:\n  web: "+strings.ReplaceAll(string(svc), "$", "$$")))
		if got := s.dockerLayout().Services[0].Command; !slices.Equal(got, texts) {
			t.Fatalf("seed %d: read %q, want %q", seed, got, texts)
		}
		checkReadsBack(t, s)
	}
}

func TestOnlyAliasesAreTooLarge(t *testing.T) {
	if os.Getenv("MINISWARM_TEST_ALL") != "" { // takes seconds
		mustLoad(t, fileWith(web+"x-many: ["+strings.Repeat("1,", 220_000)+"]"))
	}
	text := "x-0: &a0 [1]\n"
	for i := range 40 {
		text += fmt.Sprintf("x-%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	if _, err := Load(fileWith(web + text)); err == nil || !strings.Contains(err.Error(), "excessive aliasing") {
		t.Errorf("got %v", err)
	}
}

// endings are the last line of a large file.
var endings = map[string]string{"correct": "", "misspelt": "    prots: []\n", "malformed": "    scale: two\n"}

func manyServices(n int, ending string) Options {
	var b strings.Builder
	b.WriteString("volumes: {data: }\nservices:\n")
	for i := range n {
		fmt.Fprintf(&b, "  s%d:\n    image: app:${TAG:-1}\n    ports: ['%d:80']\n    volumes: ['data:/data']\n"+
			"    deploy: {replicas: 2, resources: {limits: {memory: 64M}}}\n    environment:\n", i, 10000+i)
		for v := range 10 {
			fmt.Fprintf(&b, "      V%d: value\n", v)
		}
	}
	return fileWith(b.String() + ending)
}

// Allocated bytes measure the work without a clock.
func TestWorkGrowsWithTheFile(t *testing.T) {
	work := make(map[string]uint64)
	for name, ending := range endings {
		allocated := func(services int) uint64 {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if _, err := Load(manyServices(services, ending)); (err == nil) != (ending == "") {
				t.Fatalf("%s: %v", name, err)
			}
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		work[name] = allocated(200)
		if small := allocated(50); work[name] > 5*small {
			t.Errorf("%s: %d bytes for 50 services, %d for 200", name, small, work[name])
		}
	}
	if max(work["misspelt"], work["malformed"]) > work["correct"]/3 {
		t.Errorf("a mistake is not found before the whole file is merged: %v bytes", work)
	}
}

func BenchmarkLoad(b *testing.B) {
	for _, name := range sortedKeys(endings) {
		for _, n := range []int{300, 600, 1200} {
			b.Run(fmt.Sprint(name, "/", n), func(b *testing.B) {
				opts := manyServices(n, endings[name])
				b.ReportAllocs()
				for b.Loop() {
					if _, err := Load(opts); (err == nil) != (name == "correct") {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

func TestMarkdownFence(t *testing.T) {
	const inScalar = web + "    command: |\n      ```sh\n      ls\n      ```\n"
	mustLoad(t, fileWith(inScalar))
	for text, want := range map[string]string{
		"```yaml\n" + web + "```\n":        "f:1: this is a Markdown",
		"~~~yaml\r\n" + web + "~~~":        "f:1: this is a Markdown",
		"  ```\n  services: {}\n  ```":     "f:1: this is a Markdown",
		"Try this.\n\n```\n" + web + "```": "f:3: this is a Markdown",
		inScalar + "```":                   "f:8: this is a Markdown",
		inScalar + "    user: @a\n":        "f:8: found character",
	} {
		if _, err := Load(fileWith(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q:\n got %v\nwant %s", text, err, want)
		}
	}
}

func TestUnsupportedFeaturesHaveAdvice(t *testing.T) {
	_, err := Load(fileWith(web + "    pre_start: [{command: migrate}]"))
	if err == nil || !strings.Contains(err.Error(), "service_completed_successfully") {
		t.Errorf("pre_start: got %v", err)
	}
	notes := mustLoad(t, fileWith(web+"    volumes: [{type: image, source: b, target: /b}]")).Notes
	if len(notes) != 1 || !strings.Contains(notes[0].Text, "COPY --from") {
		t.Errorf("an image mount: the notes are %v", notes)
	}
}
