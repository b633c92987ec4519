// Package namespaces acts inside the network and mount namespaces of a running container: it connects to ports,
// announces addresses and replaces a mounted socket. It needs Linux.
//
// Each call runs on a thread that exits afterwards, so no other goroutine ever sees the container's namespace.
package namespaces
