package compose

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/go-units"
)

// This file handles the options of tmpfs and volume mounts in a Compose file. An unsupported option that restricts
// (confines) the container, such as noexec on a volume, is an error. Others are ignored, some with a warning (a note).

const (
	tmpfsModePath = "services.*.volumes.[].tmpfs.mode"
	noModeZero    = "a tmpfs cannot have the mode 0 here, and " + wouldBeMoreOpen + ": make it read-only"
)

var (
	// tmpfsDefaults are the options that the engine gives every tmpfs.
	tmpfsDefaults = []string{"", "defaults", "nosuid", "nodev"}
	// tmpfsIgnored are the options that change nothing that a program relies on.
	tmpfsIgnored = []string{
		"sync", "async", "dirsync", "atime", "noatime", "diratime", "nodiratime", "relatime",
		"norelatime", "strictatime", "nostrictatime", "mand", "nomand", "private", "rprivate", "mpol", "huge",
	}
	// lostVolumeOptions are meant to confine, but compose-go drops them from the short form of a volume.
	lostVolumeOptions = []string{"ro", "rro", "readonly", "read-only", "read_only", "noexec", "nosuid", "nodev"}
)

// parseOctal reads a mode that is written as text.
func parseOctal(text string) (uint32, error) {
	n, err := strconv.ParseUint(strings.TrimPrefix(text, "0o"), 8, 12)
	if err != nil {
		return 0, fmt.Errorf("invalid mode %q: use a value such as 0750", text)
	}
	return uint32(n), nil
}

// tmpfsMount returns the mount for an item of the key tmpfs, TARGET[:OPTIONS].
func (c *service) tmpfsMount(item string) model.ServiceVolumeConfig {
	target, options, _ := strings.Cut(item, ":")
	m, o, owner := model.ServiceVolumeConfig{Type: "tmpfs", Target: target}, model.ServiceVolumeTmpfs{}, ""
	fail := func(format string, args ...any) { c.fail(c.at("tmpfs"), format, args...) }
	for option := range strings.SplitSeq(options, ",") {
		switch name, value, _ := strings.Cut(option, "="); {
		case name == "size":
			size, err := units.RAMInBytes(value)
			if o.Size = model.UnitBytes(max(size, 0)); err != nil {
				fail("invalid size %q: use a value such as size=64m", value)
			}
		case name == "mode":
			var err error
			if o.Mode, err = parseOctal(value); err != nil {
				fail("%v", err)
			} else if o.Mode == 0 {
				fail(noModeZero)
			}
		case option == "ro" || option == "rw":
			m.ReadOnly = option == "ro"
		case option == "exec":
			o.Extensions = model.Extensions{execItem: item}
		case option == "noexec":
			o.Extensions = nil
		case slices.Contains(tmpfsDefaults, option), option == "uid=0", option == "gid=0":
		case name == "uid" || name == "gid":
			owner = option
			fallthrough
		case slices.Contains(tmpfsIgnored, name):
			c.stack.note(c.at("tmpfs"), "the option "+option+" is ignored: "+notForServices)
		default:
			fail("the option %s is %s, and %s: remove it", option, notForServices, wouldDiffer)
		}
	}
	if owner != "" && o.Mode != 0 && o.Mode&0o007 != 0o007 {
		fail("the option %s is %s, so with the mode %04o only root could write to %s: remove the mode",
			owner, notForServices, o.Mode, target)
	}
	if o.Size != 0 || o.Mode != 0 || o.Extensions != nil {
		m.Tmpfs = &o
	}
	return m
}

// execItem is the extension of a tmpfs with the option exec. It has the item of the key tmpfs.
const execItem = "#exec"

// setExecutableApart moves each tmpfs with the option exec back to the key tmpfs, where "stack config" can print it.
func (c *service) setExecutableApart() {
	c.Volumes = slices.DeleteFunc(c.Volumes, func(m model.ServiceVolumeConfig) bool {
		item, ok := orZero(m.Tmpfs).Extensions[execItem].(string)
		if ok {
			c.Tmpfs, c.executable = append(c.Tmpfs, item), append(c.executable, m)
		}
		return ok
	})
}

// checkVolumeOptions refuses the options of an item of volumes that confine, and would be lost.
func (c *service) checkVolumeOptions(m model.ServiceVolumeConfig) {
	at := c.item("volumes", m.Target)
	item, isLong := strings.CutSuffix(at.path, ".target")
	if isLong {
		mode := c.stack.find(append(strings.SplitN(item, ".", 3), "tmpfs", "mode")...)
		switch n := orZero(m.Tmpfs).Mode; {
		case !strings.HasSuffix(mode.path, ".tmpfs.mode") || mode.value == "":
		case n == 0:
			c.fail(mode, noModeZero)
		case n > 0o777 && mode.value == fmt.Sprint(n) || n > 0o1777:
			c.stack.note(mode, fmt.Sprintf("gives the mode %04o; an octal number begins with 0, as in 01777", n))
		}
		return
	}
	_, rest, _ := strings.Cut(at.value, ":")
	_, options, _ := strings.Cut(rest, ":")
	for option := range strings.SplitSeq(options, ",") {
		if (option == "z" || option == "Z") && m.Type == model.VolumeTypeBind { // the engine labels volumes itself
			c.stack.noteOnce(at, "the options z and Z are ignored; if Docker Engine uses SELinux, "+
				"label a directory of the node with 'chcon -R -t container_file_t DIRECTORY'")
		}
		if option != "ro" && slices.Contains(lostVolumeOptions, strings.ToLower(strings.TrimSpace(option))) {
			c.fail(at, "the option %q is unknown, and %s: write ro for read-only, or remove it",
				option, wouldBeMoreOpen)
		}
	}
}

func bindOptions(b *model.ServiceVolumeBind) *mount.BindOptions {
	return &mount.BindOptions{
		Propagation: mount.Propagation(b.Propagation), NonRecursive: b.Recursive == "disabled",
		ReadOnlyNonRecursive: b.Recursive == "writable", ReadOnlyForceRecursive: b.Recursive == "readonly",
	}
}
