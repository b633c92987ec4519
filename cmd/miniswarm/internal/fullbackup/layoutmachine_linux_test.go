package fullbackup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/transfer/volumehost"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// The test binary runs under these names in a machine's namespace, which all threads of the process need.
const hostProgram, restoreProgram = "layout-host", "layout-restore"

// refusedStatus is the exit status of a restore that has refused the machine.
const refusedStatus = 3

var noLog = slog.New(slog.DiscardHandler)

func TestMain(m *testing.M) {
	switch os.Args[0] {
	case hostProgram:
		exit(serveVolumes(os.Args[1], os.Args[2]))
	case restoreProgram:
		exit(restoreVolumes(os.Args[1], os.Args[2]))
	}
	m.Run()
}

func exit(err error) {
	if err == nil {
		os.Exit(0)
	}
	fmt.Fprintln(os.Stderr, err)
	if volumecopy.CodeOf(err) != "" {
		os.Exit(refusedStatus)
	}
	os.Exit(1)
}

func isRefusal(err error) bool {
	ended, ok := errors.AsType[*exec.ExitError](err)
	return ok && ended.ExitCode() == refusedStatus
}

// serveVolumes is a node's volume host on the inherited listener. It ends with its standard input.
func serveVolumes(engineAddress, stateDir string) error {
	adapter, err := engineclient.Open(engineAddress)
	if err != nil {
		return err
	}
	listener, err := net.FileListener(os.NewFile(3, "listener"))
	if err != nil {
		return err
	}
	host := volumehost.New(engineclient.CopyEngine{Adapter: adapter}, stateDir, noLog)
	go func() { _ = host.Run(context.Background()) }()
	go func() { _ = http.Serve(listener, host) }()
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

// restoreVolumes takes the steps of "recover --all" for the volumes of the backup on standard input.
func restoreVolumes(engineAddress, key string) error {
	ctx := context.Background()
	adapter, err := engineclient.Open(engineAddress)
	if err != nil {
		return err
	}
	to, err := volumehost.NewRestore(ctx, engineclient.CopyEngine{Adapter: adapter}, "backup", false, noLog)
	if err != nil {
		return err
	}
	in, err := archive.NewReader(os.Stdin, "") // deriving the key of the seals would take most of the time
	if err != nil {
		return err
	}
	snap, err := readState(in, key)
	if err != nil {
		return err
	}
	for _, v := range in.Index().Volumes {
		if p, _ := volumecopy.FindHostPath(snap, v.Name); v.Path != "" {
			to.AtPath(p, v.Size)
		}
	}
	for _, v := range in.Index().Volumes {
		if err := to.Check(ctx, v.Name); err != nil {
			return err
		}
	}
	for part, err := in.Next(); err != io.EOF; part, err = in.Next() {
		if err == nil {
			err = to.Stage(ctx, part.Volume.Name, part.Volume.Labels, part)
		}
		if err != nil {
			return err
		}
	}
	for _, v := range in.Index().Volumes {
		if err := to.Activate(ctx, v.Name); err != nil {
			return fmt.Errorf("activate %s: %v", v.Name, err) // it is too late for a refusal
		}
	}
	return to.Close(ctx)
}

func readState(in *archive.Reader, key string) (*cluster.Snapshot, error) {
	secret, err := backup.ParseSecret(key)
	if err != nil {
		return nil, err
	}
	part, err := in.Next()
	if err != nil {
		return nil, err
	}
	_, salvaged, err := backup.Read(part, secret)
	if err != nil {
		return nil, err
	}
	return salvaged.State.Snapshot(), nil
}

// machine is a mount namespace with its own files below base.
type machine struct {
	t      *testing.T
	base   string
	calls  chan func()
	engine *layoutEngine
	// address is that of its volume host.
	address string
}

func newMachine(t *testing.T, base string) *machine {
	m := &machine{t: t, base: base, calls: make(chan func())}
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine, and the namespace with the thread
		for call := range m.calls {
			call()
		}
	}()
	t.Cleanup(func() { close(m.calls) })
	must(t, m.do(func() error { return unix.Unshare(unix.CLONE_NEWNS) }))
	must(t, m.do(func() error { return unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "") }))
	must(t, m.do(func() error { return mountDisk(base) }))
	must(t, m.do(func() error { return mountDisk(m.path("second-disk")) }))
	m.engine = newLayoutEngine(t, m.path("docker"), m.do)
	return m
}

