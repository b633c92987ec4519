//go:build linux && !client

package dockercli

import (
	"archive/tar"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"golang.org/x/sys/unix"
)

// The tests write a tree as words: "dir/", "file=content", "link->target" and "name=>file" for a hard link. A mode may
// follow a colon.
func headerOf(word string) (h tar.Header, content string) {
	h = tar.Header{Mode: 0o755, Uid: 1234, Gid: 1234, ModTime: time.Unix(1e9, 5), Format: tar.FormatPAX}
	word, mode, _ := strings.Cut(word, ":")
	fmt.Sscanf(mode, "%o", &h.Mode)
	var is bool
	if h.Name, h.Linkname, is = strings.Cut(word, "->"); is {
		h.Typeflag = tar.TypeSymlink
	} else if h.Name, h.Linkname, is = strings.Cut(word, "=>"); is {
		h.Typeflag = tar.TypeLink
	} else if h.Name, content, is = strings.Cut(word, "="); is {
		h.Typeflag, h.Size = tar.TypeReg, int64(len(content))
	} else {
		h.Typeflag = tar.TypeDir
	}
	return h, content
}

func listTree(t *testing.T, dir string) string {
	var words []string
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
		case d.IsDir():
			words = append(words, name+"/")
		case d.Type() == fs.ModeSymlink:
			target, _ := os.Readlink(filepath.Join(dir, name))
			words = append(words, name+"->"+target)
		default:
			content, _ := os.ReadFile(filepath.Join(dir, name))
			words = append(words, name+"="+string(content))
		}
		return err
	}))
	return strings.Join(words, " ")
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serveArchives fakes the daemon. For a path in the task, it returns a tree whose first entry is that path.
func serveArchives(t *testing.T, trees map[string]string) (host string) {
	ln, err := net.Listen("unix", fmt.Sprintf("@copy-test-%d-%p", os.Getpid(), &trees)) // open to every user
	check(t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.Contains(r.URL.Path, "/services/"):
			http.NotFound(w, r)
		case strings.HasSuffix(r.URL.Path, "/archive"):
			words := strings.Fields(trees[r.URL.Query().Get("path")])
			first, _ := headerOf(words[0])
			stat, _ := json.Marshal(container.PathStat{
				Name: "../outside", Mode: first.FileInfo().Mode(), LinkTarget: first.Linkname,
			})
			w.Header().Set("X-Docker-Container-Path-Stat", base64.StdEncoding.EncodeToString(stat))
			archive := tar.NewWriter(w)
			for _, word := range words {
				if word == "CUT" {
					return
				}
				h, content := headerOf(word)
				_ = archive.WriteHeader(&h)
				_, _ = io.WriteString(archive, content)
			}
			_ = archive.Close()
		default:
			fmt.Fprint(w, "{}")
		}
	})}
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(func() { _ = server.Close() })
	return "unix://" + ln.Addr().String()
}

func runCopy(t *testing.T, trees map[string]string, args string) (output string, err error) {
	var out strings.Builder
	e := Env{Stdin: io.NopCloser(strings.NewReader("")), Stdout: &out, Stderr: &out, Host: serveArchives(t, trees)}
	nouns := Nouns()
	service := nouns[slices.IndexFunc(nouns, func(n Noun) bool { return n.Name == "service" })]
	err = service.Run(t.Context(), e, strings.Fields("cp "+args))
	return out.String(), err
}

