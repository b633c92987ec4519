package fullbackup

import (
	"archive/tar"
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// manager is a fake that serves volumes whose names say what is wrong with them.
func manager() http.Handler {
	mux := http.NewServeMux()
	var seen sync.Map
	failsOnce := func(name, prefix string) bool {
		_, again := seen.LoadOrStore(prefix+name, true)
		return strings.HasPrefix(name, prefix) && !again
	}
	mux.HandleFunc(string(api.VolumeContents), func(w http.ResponseWriter, r *http.Request) {
		name := r.PathValue("name")
		name = strings.TrimPrefix(name, "declared-")
		info := volumecopy.Info{Exists: name != "gone", Elsewhere: name == "nfs"}
		info.Bytes, info.Free = 1, volumecopy.Headroom+2 // space for copies of two volumes
		if r.PathValue("id") == "full" {
			info.Free = 0
		}
		info.Users = []volumecopy.User{{Running: true, Writes: !strings.HasPrefix(name, "static")}}
		if name == "nfs" || name == "hidden" {
			info.Unsupported = "it cannot be read"
		}
		if name == "down" || failsOnce(name, "electing") {
			httpapi.WriteError(w, apierror.Unavailable("node a is down"))
		} else {
			httpapi.WriteJSON(w, http.StatusOK, info)
		}
	})
	mux.HandleFunc(string(api.ExportVolume), func(w http.ResponseWriter, r *http.Request) {
		link, err := volumecopy.Accept(w, r)
		if err != nil {
			return
		}
		defer link.Close()
		if failsOnce(r.PathValue("name"), "early") {
			return
		}
		_ = link.Send(api.ArchivePlan{Outdated: r.PathValue("name") == "moved"})
		for retry := httpapi.Flag(r, "synchronized"); retry; {
			retry, _ = link.WaitAt(volumecopy.Barrier{Stage: volumecopy.StageCaptured, TooBusy: r.PathValue("name") == "busy"})
		}
		for _, name := range append([]string{r.PathValue("name")}, r.URL.Query()["with"]...) {
			out := tar.NewWriter(link)
			if name != "busy" {
				_ = out.WriteHeader(&tar.Header{Name: "./", Typeflag: tar.TypeDir})
			}
			if failsOnce(name, "midway") || name == "flapping" {
				return
			}
			if name == "busy" || name == "cut" {
				err = volumecopy.Refuse(volumecopy.TooBusy, "it did not keep still")
				break
			}
			_ = out.Close()
		}
		_ = link.Reply(volumecopy.Response{}, err)
		link.Finish()
	})
	return mux
}

func connect(t *testing.T) client.APIClient {
	server := httptest.NewServer(manager())
	t.Cleanup(server.Close)
	cl, err := daemonclient.New("tcp://"+server.Listener.Addr().String(), "test")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cl.Close() })
	return cl
}

func TestABackupOfTenStacksFitsOnOneScreen(t *testing.T) {
	var said strings.Builder
	r := newRun(connect(t), Options{Stderr: &said})
	for i := range 30 {
		r.plan.Groups = append(r.plan.Groups, []archive.Volume{
			{Name: fmt.Sprint("db", i), NodeID: "a"}, {Name: fmt.Sprint("dir", i), NodeID: "a", Path: fmt.Sprint("/", i)},
		})
		r.result.LeftOut = append(r.result.LeftOut, archive.Omission{What: fmt.Sprint("app:", i), Why: contents.WhyRegistry},
			archive.Omission{What: fmt.Sprint("/conf", i), Why: "on the host"})
	}
	r.result.ImageBytes = 1
	volumes, batches, _ := r.inspect(t.Context())
	r.out, _ = archive.NewWriter(new(bytes.Buffer), "a passphrase", archive.Index{Volumes: volumes}, true)
	err := r.saveBatches(t.Context(), batches)
	const stateLines = 4 // which the command adds
	text := said.String() + r.result.Summarize()
	rows := len(regexp.MustCompile(`.{1,80}\n?|\n`).FindAllString(text, -1))
	for part, n := range map[string]int{"30 of 60": 1, "60 of 60": 1, "/conf2 and 27 more": 1, "app:": 0} {
		if err != nil || rows+stateLines > 24 || strings.Count(text, part) != n {
			t.Fatalf("%v; want %q %d times in 24 lines:\n%s", err, part, n, text)
		}
	}
}

