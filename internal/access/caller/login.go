package caller

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/miniswarm/miniswarm/internal/access/grants"
)

// This file names the sender of an API request for the audit log: a deploy key or read-only key (by its grant), or else
// the Unix user or container at the other end of the daemon's socket.

// Name returns the caller as the audit log and the history of a stack show them.
func (c Caller) Name() string {
	switch {
	case c.Grant != nil && grants.IsDiscovery(c.Grant):
		return c.Grant.Name
	case c.Grant != nil:
		return "key " + c.Grant.Name
	case c.Login != "":
		return c.Login
	}
	return "unknown"
}

const containerPrefix, anyContainer = "container ", "a container"

// Group returns one name for all containers, because each run of a job has a new one. Other names stay as they are.
func Group(name string) string {
	if strings.HasPrefix(name, containerPrefix) {
		return anyContainer
	}
	return name
}

type peerKey struct{}

// WithPeer is for [net/http.Server.ConnContext]. It costs nothing until [WithLogin] asks who has connected.
func WithPeer(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, peerKey{}, sync.OnceValue(func() string {
		pid, uid, err := peerOf(conn)
		if err != nil {
			return ""
		}
		return login(os.DirFS("/proc"), pid, uid, userName)
	}))
}

// WithLogin adds the Unix user at the other end of the request's connection to its caller.
func WithLogin(ctx context.Context) context.Context {
	c := Of(ctx)
	if find, ok := ctx.Value(peerKey{}).(func() string); ok && c.Grant == nil {
		c.Login = find()
	}
	return With(ctx, c)
}

var (
	containerID = regexp.MustCompile(`[0-9a-f]{64}`)
	// innerPID matches the status of a process that has a second id in a namespace below ours.
	innerPID = regexp.MustCompile(`(?m)^NSpid:\s+\d+[ \t]+\d+`)
)

// noLogin is the loginuid of a process that no login has started.
const noLogin = "4294967295"

// login names the user of a process. The kernel keeps the user who has logged in, whatever sudo and su do later.
func login(proc fs.FS, pid, uid int, name func(uid string) string) string {
	read := func(process, file string) string {
		text, _ := fs.ReadFile(proc, process+"/"+file) // a file that is missing says nothing
		return strings.TrimSpace(string(text))
	}
	peer := strconv.Itoa(pid)
	groups, loginUID, status := read(peer, "cgroup"), read(peer, "loginuid"), read(peer, "status")
	if status == "" { // it has ended, or is outside of our namespace: it may be a container
		return fmt.Sprintf("uid %d", uid)
	}
	// A container's users are not the machine's, and it inherits the login of whoever started the engine.
	for _, id := range containerID.FindAllString(groups, -1) {
		if !strings.Contains(read("self", "cgroup"), id) {
			return containerPrefix + id[:12]
		}
	}
	switch {
	case innerPID.MatchString(status):
		return anyContainer
	case loginUID == "" || loginUID == noLogin:
		return name(strconv.Itoa(uid))
	}
	return name(loginUID)
}

func userName(uid string) string {
	if u, err := user.LookupId(uid); err == nil {
		return u.Username
	}
	return "uid " + uid
}
