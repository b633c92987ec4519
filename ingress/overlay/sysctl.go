package overlay

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

const forwarding = "net/ipv4/ip_forward"

// settings changes kernel settings below /proc/sys and stores their original values.
type settings struct {
	file   string // stores the original values; may be empty
	former map[string]string
}

func newSettings(stateDir string) *settings { return settingsIn(stateDir, "sysctl-before.json") }

func settingsIn(stateDir, file string) *settings {
	s := &settings{former: map[string]string{}}
	if stateDir == "" {
		return s
	}
	s.file = filepath.Join(stateDir, file)
	// If the file is damaged, some settings cannot be restored later. The data plane works.
	if b, err := os.ReadFile(s.file); err == nil && json.Unmarshal(b, &s.former) != nil {
		s.former = map[string]string{}
	}
	return s
}

// sysctlDir is a variable for tests of settings that no network namespace has.
var sysctlDir = "/proc/sys"

func path(key string) string { return filepath.Join(sysctlDir, filepath.FromSlash(key)) }

// current returns the value of a setting. Each network has several that are verified all the time, and os.ReadFile
// would make twice as many system calls.
func current(key string) (string, error) {
	fd, err := unix.Open(path(key), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", &fs.PathError{Op: "open", Path: path(key), Err: err}
	}
	defer unix.Close(fd)
	var text [128]byte // the mesh reads only numbers
	n, err := unix.Read(fd, text[:])
	if err != nil {
		return "", &fs.PathError{Op: "read", Path: path(key), Err: err}
	}
	return strings.TrimSpace(string(text[:n])), nil
}

// isTableLimit reports whether key sizes a neighbor table or the table of conntrack. These tables serve all network
// namespaces.
func isTableLimit(key string) bool {
	return strings.Contains(key, "/neigh/default/gc_thresh") ||
		strings.HasSuffix(key, "/nf_conntrack_max") || strings.HasSuffix(key, "/nf_conntrack_buckets")
}

// notApplicable reports whether a setting is not this node's to change. Outside the initial network namespace, the
// limits of tables are missing or read-only. They are also missing if the kernel lacks the table, as without IPv6.
func notApplicable(key string) bool {
	return isTableLimit(key) && unix.Access(path(key), unix.W_OK) != nil
}

// value returns the value to set, given the present one. For reverse path filtering the kernel uses the larger value
// of the device and of "all": 0 is off, 1 is strict, 2 is loose. Strict filtering must be avoided. A limit is
// never lowered.
func value(want plan.Sysctl, have string) string {
	if strings.Contains(want.Key, "_timeout_") || isTableLimit(want.Key) {
		present, _ := strconv.Atoi(have)
		least, _ := strconv.Atoi(want.Value)
		return strconv.Itoa(max(present, least))
	}
	if !strings.HasSuffix(want.Key, "/rp_filter") {
		return want.Value
	}
	all, err := current("net/ipv4/conf/all/rp_filter")
	switch {
	case err != nil:
		return want.Value
	case want.Value == "0" && all != "0":
		return "2"
	case want.Value == "2" && max(all, have) != "1":
		return have
	}
	return want.Value
}

func (s *settings) fits(want plan.Sysctl) bool {
	have, err := current(want.Key)
	return err == nil && have == value(want, have) || notApplicable(want.Key)
}

func (s *settings) set(want plan.Sysctl) error {
	if notApplicable(want.Key) {
		return nil
	}
	have, err := current(want.Key)
	if err != nil {
		return fmt.Errorf("read kernel setting %s: %w", want.Key, err)
	}
	v := value(want, have)
	if have == v {
		return nil
	}
	if _, ok := s.former[want.Key]; !ok && restorable(want.Key) {
		s.former[want.Key] = have
		if err := s.save(); err != nil {
			delete(s.former, want.Key) // the next attempt must save it too
			return fmt.Errorf("save the original value of kernel setting %s: %w", want.Key, err)
		}
	}
	if err := os.WriteFile(path(want.Key), []byte(v), 0o644); err != nil {
		return fmt.Errorf("change kernel setting %s: %w", want.Key, err)
	}
	return nil
}

// restorable reports whether a setting must be restored later. Settings of the mesh's bridges disappear with the
// bridge. Forwarding stays enabled, because Docker needs it too. The limits of tables stay raised, because other
// containers may have come to need them.
func restorable(key string) bool {
	return !strings.Contains(key, "/"+bridgePrefix) && key != forwarding && !isTableLimit(key)
}

func (s *settings) restore(key string) error {
	before, ok := s.former[key]
	if !ok {
		return nil
	}
	if err := os.WriteFile(path(key), []byte(before), 0o644); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("restore kernel setting %s to %s: %w", key, before, err)
	}
	delete(s.former, key)
	return s.save()
}

// unwanted returns the changed settings that are not in want, such as those of a former process. Reverse path
// filtering stays loose until Remove, because peers of 0.9 send the replies of idle connections without VXLAN.
func (s *settings) unwanted(want []plan.Sysctl) (changed []plan.Sysctl) {
	for key := range s.former {
		isWanted := slices.ContainsFunc(want, func(w plan.Sysctl) bool { return w.Key == key })
		if !isWanted && !strings.HasSuffix(key, "/rp_filter") {
			changed = append(changed, plan.Sysctl{Key: key})
		}
	}
	return changed
}

// restoreAll restores all settings, also those that a former process has changed.
func (s *settings) restoreAll() error {
	var errs []error
	for key := range s.former {
		errs = append(errs, s.restore(key))
	}
	return errors.Join(errs...)
}

func (s *settings) save() error {
	if s.file == "" {
		return nil
	}
	if len(s.former) == 0 {
		if err := os.Remove(s.file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	b, err := json.Marshal(s.former)
	if err != nil {
		return err
	}
	return safefile.WriteUnsynced(s.file, b, 0o600)
}

// EnableForwarding makes the machine forward IPv4 packets.
func (k *Kernel) EnableForwarding() error {
	return k.settings.set(plan.Sysctl{Key: forwarding, Value: "1"})
}

// RepairSettings sets the settings that differ. foreign reports whether one of them does not belong to a device of the
// mesh. Changes of those devices are normal: udev gives every new device the machine's default settings.
func (k *Kernel) RepairSettings(want []plan.Sysctl) (foreign bool, err error) {
	for _, s := range want {
		if !k.settings.fits(s) {
			foreign = foreign || !ownDevice(filepath.Base(filepath.Dir(s.Key)))
			err = errors.Join(err, ignoreMissing(k.settings.set(s)))
		}
	}
	return foreign, err
}
