package agent

import (
	"slices"

	"golang.org/x/sys/unix"
)

// This file detects network and cluster file systems. pathkinds.go uses that to tell a bind mount source whose data is
// local to this node from one that other nodes may share.

// Types of cluster file systems for which package unix has no constant.
const (
	gfs2Magic   = 0x01161970
	lustreMagic = 0x0bd00bd0
	gpfsMagic   = 0x47504653
	beegfsMagic = 0x19830326
)

// sharedFileSystems may show the same files on several nodes. FUSE includes GlusterFS and virtiofs, and autofs is a
// mount that has not been triggered yet.
var sharedFileSystems = []uint32{
	unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC,
	unix.V9FS_MAGIC, unix.AFS_FS_MAGIC, unix.AFS_SUPER_MAGIC, unix.OCFS2_SUPER_MAGIC, unix.AUTOFS_SUPER_MAGIC,
	gfs2Magic, lustreMagic, gpfsMagic, beegfsMagic,
}

func isOnSharedFileSystem(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && slices.Contains(sharedFileSystems, uint32(fs.Type))
}
