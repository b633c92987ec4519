package replicastore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
)

// When a stack takes over from Docker Compose, the anonymous volumes of Compose's containers lend their directories to
// replica volumes. A directory is only ever renamed onto an empty one, so the data exists once and replaces nothing.
//
// Meanwhile the lender has no directory, so its container cannot start without the data. A symbolic link would be
// unsafe: the engine follows it when it removes the lender, as for "docker volume prune".

const loanFile = "miniswarm-loan"

// loan is stored beside the lender's data, and so ends with that volume.
type loan struct {
	api.VolumeLoan
	// Borrower is the replica volume. It is stored before the directory moves.
	Borrower string
}

func readLoan(home string) (l loan, ok bool) {
	err := safefile.ReadJSON(filepath.Join(home, loanFile), &l)
	return l, err == nil
}

func (s *Store) saveLoan(l loan) error {
	return safefile.WriteJSON(filepath.Join(s.root, l.Volume, loanFile), l)
}

func (s *Store) loansTo(stack string) (loans []loan) {
	files, _ := fs.Glob(os.DirFS(s.root), "*/"+loanFile) // the pattern is valid
	for _, file := range files {
		if l, ok := readLoan(filepath.Join(s.root, filepath.Dir(file))); ok && l.Stack == stack {
			loans = append(loans, l)
		}
	}
	return loans
}

// BorrowerOf reports whether the volume with a mount point is lent. The borrower is "" until the replica starts.
func BorrowerOf(mountpoint string) (borrower string, isLent bool) {
	l, isLent := readLoan(filepath.Dir(mountpoint))
	return l.Borrower, isLent
}

// IsEmpty reports whether a directory exists and has no entries.
func IsEmpty(dir string) bool {
	empty, _ := projectmounts.IsEmpty(dir)
	return empty
}

// Lend promises a volume to a replica's first task. It moves nothing yet.
func (s *Store) Lend(ctx context.Context, l api.VolumeLoan) error {
	if err := s.sync(ctx); err != nil {
		return err
	}
	if s.root == "" {
		return errors.New("miniswarm has no access to the engine's volumes; run it as root on the engine's machine")
	}
	if old, _ := readLoan(filepath.Join(s.root, l.Volume)); old.Borrower != "" {
		return fmt.Errorf("service %s has its data; run 'miniswarm stack rm --wait %s' first", old.Service, old.Stack)
	}
	if !exists(filepath.Join(s.root, l.Volume, dataDir)) {
		return errors.New("an earlier takeover has not returned its data; look for it with 'miniswarm volume ls'")
	}
	return s.saveLoan(loan{VolumeLoan: l})
}

// borrow gives a volume that no task has used the directory that was promised to it, if there is one.
func (v *replicaVolume) borrow(ctx context.Context, m replicaMount, all []container.Summary) (ok bool, err error) {
	data := v.path(dataDir)
	if seeds, _ := projectmounts.SeedsOf(data); len(seeds) > 0 || !IsEmpty(data) {
		return false, nil
	}
	for _, l := range v.store.loansTo(m.task.ServiceAnnotations.Labels[cluster.LabelStack]) {
		dir, lenders := filepath.Join(v.store.root, l.Volume, dataDir), usersOf(all, l.Volume)
		isPromised := v.replica == replica{l.Service, l.Slot} && l.Target == m.target
		if !isPromised || len(lenders) == 0 || !exists(dir) {
			continue
		}
		if slices.ContainsFunc(lenders, isRunning) {
			return false, fmt.Errorf("%w: Docker Compose uses it again; deploy with --take-over", ErrInUse)
		}
		return true, v.lock.with(ctx, func() error {
			l.Borrower = v.name
			if err := errors.Join(KeepForever(v.home), v.store.saveLoan(l)); err != nil {
				return err
			}
			if seeds, _ := projectmounts.SeedsOf(dir); len(seeds) == 0 { // without a seed, every file counts as written
				_ = projectmounts.SetSeeds(dir, []string{imageSeed + lenders[0].ImageID}, false)
			}
			v.state.Store(unknown)
			v.reveal() // even unwritten, it must last until it is returned
			return v.move(ctx, dir, data)
		})
	}
	return false, nil
}

// Return ends the loans of a stack's services, except for the remaining ones. It names the volumes that it has emptied.
// It refuses to return an outdated copy: moved has the present nodes of the volumes that have left this one.
func (s *Store) Return(
	ctx context.Context, stack string, remaining []string, moved map[string]string,
) (returned []string, err error) {
	if err := s.syncing.with(ctx, func() error { return s.load(ctx) }); err != nil {
		return nil, err
	}
	var errs []error
	for _, l := range s.loansTo(stack) {
		if slices.Contains(remaining, l.Service) {
			continue
		}
		isReturned, err := s.endLoan(ctx, l, moved[l.Borrower])
		if errs = append(errs, err); isReturned {
			returned = append(returned, l.Borrower)
		}
	}
	return returned, errors.Join(errs...)
}

func (s *Store) endLoan(ctx context.Context, l loan, movedTo string) (isReturned bool, err error) {
	all, err := s.cfg.Engine.AllContainers(ctx)
	if err != nil {
		return false, err
	}
	// Compose finds an anonymous volume only through its container.
	hasLender := len(usersOf(all, l.Volume)) > 0
	if movedTo != "" && hasLender {
		return false, fmt.Errorf("volume %s has moved to %s, so Docker Compose cannot get its data back; move it back "+
			"with 'miniswarm volume move', and run this command again. If %[2]s is lost, run "+
			"'docker compose rm SERVICE' for only that service", l.Borrower, movedTo)
	}
	v := s.knownVolume(l.Borrower)
	if isReturned = v != nil && hasLender; isReturned {
		if err := v.lock.with(ctx, func() error { return v.giveBack(ctx, l.Volume, all) }); err != nil {
			return false, fmt.Errorf("return the data of volume %s to Docker Compose: %w", v.name, err)
		}
	}
	home := filepath.Join(s.root, l.Volume)
	return isReturned, errors.Join(os.Remove(filepath.Join(home, loanFile)), safefile.SyncDir(home))
}

func (v *replicaVolume) giveBack(ctx context.Context, lender string, all []container.Summary) error {
	if slices.ContainsFunc(usersOf(all, v.name), isRunning) {
		return errors.New("a container still uses it; try again when that has stopped")
	}
	if err := v.settle(ctx, ""); err != nil {
		return err
	}
	data, dir := v.path(dataDir), filepath.Join(v.store.root, lender, dataDir)
	if isBack := !exists(data) || exists(dir) && IsEmpty(data); isBack {
		return nil
	}
	return v.store.cfg.Exclusively(ctx, v.name, func() error {
		// Since 29.4, a restarted engine forgets a volume without a directory. Registering it later would give the
		// returned directory to root.
		if _, err := v.store.cfg.Engine.CreateVolume(ctx, lender, nil); err != nil {
			return err
		}
		if err := v.move(ctx, data, dir); err != nil {
			return err
		}
		v.state.Store(unknown)
		defer v.wake.Send()
		defer v.store.cfg.Revealed(v.name)
		return errors.Join(os.Mkdir(data, 0o755), os.WriteFile(v.path(hiddenFile), nil, 0o600))
	})
}

func usersOf(all []container.Summary, volume string) []container.Summary {
	return slices.DeleteFunc(slices.Clone(all), func(c container.Summary) bool { return !hasVolume(c.Mounts, volume) })
}

func isRunning(c container.Summary) bool {
	return c.State == container.StateRunning || c.State == container.StatePaused || c.State == container.StateRestarting
}
