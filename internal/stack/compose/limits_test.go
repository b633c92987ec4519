package compose

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// repeated returns the format for each number from 1 to n. Its arguments are the number and the one before it.
func repeated(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "%.0[1]s"+format, "", i+1, i)
	}
	return b.String()
}

// Allocated bytes measure the work without a clock. Most of them are freed at once.
func TestLargeInputsAreRefusedEarly(t *testing.T) {
	doubling := "A0=xxxxxxxxxx\n" + repeated(40, "A%[2]d=${A%[3]d}${A%[3]d}\n")
	long := strings.Repeat("y", 500_000)
	diamond := map[string]string{"i0": web}
	for i := range 40 {
		diamond[fmt.Sprint("i", i+1)] = fmt.Sprintf("include: [i%d, i%[1]d]", i)
	}
	type files = map[string]string
	for name, c := range map[string]struct {
		text  string
		files files
		want  string
	}{
		"env_file":   {web + "    env_file: e", files{"e": doubling}, `^e:22: too large.* MiB`},
		"label_file": {web + "    label_file: e", files{"e": doubling}, `^e:22: too large`},
		".env":       {web, files{".env": doubling}, `^.env:22: too large`},
		"one name":   {web, files{".env": "A=x\n" + strings.Repeat("A=$A$A\n", 40)}, `^.env:25: too large`},
		"included .env": {
			"include: [sub/f]", files{"sub/f": web, "sub/.env": doubling}, `^sub/.env:22: too large`,
		},
		"env_file without end": {web + "    env_file: /dev/zero", nil, `^/dev/zero:1: the file is larger`},
		"include without end":  {"include: [/dev/zero]", nil, `^/dev/zero:1: the file is larger`},
		"env_file again": {
			web + "    env_file: [" + repeated(100, "%[2]d/../e,") + "]", files{"e": "A=" + long}, `^e:1: too large`,
		},
		"long variable": {
			web + "    user: " + strings.Repeat("$A", 4000), files{".env": "A=" + long},
			`^f:4: services.web.user: too large`,
		},
		"long name": {
			"name: " + long + "\n" + web + "    user: " + strings.Repeat("$COMPOSE_PROJECT_NAME", 4000), nil,
			`^f:5: .*too large`,
		},
		"variable without a value": {
			"services:\n" + repeated(100, "  s%[2]d: {image: a, environment: [A]}\n"), files{".env": "A=" + long},
			`^f:\d+: services.s\d+.environment.0: too large`,
		},
		"nested defaults": {web + "    user: " + strings.Repeat("${A:-", 50_000), nil, `^f:4: too large.* variables`},
		"long alias": {
			"x-t: &t " + long + "\n" + web + "    environment:\n" + repeated(4000, "      V%[2]d: *t\n"), nil,
			`^f:\d+: too large.* MiB`,
		},
		"long key": {web + "x-a:\n  ? " + long + "\n  : [" + strings.Repeat("1,", 4000) + "]", nil, `^f:6: too large`},
		"deep":     {web + "x-d: " + strings.Repeat("{a: ", 9000) + strings.Repeat("}", 9000), nil, `^f:4: .*deeper`},
		"deep aliases": {
			web + "x-0: &a0 1\n" + repeated(200, "x-%[2]d: &a%[2]d [*a%[3]d]\n"), nil, `^f:104: .*nested deeper`,
		},
		"huge":  {web + "x-l:\n" + strings.Repeat("  - abcdefgh\n", 700_000), nil, `^f:\d+: the file is larger`},
		"dense": {web + "x-l: [" + strings.Repeat("1,", 2_000_000) + "]", nil, `^f:4: too large`},
		"wide":  {web + "x-m:\n" + repeated(20_000, "  k%[2]d: 1\n"), nil, `^f:5: this mapping has more keys`},
		"ports": {
			web + "    ports:\n" + repeated(100, "    - {target: %[2]d, published: 1-65535}\n"), nil, `^f:6: .*large`,
		},
		"includes": {"include: [i40]", diamond, `^i\d+:1: include.1: too large`},
		"extends": {
			web + "    user: " + long + "\n" + repeated(4000, "  s%[2]d: {extends: web}\n"), nil,
			`^f:\d+: services.s\d+.extends: too large`,
		},
		"chain of extends": {
			"services:\n  a: {extends: s200}\n  s0: {image: a}\n" + repeated(200, "  s%[2]d: {extends: s%[3]d}\n"), nil,
			`^f:\d+: .*in a chain`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			if err := os.Mkdir("sub", 0o700); err != nil {
				t.Fatal(err)
			}
			for name, text := range c.files {
				if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			opts := fileWith(c.text)
			opts.Dir, _ = os.Getwd()
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, err := Load(opts)
			runtime.ReadMemStats(&after)
			if err == nil || !regexp.MustCompile(c.want).MatchString(err.Error()) {
				t.Errorf("got %.300v, want %s", err, c.want)
			}
			if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; mb > 500 {
				t.Errorf("%d MB were allocated", mb)
			}
		})
	}
}

func TestLimitsLieAboveLargeStacks(t *testing.T) {
	opts := manyServices(8000, "")
	if _, err := newStack(opts).parse(opts.Files[0]); err != nil {
		t.Error(err)
	}
}

// Released versions take a million values.
func TestAStackMayHaveAMillionValues(t *testing.T) {
	thousand := "x-a: &a [" + strings.Repeat("1,", 999) + "]\n"
	for lists, fits := range map[int]bool{990: true, 1000: false} {
		var root yaml.Node
		if err := yaml.Unmarshal([]byte(thousand+repeated(lists, "x-%[2]d: *a\n")), &root); err != nil {
			t.Fatal(err)
		}
		if err := new(inputfile.Budget).AddNode(&root); (err == nil) != fits {
			t.Errorf("%d lists: %v", lists, err)
		}
	}
}