// do calls f in the machine's namespace.
func (m *machine) do(f func() error) error {
	result := make(chan error)
	m.calls <- func() { result <- f() }
	return <-result
}

func (m *machine) path(relative string) string { return filepath.Join(m.base, relative) }

func mountDisk(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1g")
}

func (m *machine) command(program, argument string) *exec.Cmd {
	self, err := os.Executable()
	must(m.t, err)
	return &exec.Cmd{Path: self, Args: []string{program, m.engine.address, argument}}
}

func (m *machine) startHost() {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(m.t, err)
	defer listener.Close()
	inherited, err := listener.File()
	must(m.t, err)
	defer inherited.Close()
	cmd := m.command(hostProgram, m.path("state"))
	cmd.ExtraFiles, cmd.Stderr = []*os.File{inherited}, m.t.Output()
	input, err := cmd.StdinPipe()
	must(m.t, err)
	must(m.t, m.do(cmd.Start))
	m.t.Cleanup(func() { must(m.t, errors.Join(input.Close(), cmd.Wait())) })
	m.address = listener.Addr().String()
}

func (m *machine) restore(file []byte, secret backup.Secret) error {
	var output strings.Builder
	cmd := m.command(restoreProgram, secret.Text())
	cmd.Stdin, cmd.Stderr = bytes.NewReader(file), &output
	must(m.t, m.do(cmd.Start))
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%w: %s", err, &output)
	}
	return nil
}

// prepare may give a new machine some of the first one's links, disks and empty paths. It reports whether it has.
func (m *machine) prepare(l layout, random *rand.Rand) bool {
	if random.IntN(2) == 0 {
		return false
	}
	has := map[string]bool{".": true}
	m.build(l, func(p string) bool {
		isOutermost := path.Dir(p) == "."
		has[p] = isOutermost || has[path.Dir(p)] && random.IntN(2) == 0
		return has[p]
	})
	return true
}

// build gives some paths their form. A directory that a deployment has created is still empty, and makes way.
func (m *machine) build(l layout, includes func(path string) bool) {
	for _, p := range allPaths {
		_, hasVolume := m.engine.allVolumes()["files"]
		if !includes(p) || slices.Contains(volumePaths, p) && !hasVolume {
			continue
		}
		f := l.forms[p]
		// The engine refuses a subpath that leaves its volume, and resolves an absolute link on the host.
		if isSubpath := slices.Contains(volumePaths[1:], p); isSubpath && f != plain && f != disk {
			f = relativeLinkBeside
		}
		must(m.t, m.do(func() error { return m.buildPath(p, f) }))
	}
}

func (m *machine) buildPath(relative string, f form) error {
	at, unique := m.path(relative), strings.ReplaceAll(relative, "/", "-")
	if err := os.RemoveAll(at); err != nil {
		return err
	}
	parent, err := filepath.EvalSymlinks(filepath.Dir(at))
	if err != nil {
		return err
	}
	sibling := "real-" + filepath.Base(at)
	target, text := at, ""
	switch f {
	case disk:
		if !isFilePath(at) {
			return mountDisk(at)
		}
	case linkToDisk:
		target = m.path("second-disk/" + unique)
		text = target
	case relativeLinkOutside:
		target = m.path("elsewhere/" + unique)
		text, err = filepath.Rel(parent, target)
	case relativeLinkBeside:
		target, text = filepath.Join(parent, sibling), sibling
	case absoluteLinkBeside:
		target, text = filepath.Join(parent, sibling), filepath.Join(filepath.Dir(at), sibling)
	case resolvedLinkBeside:
		target = filepath.Join(parent, sibling)
		text = target
	}
	if text != "" {
		err = errors.Join(err, os.Symlink(text, at))
	}
	if isFilePath(at) {
		return errors.Join(err, os.MkdirAll(filepath.Dir(target), 0o755), os.WriteFile(target, nil, 0o644))
	}
	return errors.Join(err, os.MkdirAll(target, 0o755))
}

