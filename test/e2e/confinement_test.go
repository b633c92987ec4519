package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// What a Compose file says about a container's network, entrypoint and confinement is what the kernel applies.
func TestComposeConfinement(t *testing.T) {
	c := sharedCluster(t)
	profile := writeFile(t, "profile.json", `{"defaultAction": "SCMP_ACT_ALLOW",
		"syscalls": [{"names": ["acct"], "action": "SCMP_ACT_ERRNO"}]}`)
	dockerfile := writeFile(t, "Dockerfile", "FROM "+c.witness+`:1
ENTRYPOINT ["/missing"]
CMD ["/witness"]`)
	wrapped, err := c.BuildImage(t.Context(), "vm1", filepath.Dir(dockerfile), "wrapped:1")
	if err != nil {
		t.Fatal(err)
	}
	file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  unwrapped: {image: "%[3]s", entrypoint: ""}
  alone:
    image: %[1]s:1
    network_mode: none
    ports: ["8391:8000"]
    cpu_quota: 50000
    security_opt: [no-new-privileges, "seccomp=%[2]s"]
    tmpfs: ["/scratch:ro,mode=0700"]
  host:
    image: %[1]s:1
    network_mode: host
    entrypoint: []
    command: [/witness, work, 1h]
`, c.witness, profile, wrapped))
	c.miniswarm(t, "vm1", "stack", "deploy", "-c", file, "confined")
	read := func(service, path string) string {
		return c.miniswarm(t, "vm1", "service", "exec", "confined_"+service, "/witness", "file", path)
	}
	for _, x := range []struct{ service, path, has, lacks string }{
		{"alone", "/proc/net/dev", "lo:", "eth"},
		{"alone", "/proc/1/status", `NoNewPrivs:\t1`, ""},
		{"alone", "/proc/1/mounts", "/scratch tmpfs ro,", ""},
		{"alone", "/proc/1/mounts", "mode=700", ""},
		{"host", "/proc/net/dev", "docker0:", ""},
	} {
		got := read(x.service, x.path)
		if !strings.Contains(got, x.has) || x.lacks != "" && strings.Contains(got, x.lacks) {
			t.Errorf("%s of %s must have %q and lack %q:\n%s", x.path, x.service, x.has, x.lacks, got)
		}
	}
	alone := c.replicas(t, "confined_alone")[0]
	const format = "{{.HostConfig.NanoCpus}} {{.HostConfig.SecurityOpt}}"
	got := c.docker(t, alone.host, "inspect", "-f", format, alone.id)
	if !strings.HasPrefix(got, "500000000 ") || !strings.Contains(got, `"acct"`) {
		t.Errorf("the limit of CPUs and the security options are %s", got)
	}
}

// Two stacks share a network whose name comes first. The name db means the own stack's service.
func TestOwnStackWinsAName(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "network", "create", "-d", "overlay", "aaa")
	file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  db: {image: "%s:1", networks: [default, aaa]}
networks:
  aaa: {external: true}
`, c.witness))
	stacks := []string{"x1", "x2"}
	for _, stack := range stacks {
		c.miniswarm(t, "vm1", "stack", "deploy", "--detach", "-c", file, stack)
	}
	for _, stack := range stacks {
		c.waitRunning(t, stack+"_db", 1)
	}
	for i, stack := range stacks {
		lookup := func(name string) (string, error) {
			return c.tryMiniswarm(t, "vm1", "service", "exec", stack+"_db", "/witness", "lookup", name)
		}
		eventually(t, "the other stack's service has a name", stepTimeout, func() error {
			_, err := lookup(stacks[1-i] + "_db")
			return err
		})
		own, _ := lookup(stack + "_db")
		if got, err := lookup("db"); err != nil || got != own {
			t.Errorf("in %s, db is %q (%v), want %q", stack, got, err, own)
		}
	}
}