func TestCopyFromAReplicaHasDockersForms(t *testing.T) {
	trees := map[string]string{
		"/f": "f=1", "/other": "other=2", "/r": "r/ r/a=1 r/b=>r/a r/l->/etc", "r/": "r/ r/a=1", "/r/.": "./ ./a=1",
		"/": "/ /bin/ /bin/sh=1", "/link": "link->/f", "/dirlink": "dirlink->/r", "/new/r": "r/ r/a=2 r/c=3 r/l=4",
		"/file/r": "r=1", "/cut": "cut/ CUT",
	}
	for _, c := range []struct{ copies, want, refusal string }{
		{"web:/f x", "x=1", ""},
		{"web:/f .", "f=1", ""},
		{"web:/f x; web:/other x", "x=2", ""},
		{"web:/f x/", "", "no such directory"},
		{"web:/f x/y", "", "does not exist"},
		{"web:/r x", "x/ x/a=1 x/b=1 x/l->/etc", ""},
		{"web:r/ x/", "x/ x/a=1", ""},
		{"web:r/ x; web:r/ x", "x/ x/a=1 x/r/ x/r/a=1", ""},
		{"web:/r/. x; web:/r/. .", "a=1 x/ x/a=1", ""},
		{"web:/ x; web:/ .", "bin/ bin/sh=1 x/ x/bin/ x/bin/sh=1", ""},
		{"web:/r .; web:/new/r .", "r/ r/a=2 r/b=1 r/c=3 r/l=4", ""},
		{"web:/f x; web:/r x", "x=1", "cannot copy a directory to the file x"},
		{"web:r/ .; web:/file/r .", "r/ r/a=1", "cannot replace the directory"},
		{"web:/file/r .; web:r/ .", "r=1", "cannot replace the file"},
		{"web:/link .", "link->/f", ""},
		{"-L web:/link .; -L web:/link x; -L web:/f .", "f=1 link=1 x=1", ""},
		{"-L web:/dirlink .", "dirlink/ dirlink/a=1 dirlink/b=1 dirlink/l->/etc", ""},
		{"-a web:/f .", "f=1", ""},
		{"web:/cut .", "cut/", "is incomplete: unexpected end of data"},
	} {
		t.Run(c.copies, func(t *testing.T) {
			t.Chdir(t.TempDir())
			var err error
			for args := range strings.SplitSeq(c.copies, ";") {
				check(t, err)
				_, err = runCopy(t, trees, args)
			}
			if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("the error is %v, want %q", err, c.refusal)
			}
			if got := listTree(t, "."); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
	if out, err := runCopy(t, trees, "web:/other -"); err != nil || !strings.Contains(out, "ustar") {
		t.Errorf("the destination - gives %q, %v", out, err)
	}
}

func TestCopyFromAReplicaWritesOnlyAtItsDestination(t *testing.T) {
	// Each step is what the replica sends for /r, and the destination. OUT is the directory beside the destination.
	for name, steps := range map[string][][2]string{
		"a directory becomes a link during the copy": {{"r/ r/z->OUT r/z/keep=x", "dest"}},
		"the same with a relative link":              {{"r/ r/z->../outside r/z/keep=x", "new"}},
		"a link and then a directory":                {{"r/ r/z->OUT r/z/:700 r/z/keep=x", "dest"}},
		"the copy itself is a link":                  {{"r->OUT r/keep=x", "new"}},
		"dots":                                       {{"r/ r/../../outside/keep=x", "dest"}},
		"an absolute name":                           {{"r/ OUT/keep=x", "dest"}},
		"a name that nobody asked for":               {{"r=1 outside/keep=x", "."}},
		"the same beside a new name":                 {{"r=1 outside/keep=x", "new"}},
		"a hard link to a neighbour":                 {{"r/ r/h=>outside/keep", "."}},
		"a hard link through a link":                 {{"r/ r/z->../outside r/h=>r/z/keep", "."}},
		"an earlier link in the tree":                {{"r/ r/z->OUT", "dest"}, {"r/ r/z/keep=x", "dest"}},
		"an earlier link as the file":                {{"r->OUT/keep", "dest/r"}, {"r=x", "dest/r"}},
		"an earlier link to nothing":                 {{"r->OUT/new", "dest/r"}, {"r=x", "dest/r"}},
		"an earlier link as the directory":           {{"r->OUT", "dest/r"}, {"r/ r/keep=x", "dest/r"}},
		"the same with a slash":                      {{"r->OUT", "dest/r"}, {"r=x", "dest/r/"}},
		"an earlier link on the way":                 {{"r/ r/z->OUT", "dest"}, {"r=x", "dest/r/z/keep"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Chdir(dir)
			check(t, os.Mkdir("dest", 0o755))
			check(t, os.Mkdir("outside", 0o755))
			check(t, os.WriteFile("outside/keep", []byte("mine"), 0o600))
			var err error
			for _, step := range steps {
				check(t, err)
				tree := strings.ReplaceAll(step[0], "OUT", dir+"/outside")
				_, err = runCopy(t, map[string]string{"/r": tree}, "web:/r "+step[1])
			}
			var keep unix.Stat_t
			check(t, unix.Stat("outside/keep", &keep))
			if got := listTree(t, "outside"); got != "keep=mine" || keep.Nlink != 1 || err == nil {
				t.Errorf("outside is %q with %d names, and the error is %v", got, keep.Nlink, err)
			}
		})
	}
}

func TestCopyFromAReplicaFollowsTheUsersOwnLinkToADirectory(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(t.TempDir())
	check(t, os.Symlink(dir, "backups"))
	for _, to := range []string{"backups/", "backups/today"} {
		_, err := runCopy(t, map[string]string{"/f": "f=1"}, "web:/f "+to)
		check(t, err)
	}
	if got := listTree(t, dir); got != "f=1 today=1" {
		t.Errorf("got %q", got)
	}
}

func TestCopiesBelongToTheUserAndGiveNoRights(t *testing.T) {
	t.Chdir(t.TempDir())
	check(t, os.Chmod(".", 0o777|fs.ModeSticky)) // like /tmp
	t.Setenv("DOCKER_CONFIG", ".")
	user := os.Getuid()
	if user == 0 { // only this thread becomes another user, and it ends with the test
		user = 65534
		runtime.LockOSThread()
		check(t, unix.Setfsuid(user))
		defer unix.Setfsuid(0)
	}
	_, err := runCopy(t, map[string]string{"/r/.": "./:700 ./d/:2750 ./d/su=1:6755 ./secret=1:400"}, "-a web:/r/. .")
	check(t, err)
	for name, mode := range map[string]uint32{".": 0o1777, "d": 0o2750, "d/su": 0o755, "secret": 0o400} {
		var stat unix.Stat_t
		check(t, unix.Stat(name, &stat))
		if stat.Mode&0o7777 != mode || name != "." && (int(stat.Uid) != user || stat.Mtim.Sec != 1e9) {
			t.Errorf("%s has the mode %o, the owner %d and the time %d", name, stat.Mode, stat.Uid, stat.Mtim.Sec)
		}
	}
}