// provide creates what the agent and the engine create for a mount. It returns the source on the host, and whether
// the container also gets the mounts below that.
func (m *machine) provide(spec mount.Mount) (source string, isRecursive bool, err error) {
	if spec.Type == mount.TypeBind {
		return spec.Source, spec.BindOptions == nil || !spec.BindOptions.NonRecursive, nil
	}
	options := volume.CreateOptions{Name: spec.Source, Labels: spec.VolumeOptions.Labels}
	if driver := spec.VolumeOptions.DriverConfig; driver != nil {
		options.DriverOpts = driver.Options
	}
	v, err := m.engine.create(options)
	device := v.Options["device"]
	source = filepath.Join(cmp.Or(device, v.Mountpoint), spec.VolumeOptions.Subpath)
	if err == nil && (device == "" || cluster.CreatedFolder(spec) != "") {
		err = m.do(func() error { return os.MkdirAll(source, 0o755) })
	}
	return source, device == "", err // the local driver mounts with "bind", not "rbind"
}

// whileMounted calls f with what a container sees at a mount.
func (m *machine) whileMounted(spec mount.Mount, f func(at string) error) error {
	source, isRecursive, err := m.provide(spec)
	if err != nil {
		return err
	}
	return m.do(func() error {
		at, flags := m.path("container"), uintptr(unix.MS_BIND)
		if isRecursive {
			flags |= unix.MS_REC
		}
		if isFilePath(source) {
			err = os.WriteFile(at, nil, 0o644)
		} else {
			err = os.Mkdir(at, 0o755)
		}
		if err == nil {
			err = unix.Mount(source, at, "", flags, "")
		}
		if err == nil {
			err = errors.Join(f(at), unix.Unmount(at, unix.MNT_DETACH))
		}
		return errors.Join(err, os.Remove(at))
	})
}

// writtenFiles is what a replica has written through one mount: a line in each of some files.
type writtenFiles struct {
	service    string
	mount      mount.Mount
	isExcluded bool
	files      []string
}

func (w writtenFiles) line() string { return w.service + " through " + w.mount.Target + "\n" }

// write adds a line to a mounted file, or to a file in each directory that the replica sees.
func (m *machine) write(w *writtenFiles) {
	must(m.t, m.whileMounted(w.mount, func(at string) error {
		return filepath.WalkDir(at, func(p string, entry fs.DirEntry, err error) error {
			if err != nil || p != at && !entry.IsDir() {
				return err
			}
			if entry.IsDir() {
				p = filepath.Join(p, "log")
			}
			w.files = append(w.files, "."+strings.TrimPrefix(p, at))
			file, err := os.OpenFile(p, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
			if err != nil {
				return err
			}
			_, err = file.WriteString(w.line())
			return errors.Join(err, file.Close())
		})
	}))
}

// missing returns the files whose lines a replica on the machine does not find.
func (m *machine) missing(w writtenFiles) []string {
	missing := slices.Clone(w.files)
	_ = m.whileMounted(w.mount, func(at string) error { // without the source, all are missing
		missing = slices.DeleteFunc(missing, func(name string) bool {
			content, _ := os.ReadFile(filepath.Join(at, name))
			return strings.Contains(string(content), w.line())
		})
		return nil
	})
	return missing
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
