// Package treecopy copies a directory tree over a byte stream while the tree is in use, and writes and reads trees as
// tar archives. The package knows nothing of Docker or the cluster.
//
// A session begins when a [Source] learns what a [Target] has. Each pass then carries what changed since the pass
// before: whole entries, removals, and blocks of files. Both sides keep an index of their tree in a temporary file, and
// read only the files that may have changed. A pass ends with the digest of the source's index. The target reads back
// what it wrote, and succeeds only if its own index has that digest. A pass is a consistent picture only if nobody
// writes to the source meanwhile.
//
// Owners, modes, times, hard and symbolic links, extended attributes, ACLs, fifos, sockets and device nodes are kept.
// Pages of zeros become holes. Labels that belong to a machine (SELinux, IMA, EVM) and inode flags are not kept.
//
// Every file is reached through the descriptor of its directory, and no symbolic link is followed. So a program that
// changes the source during a pass cannot lead the pass outside. Nobody else may write to a target.
//
// Memory does not grow with the tree, except for one path for each file with several hard links.
package treecopy
