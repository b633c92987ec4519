package attach

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/miniswarm/miniswarm/internal/network/resolvconf"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

// resolvConfs are the resolv.conf files that the API server writes for standalone containers on cluster networks. Some
// engines forward no DNS queries from a container that has only internal networks, so it could not resolve services.
// Such a container gets a file that names the node's DNS server directly.
type resolvConfs struct {
	dir    string // empty if containers always get the engine's
	engine *localengine.Engine
	mu     sync.Mutex // held while a file is written
}

// mount gives a new container a resolv.conf with the node's DNS server, if the engine's resolver would not forward its
// queries. Containers with the same settings share a file.
func (rc *resolvConfs) mount(ctx context.Context, c *containerRequest, attached []*Attachment) error {
	var binds, options, search []string
	var mounts []struct{ Target string }
	if errors.Join(c.host.Read("Binds", &binds), c.host.Read("Mounts", &mounts),
		c.host.Read("DnsOptions", &options), c.host.Read("DnsSearch", &search)) != nil {
		return nil // the engine responds with the error
	}
	var targets []string
	for _, m := range mounts {
		targets = append(targets, path.Clean(m.Target))
	}
	for _, b := range binds {
		if parts := strings.Split(b, ":"); len(parts) > 1 {
			targets = append(targets, path.Clean(parts[1]))
		}
	}
	server := attached[0].Resolver
	// Only the engine's resolver knows the names on the engine's own networks.
	if rc.dir == "" || len(attached) < len(c.networks()) || slices.Contains(targets, resolvconf.Path) ||
		!slices.Equal(c.dns, []string{server.String()}) || !rc.hidesNames(ctx, attached) {
		return nil
	}
	text := resolvconf.Text(server, options, search)
	file, err := filepath.Abs(filepath.Join(rc.dir, fmt.Sprintf("%.8x.conf", sha256.Sum256(text))))
	if err == nil {
		err = rc.write(file, text)
	}
	if err != nil {
		return fmt.Errorf("the container was not created: cannot write its resolv.conf: %w", err)
	}
	c.host.Set("Binds", append(binds, file+":"+resolvconf.Path+":ro,z")) // z is for SELinux
	return nil
}

// write leaves a correct file alone, because other containers may be reading it.
func (rc *resolvConfs) write(file string, text []byte) error {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if have, _ := os.ReadFile(file); slices.Equal(have, text) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(file, text, 0o644); err != nil {
		return err
	}
	return os.Chmod(file, 0o644) // every user in the container must read it, whatever the umask is
}

// hidesNames reports whether the engine forwards no DNS query of a container with these networks.
func (rc *resolvConfs) hidesNames(ctx context.Context, attached []*Attachment) bool {
	for _, at := range attached {
		var n struct{ Internal bool }
		if rc.engine.Get(ctx, "/networks/"+url.PathEscape(at.Network), nil, &n) != nil || !n.Internal {
			return false
		}
	}
	var engine struct{ Version string }
	return rc.engine.Get(ctx, "/version", nil, &engine) == nil && resolvconf.HidesInternalNames(engine.Version)
}
