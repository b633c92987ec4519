package compose

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNotesOnPopularFiles(t *testing.T) {
	const (
		socket   = "volumes: [/var/run/docker.sock:/s, ./rules:/rules]"
		executor = socket + "\n    environment: [EXECUTOR_NETWORK=app_default]"
		kong     = "\n  kong: {image: a, container_name: supabase-kong}"
	)
	for _, c := range []struct{ keys, rules, env, want, not string }{
		{keys: executor, want: "networks.default.attachable: true"},
		{keys: executor + "\nnetworks: {default: {attachable: true}}", not: "attachable"},
		{keys: socket + kong, rules: `.appname == "supabase-kong"`, want: "app_kong.SLOT.ID"},
		{keys: socket + kong, rules: "uri: http://supabase-kong:8000", not: "mentions"},
		{keys: `volumes: ["/a:/b:ro,Z"]`, want: "z and Z are ignored"},
		{keys: "pid: host", not: "ignored"},
		{env: "export A=${A:-one}\nB=${A}\n", not: "is not set"},
		{env: "B=${A}\nA=one\n", want: "A is not set"},
	} {
		opts := fileWith(web + "    " + c.keys + "\n")
		opts.Name, opts.Dir = "app", t.TempDir()
		for name, text := range map[string]string{"rules": c.rules, ".env": c.env} {
			if err := os.WriteFile(filepath.Join(opts.Dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		got := strings.Join(each(mustLoad(t, opts).Notes, Note.String), "\n")
		if !strings.Contains(got, c.want) || c.not != "" && strings.Contains(got, c.not) {
			t.Errorf("%+v:\n%s", c, got)
		}
	}
}
