package projectfiles

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
)

func TestSQLiteFileIsRefusedUnlessItsJournalIsKept(t *testing.T) {
	const database, missing, directory = "SQLite format 3\x00pages", "missing", "directory"
	above := func(kind mount.Type, target string) mount.Mount { return mount.Mount{Type: kind, Target: target} }
	for _, c := range []struct {
		name, target, content string
		readOnly              bool
		others                []mount.Mount
		refused               bool
	}{
		{name: "state", content: database, refused: true},
		{name: "state", content: database, readOnly: true},
		{name: "state", content: ""},
		{name: "state", target: "db.sqlite3", content: "", refused: true},
		{name: "app.db", content: "", refused: true},
		{name: "app.DB3", content: missing, refused: true},
		{name: "app.sqlite", content: "encrypted", refused: true},
		{name: "bolt.db", content: "another format"},
		{name: "level.db", content: directory},
		{name: "app.conf", content: ""},
		{name: "app.db", content: database, others: []mount.Mount{above(mount.TypeVolume, "/app")}},
		{name: "app.db", content: database, others: []mount.Mount{above(mount.TypeVolume, "/app/d")}, refused: true},
		{name: "app.db", content: database, refused: true,
			others: []mount.Mount{above(mount.TypeTmpfs, "/app/data"), above(mount.TypeVolume, "/app")}},
	} {
		for _, isUploaded := range []bool{true, false} {
			dir := t.TempDir()
			source, err := filepath.Join(dir, c.name), error(nil)
			if c.content == directory {
				err = os.Mkdir(source, 0o755)
			} else if c.content != missing {
				err = os.WriteFile(source, []byte(c.content), 0o644)
			}
			if err != nil {
				t.Fatal(err)
			}
			spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "app", Labels: map[string]string{}}}
			spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: append(c.others,
				mount.Mount{Type: mount.TypeBind, Source: source, Target: "/app/data/file" + c.target, ReadOnly: c.readOnly})}
			p, inspect := &Project{Stack: "s", Dir: dir, Services: []swarm.ServiceSpec{spec}}, Inspect
			node := api.NodeSources{ID: "vm1", Name: "vm1", Services: []string{"app"}, Missing: []string{source}}
			if !isUploaded {
				inspect = func(string, bool, ...string) Local { return Local{} }
			}
			if !isUploaded && c.content != missing {
				node.Missing, node.Facts = nil, map[string]api.PathFacts{source: {
					File: c.content != directory, SQLite: c.content == database, Bytes: int64(len(c.content)),
				}}
			}
			p.FindBinds(func(string, mount.Mount) (bool, bool) { return isUploaded, true }, inspect)
			d := p.Decide(api.SourcesResponse{Nodes: []api.NodeSources{node}}).decisions[0]
			if (d.fate == refused) != c.refused || c.refused && !strings.Contains(d.why, "mount that at /app/data,") {
				t.Errorf("%+v, uploaded %t: fate %d, %s", c, isUploaded, d.fate, d.why)
			}
		}
	}
}