func TestAVolumeThatCannotBeReadFailsTheBackup(t *testing.T) {
	cl := connect(t)
	save := func(groups string, o Options) string {
		plan := contents.Plan{Devices: map[string]bool{}, Removed: map[string]bool{"lost": true}}
		for group := range strings.FieldsSeq(groups) {
			var volumes []archive.Volume
			for volume := range strings.SplitSeq(group, "+") {
				name, node, _ := strings.Cut(volume, "@")
				node = cmp.Or(node, "a")
				v := archive.Volume{Name: strings.TrimPrefix(name, "/"), Node: node, NodeID: node}
				if v.Name != name {
					v.Path = name
				}
				volumes = append(volumes, v)
				plan.Devices[name] = strings.HasPrefix(name, "declared-")
			}
			plan.Groups = append(plan.Groups, volumes)
		}
		var file, said bytes.Buffer
		o.Stderr = &said
		r := newRun(cl, o)
		r.unreachable["d"] = true
		r.plan = plan
		volumes, batches, err := r.inspect(t.Context())
		if err == nil {
			r.out, err = archive.NewWriter(&file, "a passphrase", archive.Index{Volumes: volumes}, true)
		}
		if err != nil || r.refuseIncomplete() != nil || r.saveBatches(t.Context(), batches) != nil ||
			r.writeEnd() != nil {
			return "no backup"
		}
		checked, err := Check(&file, backup.Secret{})
		var missing []string
		for _, o := range checked.Missing {
			if o.Volume == "busy" && !strings.Contains(said.String(), "it did not keep still") {
				t.Errorf("%s: no warning while reading: %s", groups, &said)
			}
			missing = append(missing, o.Volume)
		}
		inconsistent := len(checked.Inconsistent) > 0
		text := fmt.Sprint(batches, names(checked.Volumes), missing, err, inconsistent)
		for _, v := range checked.Volumes {
			if strings.Contains(v.Dir, "~") {
				text += " " + v.Dir
			}
		}
		for _, o := range checked.LeftOut {
			text += " " + o.What
		}
		return text
	}
	for _, c := range []struct {
		groups string
		o      Options
		want   string
	}{
		{"db+log nfs web", Options{}, "[2 1] [db log web] [] <nil> false"},
		{"down@d gone+db hidden busy+log moved web", Options{},
			"[1 2 1 1] [db web] [down gone hidden busy log moved] <nil> false"},
		{"lost@lost", Options{}, "[] [] [lost] <nil> false"},
		{"declared-db declared-nfs declared-gone declared-hidden", Options{},
			"[1] [declared-db] [declared-hidden] <nil> false"},
		{"db1+db2@b+log1 web", Options{}, "[3 1] [db1 log1 db2 web] [] <nil> false"},
		{"db1+db2@full+log1", Options{}, "[2 1] [db1 log1 db2] [] <nil> true"},
		{"db1+log1+wal1+db2@b", Options{}, "[3 1] [db1 log1 wal1 db2] [] <nil> true"},
		{"db1+busy@b+moved@c+down@d+db2@e", Options{}, "[4] [db1 db2] [down busy moved] <nil> false"},
		{"db1+db2@full", Options{Command: "restic"}, "no backup"},
		{"db1+db2@full", Options{Command: "restic", KeepIncomplete: true}, "[1 1] [db1 db2] [] <nil> true"},
		{"static1+static2@full", Options{}, "[2] [static1 static2] [] <nil> false"},
		{"electing db+early@b", Options{Command: "restic"}, "[1 2] [electing db early] [] <nil> false"},
		{"web log+midway@b+db@c", Options{Command: "restic"}, "[1 3] [web log midway db] [] <nil> false " +
			"volumes/log~retry/ volumes/midway~retry/"},
		// Names that begin with a slash are host directories.
		{"db+/dir", Options{}, "[2] [db dir] [] <nil> false"},
		{"db+/down@d+/hidden+/gone+/lost@lost", Options{}, "[1] [db] [down hidden gone lost] <nil> false"},
		{"db+/down@d", Options{Command: "restic"}, "no backup"},
		{"db+/cut web", Options{Command: "restic"}, "no backup"},
		{"/flapping web", Options{Command: "restic"}, "no backup"},
		{"/busy+db web", Options{}, "[2 1] [web] [busy db] <nil> false"},
		{"db+/dir@full", Options{}, "[1 1] [db dir] [] <nil> true"},
		{"busy+/dir", Options{Command: "restic"}, "no backup"},
		{"flapping web", Options{}, "no backup"},
		{"cut web", Options{}, "no backup"},
		{"busy web", Options{Command: "restic"}, "no backup"},
		{"busy web", Options{Command: "restic", KeepIncomplete: true}, "[1 1] [web] [busy] <nil> false"},
	} {
		t.Run(c.groups, func(t *testing.T) {
			t.Parallel()
			if got := save(c.groups, c.o); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestAPartialBackupOfAnEarlierReleaseIsIncomplete(t *testing.T) {
	var file bytes.Buffer
	out, err := archive.NewWriter(&file, "a passphrase", archive.Index{}, true)
	if err == nil {
		err = out.Close(archive.End{
			Unsaved: []archive.Omission{{What: "/photos"}}, LeftOut: []archive.Omission{{What: "a link"}},
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	r, err := Check(&file, backup.Secret{})
	if err != nil || len(r.Missing) != 1 || len(r.LeftOut) != 1 || r.Err() == nil {
		t.Errorf("got %+v, %v", r, err)
	}
}
