package lab

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// removeTimeout limits the removal after an Up that failed or was cancelled.
const removeTimeout = 60 * time.Second

//go:embed boot.sh
var bootScript []byte

// Lab is one lab on this machine. It holds only constants; every call reads the rest from the lab's directory. Its
// methods are safe for concurrent use.
type Lab struct {
	name, dir string
	subnet    netip.Prefix
	opts      Options
	// children waits for the processes this Lab has started, so that they leave no zombies behind while the
	// program that started them lives on. Each of them ends at the latest in Down.
	children *sync.WaitGroup
}

// Up creates a lab and returns when the engine of every host responds, and the daemons and the cluster if opts ask for
// them. Up writes its progress to w, which may be nil. If Up fails or ctx ends, the lab is removed again. Up returns
// ErrExists if a lab of that name is running, and removes the remains of one that is not.
func Up(ctx context.Context, opts Options, w io.Writer) (*Lab, error) {
	opts, err := opts.complete()
	if err != nil {
		return nil, err
	}
	if err := Check(); err != nil {
		return nil, err
	}
	if opts.MiniswarmBinary != "" {
		if _, err := os.Stat(opts.MiniswarmBinary); err != nil && !opts.NoDaemon {
			return nil, fmt.Errorf("cannot find the miniswarm binary, which the hosts run too: %w; "+
				"it may have been moved or deleted, so run it again by its full path", err)
		}
	}
	say := newProgress(w)
	l, err := reserve(ctx, opts, say)
	if err != nil {
		return nil, err
	}
	if err := l.build(ctx, say); err != nil {
		if ctx.Err() != nil { // what was killed for it says so in its own way
			err = errors.Join(err, ctx.Err())
			say("interrupted; removing the lab %q", l.name)
		} else {
			say("a step failed; removing the lab %q", l.name)
		}
		removal, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx),
			removeTimeout, timeoutCause(removeTimeout))
		defer cancel()
		downErr := l.Down(removal)
		if downErr != nil && errors.Is(err, context.Canceled) { // after Ctrl-C, commands print no error
			say("%v", downErr)
		}
		err = errors.Join(fmt.Errorf("cannot create lab %q: %w", l.name, err), downErr)
		if ctx.Err() != nil {
			return nil, err
		}
		return nil, withHint(err, "Try again. If a process was killed or too slow, "+
			"this machine may be short of memory or CPUs: use fewer --nodes.")
	}
	return l, nil
}

// Open returns an existing lab, running or not. An empty root means DefaultRoot.
func Open(root, name string) (*Lab, error) {
	dir, err := absolute(filepath.Join(rootOr(root), name))
	if err != nil {
		return nil, fmt.Errorf("cannot read lab %q: %w", name, err)
	}
	r, err := readRecord(dir)
	if err != nil {
		return nil, err
	}
	return opened(dir, r), nil
}

// List opens all labs below root, in order of name. An empty root means DefaultRoot.
func List(root string) ([]*Lab, error) {
	entries, err := os.ReadDir(rootOr(root))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot list labs: %w", err)
	}
	var all []*Lab
	for _, e := range entries {
		l, err := Open(root, e.Name())
		if errors.Is(err, ErrNotFound) || !e.IsDir() {
			continue
		}
		if err != nil {
			return all, err
		}
		all = append(all, l)
	}
	return all, nil
}

// Remove removes a lab in any state: running, half built by a run that was killed, or only a directory. It returns
// ErrNotFound if there is no such directory, or one that is not a lab's. An empty root means DefaultRoot.
func Remove(ctx context.Context, root, name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("%w: %q", ErrNotFound, name)
	}
	dir, err := absolute(filepath.Join(rootOr(root), name))
	if err != nil {
		return fmt.Errorf("cannot remove lab %q: %w", name, err)
	}
	if !isLab(dir) {
		return fmt.Errorf("%w: %q", ErrNotFound, name)
	}
	if err := Check(); err != nil {
		return err
	}
	unlock, err := lock(ctx, filepath.Join(dir, lockFile))
	if err != nil {
		return withHint(fmt.Errorf("cannot remove lab %q: %w", name, err),
			"If another 'miniswarm lab' command is working on this lab, wait for it or stop it. Then try again.")
	}
	defer unlock()
	return removeAll(ctx, dir)
}

// Down removes the lab: processes, containers, namespaces, devices, cgroups and its directory. It removes as
// much as it can and may be called again.
func (l *Lab) Down(ctx context.Context) error {
	err := Remove(ctx, filepath.Dir(l.dir), l.name)
	if errors.Is(err, ErrNotFound) {
		err = nil
	}
	if err == nil {
		l.children.Wait()
	}
	return err
}

func rootOr(root string) string {
	return cmp.Or(root, DefaultRoot)
}

// absolute is [filepath.Abs] with an error for users.
func absolute(path string) (string, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return "", fmt.Errorf("%s is relative to the current directory, which cannot be found: %w; "+
			"change to a directory that exists", path, err)
	}
	return abs, nil
}

