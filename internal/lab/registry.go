package lab

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"time"
)

const registryTimeout = 30 * time.Second

// startRegistry runs Debian's docker-registry on the address of the switch, the bridge that connects the lab's hosts,
// with its storage in the lab's directory. It runs in the switch's network namespace: no firewall of the machine is
// between it and the hosts, and its port is free whatever else the machine runs.
func (l *Lab) startRegistry(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, registryTimeout, timeoutCause(registryTimeout))
	defer cancel()
	config := fmt.Sprintf(`version: 0.1
log:
  level: warn
storage:
  filesystem:
    rootdirectory: %q
  delete:
    enabled: true
http:
  addr: %s
`, l.path("registry"), l.Registry())
	if err := os.WriteFile(l.path("registry.yml"), []byte(config), 0o644); err != nil {
		return fmt.Errorf("start registry: %w", err)
	}
	log, err := os.OpenFile(l.path(registryLog), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("start registry: %w", err)
	}
	defer log.Close()
	nsenter, err := lookTool("nsenter")
	if err != nil {
		return fmt.Errorf("start registry: %w", err)
	}
	cmd := exec.Command(nsenter, "--net=/run/netns/"+l.fabric().netnsName,
		"docker-registry", "serve", l.path("registry.yml"))
	cmd.Dir = "/"
	cmd.Env = l.environment()
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = detachedAttr()
	p, err := l.startRecorded(cmd, func(p process) error {
		return l.update(ctx, func(r *record) error { r.Registry = p; return nil })
	})
	if err != nil {
		return fmt.Errorf("start registry: %w", err)
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	failure := until(ctx, 25*time.Millisecond, func() (bool, error) {
		if !p.alive() {
			return false, fmt.Errorf("the registry at %s has exited", l.Registry())
		}
		return ping(ctx, client, "http://"+l.Registry()+"/v2/") == nil, nil
	}, func() error {
		return fmt.Errorf("the lab's image registry runs, but does not answer at %s", l.Registry())
	})
	failure = withLog(failure, l.path(registryLog))
	if p.alive() {
		return withHint(failure, fmt.Sprintf("Check that this machine's firewall allows %s, then try again.", l.subnet))
	}
	return failure
}
