package docker

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// containerFileLabel is the SELinux label that 'docker run -v FILE:TARGET:z' sets. A container's own level is not known
// before it is created. Other containers cannot read the file all the same, because they do not have the mount.
const containerFileLabel = "system_u:object_r:container_file_t:s0"

// labelForContainers lets containers under SELinux read a file.
func labelForContainers(path string) error {
	label := make([]byte, len(containerFileLabel)+1) // with its terminator
	_, _ = unix.Getxattr(path, "security.selinux", label)
	if unix.ByteSliceToString(label) == containerFileLabel { // on a ramfs it has the mount's label, and takes no other
		return nil
	}
	if err := unix.Setxattr(path, "security.selinux", []byte(containerFileLabel), 0); err != nil {
		return fmt.Errorf("the engine uses SELinux, and the file cannot get the label %s (is container-selinux "+
			"installed?): %w", containerFileLabel, err)
	}
	return nil
}