// flagsOf returns the flags that select the lab in dir, for commands in messages.
func flagsOf(dir string) string {
	flags := "--name " + filepath.Base(dir)
	if root := filepath.Dir(dir); root != DefaultRoot {
		flags += " --state-dir " + root
	}
	return flags
}

func opened(dir string, r *record) *Lab {
	return &Lab{name: r.Name, dir: dir, subnet: r.Subnet, opts: r.Options, children: new(sync.WaitGroup)}
}

// reserve writes the record of the new lab, with its subnet and hosts, before anything else exists. So a later run can
// remove whatever this one leaves.
func reserve(ctx context.Context, opts Options, say progressFunc) (*Lab, error) {
	dir := filepath.Join(opts.StateDir, opts.Name)
	if _, err := os.Lstat(dir); err == nil && !isLab(dir) {
		return nil, fmt.Errorf("cannot create lab %q: %s exists and is not a lab; choose another --name or --state-dir",
			opts.Name, dir)
	}
	if err := os.MkdirAll(opts.StateDir, 0o755); err != nil {
		return nil, fmt.Errorf("cannot create lab %q: %w", opts.Name, err)
	}
	// Two labs that start together must not choose the same subnet. The lock is in the default root even if the lab is
	// not.
	if err := os.MkdirAll(DefaultRoot, 0o755); err != nil {
		return nil, fmt.Errorf("cannot create lab %q: %w; all labs share a lock in that directory, "+
			"so it must be writable even with --state-dir", opts.Name, err)
	}
	unlock, err := lock(ctx, filepath.Join(DefaultRoot, ".lock"))
	if err != nil {
		return nil, fmt.Errorf("cannot create lab %q: take the lock that all labs share: %w", opts.Name, err)
	}
	defer unlock()

	if r, err := readRecord(dir); err == nil && r.up() && (r.Owner.PID == 0 || r.Owner.alive()) {
		return nil, fmt.Errorf("cannot create lab %q: %w; choose another --name, "+
			"or remove it with 'miniswarm lab down %s'", opts.Name, ErrExists, flagsOf(dir))
	}
	if isLab(dir) {
		say("removing what is left of an earlier lab %q", opts.Name)
		if err := removeAll(ctx, dir); err != nil {
			return nil, fmt.Errorf("no new lab was created: %w", err)
		}
	}
	taken, err := sweep(ctx, opts.StateDir, say)
	if err != nil {
		return nil, err
	}
	subnet, err := freeSubnet(ctx, taken)
	if err != nil {
		return nil, fmt.Errorf("cannot create lab %q: %w", opts.Name, err)
	}

	self, err := processByPID(os.Getpid())
	if err != nil {
		return nil, fmt.Errorf("cannot create lab %q: this command cannot look up its own process: %w; "+
			"the lab needs Linux's proc file system on /proc", opts.Name, err)
	}
	r := &record{Name: opts.Name, Created: time.Now(), BootID: bootID(), Subnet: subnet, Options: opts, Builder: self}
	if opts.Ephemeral {
		r.Owner = self
	}
	for n := 1; n <= opts.Nodes; n++ {
		r.Hosts = append(r.Hosts, hostRecord{
			Name: hostName(n), Addr: hostAddr(subnet, n), Manager: n <= opts.Managers,
			EngineDir: cmp.Or(opts.HostEngines[hostName(n)], opts.Engine),
		})
	}
	// The directory appears in one step, with lab.json: without it, no later run would recognise a lab.
	staging := filepath.Join(opts.StateDir, temporaryPrefix+"new")
	err = errors.Join(
		os.RemoveAll(staging),
		os.Mkdir(staging, 0o755),
		os.WriteFile(filepath.Join(staging, bootFile), bootScript, 0o755),
		os.WriteFile(filepath.Join(staging, runcFile), runcScript, 0o755),
		writeRecord(staging, r),
	)
	if err == nil {
		err = os.Rename(staging, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot create lab %q: %w", opts.Name, err)
	}
	return opened(dir, r), nil
}

// sweep removes the ephemeral labs whose owner has ended, and returns the subnets of the others.
func sweep(ctx context.Context, root string, say progressFunc) ([]netip.Prefix, error) {
	var taken []netip.Prefix
	for _, root := range slices.Compact([]string{DefaultRoot, root}) {
		here, err := sweepRoot(ctx, root, say)
		if err != nil {
			return nil, err
		}
		taken = append(taken, here...)
	}
	return taken, nil
}

// sweepRoot is sweep for one directory. Users choose it, so it may contain other files, which stay.
func sweepRoot(ctx context.Context, root string, say progressFunc) (taken []netip.Prefix, err error) {
	entries, err := os.ReadDir(root)
	if err != nil {
		return nil, fmt.Errorf("cannot list labs: %w", err)
	}
	for _, e := range entries {
		dir := filepath.Join(root, e.Name())
		if e.IsDir() && strings.HasPrefix(e.Name(), temporaryPrefix) {
			if err := os.RemoveAll(dir); err != nil {
				return nil, fmt.Errorf("no new lab was created: files of an earlier lab are left: %w; "+
					"unmount what 'findmnt' shows below %s, if anything, delete that directory, then try again",
					err, dir)
			}
			continue
		}
		r, err := readRecord(dir)
		if err != nil {
			continue // not a lab, or one whose record is beyond reading: `lab down` is for that
		}
		if r.Owner.PID != 0 && !r.Owner.alive() {
			say("removing lab %q: the process that created it has exited", r.Name)
			if err := removeAll(ctx, dir); err != nil {
				return nil, fmt.Errorf("no new lab was created: %w", err)
			}
			continue
		}
		taken = append(taken, r.Subnet)
	}
	return taken, nil
}

// build starts everything that the record lists.
func (l *Lab) build(ctx context.Context, say progressFunc) error {
	start := time.Now()
	if err := l.fabric().create(ctx); err != nil {
		return err
	}
	hosts, err := l.Hosts()
	if err != nil {
		return err
	}
	say("network %s, this machine has address %s", l.subnet, l.fabric().machine())
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := l.startRegistry(gctx); err != nil {
			return err
		}
		say("registry %s", l.Registry())
		return nil
	})
	for _, h := range hosts {
		g.Go(func() error {
			if err := l.startHost(gctx, h.Name); err != nil {
				return err
			}
			say("%s %s is up (%.1f s)", h.Name, h.Addr, time.Since(start).Seconds())
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if l.opts.Cluster {
		if err := l.formCluster(ctx, hosts, say); err != nil {
			return err
		}
	}
	return l.update(ctx, func(r *record) error { r.Builder = process{}; return nil })
}

// removeAll removes everything that belongs to the lab in dir. The directory goes last, so that a failed removal can be
// repeated.
func removeAll(ctx context.Context, dir string) error {
	var errs []error
	var recorded []process // processesOfLab can miss them while they start
	if r, err := readRecord(dir); err == nil {
		recorded = append(recorded, r.Registry)
		for _, h := range r.Hosts {
			// Processes that are frozen or wait for a blocked disk cannot end.
			errs = append(errs, endFaults(ctx, dir, h), thawContainers(dir, h))
			recorded = append(recorded, h.Init)
		}
	}
	// Killing in rounds catches processes that were being started.
	for found := append(recorded, processesOfLab(dir)...); len(found) > 0; found = processesOfLab(dir) {
		g, gctx := errgroup.WithContext(ctx)
		for _, p := range found {
			g.Go(func() error { return p.kill(gctx) })
		}
		if err := g.Wait(); err != nil {
			errs = append(errs, err)
			break
		}
	}
	errs = append(errs, newFabric(dir, netip.Prefix{}).remove(ctx))
	errs = append(errs, removeCgroups(ctx, labGroup(dir)))
	if err := errors.Join(errs...); err != nil {
		return withHint(fmt.Errorf("lab %q could not be removed completely: %w", filepath.Base(dir), err),
			fmt.Sprintf("To try again, run 'miniswarm lab down %s'.", flagsOf(dir)))
	}
	// Gone in one step, too. Deleting images and layers takes longer, and a later sweep finishes it if need be.
	rest := filepath.Join(filepath.Dir(dir), temporaryPrefix+"gone-"+filepath.Base(dir))
	if err := errors.Join(os.RemoveAll(rest), os.Rename(dir, rest), os.RemoveAll(rest)); err != nil {
		return fmt.Errorf("lab %q is stopped, but some of its files are left: %w; delete %s and %s, if they exist",
			filepath.Base(dir), err, dir, rest)
	}
	return nil
}

// Name returns the lab's name.
func (l *Lab) Name() string { return l.name }

// Dir returns the lab's directory.
func (l *Lab) Dir() string { return l.dir }

// Subnet returns the network the hosts and the machine share.
func (l *Lab) Subnet() netip.Prefix { return l.subnet }

// MachineAddr returns the machine's own address in the lab's network.
func (l *Lab) MachineAddr() netip.Addr { return l.fabric().machine() }

// Registry returns the host:port of the registry that all hosts and the machine reach.
func (l *Lab) Registry() string { return l.fabric().registry() }

// progressFunc reports progress; it may be called from several goroutines.
type progressFunc func(format string, args ...any)

func newProgress(w io.Writer) progressFunc {
	var mu sync.Mutex
	return func(format string, args ...any) {
		if w == nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintf(w, format+"\n", args...)
	}
}

// reap waits for a process this Lab has started, so that it does not stay a zombie. Down waits for its end.
func (l *Lab) reap(cmd *exec.Cmd) {
	l.children.Go(func() { _ = cmd.Wait() })
}

// noPublicCA keeps a daemon from ordering certificates outside the lab, whatever its cluster is told.
const noPublicCA = "MINISWARM_ACME_LOCAL_ONLY=1"

// environment is that of the lab's own long-lived processes.
func (l *Lab) environment() []string {
	env := append(baseEnv(), dirVariable+"="+l.dir, noPublicCA)
	for _, e := range l.opts.Env {
		if name, _, _ := strings.Cut(e, "="); name != dirVariable {
			env = append(env, e)
		}
	}
	return env
}
