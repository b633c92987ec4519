// Package access is the room of keys that are not root, and of the log of who did what. It has no code.
//
// The way of a key's request, from ssh to the state:
//
//	cmd/miniswarm/access.go         stores a grant (grants), and prints the line for authorized_keys (sshkey)
//	relay                           sshd runs it; it passes bytes once the daemon has restricted the connection
//	manager/engineapi/gate.go       serves that connection, names its sender (caller), and ends it with the grant
//	routes                          says which routes the grant may call; the leader asks again
//	manager/engineapi/grantview.go  gives an endpoint that reads only a view (view) without private values (mask)
//	admit                           decides about each transaction; manager/engineapi/grantwrites.go asks it
//	uploads                         knows which layers a key has sent
//	audit                           notes changes and refusals
//
// Nothing that a client sends says who it is, and no request of a grant is passed to the engine.
package access
