// Package proxyhost supervises a node's reverse proxy, which runs as a separate process, and keeps its routing table up
// to date.
//
// The process is the daemon's binary under another name (child.go). The daemon opens ports 80 and 443 and a control
// socket, and the process inherits them, drops root privileges and opens nothing. The process outlives the daemon. The
// next daemon finds the control socket, and gets the ports, the log and the table back through it.
//
// If the daemon's binary is not the proxy's, the daemon starts a successor on the same sockets, so no connection is
// refused. The predecessor stops accepting, gets tables like the successor, and exits with its last connection.
//
// A [Host] is the daemon's side. The keys of certificates exist only in the memory of these processes, and in the
// managers' stores. So after a boot the ports stay closed until the node reaches the leader or has the certificates
// of its own manager, and clients turn to another node.
package proxyhost
