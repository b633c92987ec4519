package projectmounts

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

func (n *node) run(user *syscall.Credential, input string, args ...string) string {
	n.t.Helper()
	cmd := exec.CommandContext(n.t.Context(), args[0], args[1:]...)
	cmd.Dir, cmd.Stdin, cmd.SysProcAttr = "/", strings.NewReader(input), &syscall.SysProcAttr{Credential: user}
	out, err := cmd.CombinedOutput()
	if err != nil {
		n.t.Fatalf("%v: %v: %s", args, err, out)
	}
	return string(out)
}

func (n *node) expectWithheld(dir string) {
	n.t.Helper()
	before, err := projectfiles.List(n.data())
	check := n.deployDirectory(dir)
	after, afterErr := projectfiles.List(n.data())
	if n.must(err, afterErr); check.Obstacle == "" || !maps.Equal(before, after) {
		n.t.Fatalf("the local data has reached the volume: %+v", check)
	}
}

func TestLocalPostgresDoesNotDamageTheVolume(t *testing.T) {
	need.Time(t)
	need.Root(t, "pg_ctlcluster")
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		t.Fatal("Debian's package postgresql is missing; install it, or skip this test with -short")
	}
	n, laptop, nobody := newNode(t), t.TempDir(), &syscall.Credential{Uid: 65534, Gid: 65534}
	sql := func(dir, statements string) string {
		server := filepath.Dir(found[0]) + "/postgres"
		return n.run(nobody, statements+"\n", server, "--single", "-F", "-D", dir, "postgres")
	}
	n.must(os.Chmod(filepath.Dir(laptop), 0o755), os.Chown(laptop, 65534, 65534))
	n.run(nobody, "", found[0], "--no-sync", "--no-locale", "--wal-segsize=1", laptop)
	sql(laptop, "create table t(v text)")
	n.must(n.start(n.sendDirectory(laptop), unadapted))
	sql(n.data(), "insert into t values('production')")

	// An edit of a setting arrives, and stays readable although its owner is the editor.
	n.write(laptop, "postgresql.conf=work_mem=7MB")
	n.must(os.Chown(laptop+"/postgresql.conf", 1000, 1000))
	n.deployDirectory(laptop)
	n.must(os.Chown(laptop+"/postgresql.conf", 65534, 65534))

	n.write(laptop, "postmaster.pid=1")
	n.expectWithheld(laptop)
	n.must(os.Remove(laptop + "/postmaster.pid"))
	n.write(laptop, "postgresql.auto.conf=work_mem=8MB")
	n.expectWithheld(laptop)
	sql(laptop, "drop table t\ncreate table u(v int)\nalter system set work_mem='9MB'")
	n.expectWithheld(laptop)
	if out := sql(n.data(), "select v || current_setting('work_mem') from t"); !strings.Contains(out, "production7MB") {
		t.Error(out)
	}
}

func TestLocalSQLiteLogDoesNotDamageTheVolume(t *testing.T) {
	need.Programs(t, "sqlite3")
	const keepLog = ".dbconfig no_ckpt_on_close on\n"
	// If only one side keeps its log, the two sides change different files.
	for _, c := range []struct{ local, production string }{{keepLog, ""}, {"", keepLog}, {keepLog, keepLog}} {
		n, laptop := newNode(t), t.TempDir()
		sql := func(dir, statements string) string { return n.run(nil, statements, "sqlite3", dir+"/app.db") }
		sql(laptop, "pragma journal_mode=wal; create table t(v);")
		n.must(n.start(n.sendDirectory(laptop), unadapted))
		sql(n.data(), c.production+"insert into t values('production');")
		sql(laptop, c.local+"drop table t;")
		n.expectWithheld(laptop)
		n.write(laptop, "app.py=2")
		n.deployDirectory(laptop)
		got := sql(n.data(), "pragma integrity_check; select v, readfile('"+n.data()+"/app.py') from t;")
		if got != "ok\nproduction|2\n" {
			t.Errorf("%q: %s", c, got)
		}
	}
}
