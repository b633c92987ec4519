package treecopy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// This file reads and writes the extended attributes, including ACLs, that a copy of a directory tree preserves.

const (
	accessACL  = "system.posix_acl_access"
	defaultACL = "system.posix_acl_default"
)

type xattr struct{ name, value string }

// isKept excludes the attributes that a machine or a kind of file system sets for itself.
func isKept(name string) bool {
	switch space, _, _ := strings.Cut(name, "."); space {
	case "user", "trusted":
		return !strings.HasPrefix(name, "trusted.SGI_ACL_") // XFS shows its ACLs a second time
	case "security":
		return name != "security.selinux" && name != "security.ima" && name != "security.evm"
	}
	return name == accessACL || name == defaultACL
}

// place names a file by its directory and name, and by its own descriptor if the file is open. Only regular files
// and directories are ever opened.
type place struct {
	dir  int
	name string
	fd   int // or -1
}

// procPath reaches the file for calls that take no directory.
func (p place) procPath() string { return "/proc/self/fd/" + strconv.Itoa(p.dir) + "/" + p.name }

// chmod prefers the descriptor: the name may have become a link, which the kernel would follow.
func (p place) chmod(mode uint32) error {
	if p.fd < 0 {
		return unix.Fchmodat(p.dir, p.name, mode, 0)
	}
	return unix.Fchmod(p.fd, mode)
}

// sized asks for the size of a value and then for the value, until the value fits.
func sized(get func([]byte) (int, error)) (string, error) {
	for {
		n, err := get(nil)
		if n == 0 || err != nil {
			return "", err
		}
		b := make([]byte, n)
		if n, err = get(b); err != unix.ERANGE {
			return string(b[:max(n, 0)]), err
		}
	}
}

func (p place) xattrs() ([]xattr, error) {
	list, err := sized(func(b []byte) (int, error) {
		if p.fd < 0 {
			return unix.Llistxattr(p.procPath(), b)
		}
		return unix.Flistxattr(p.fd, b)
	})
	if list == "" {
		if err == unix.ENOTSUP {
			err = nil
		}
		return nil, err
	}
	var all []xattr
	for _, name := range slices.Sorted(strings.SplitSeq(list, "\x00")) {
		if !isKept(name) {
			continue
		}
		value, err := sized(func(b []byte) (int, error) {
			if p.fd < 0 {
				return unix.Lgetxattr(p.procPath(), name, b)
			}
			return unix.Fgetxattr(p.fd, name, b)
		})
		if err == nil {
			all = append(all, xattr{name, value})
		} else if err != unix.ENODATA {
			return nil, err
		}
	}
	return all, nil
}

// setXattrs also removes the other attributes, such as an ACL that a new file inherited.
func (p place) setXattrs(want []xattr) error {
	have, err := p.xattrs()
	if err != nil {
		return err
	}
	for _, x := range have {
		if !slices.Contains(want, x) {
			if err := unix.Lremovexattr(p.procPath(), x.name); err != nil {
				return fmt.Errorf("remove the attribute %q: %w", x.name, err)
			}
		}
	}
	for _, x := range want {
		if !slices.Contains(have, x) {
			if err := unix.Lsetxattr(p.procPath(), x.name, []byte(x.value), 0); err != nil {
				return fmt.Errorf("set the attribute %q: %w", x.name, err)
			}
		}
	}
	return nil
}
