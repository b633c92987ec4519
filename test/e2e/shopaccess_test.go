package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
)

// The chapters in which deploy keys and read-only keys use the shop's cluster, through its sshd.

// withKey runs a shell script in the shop's directory, in which miniswarm and docker have only that key.
func (s *shop) withKey(t *testing.T, key, script string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), releaseLimit)
	defer cancel()
	return s.withEnv("VERSION="+s.version, "DOCKER_BUILDKIT=0").Output(ctx, "vm1", "sh", "-ec", `exec 2>&1; cd "$1"
client=$2 host=ssh://$3
miniswarm() { "$client" --host "$host" "$@"; }
docker() { command docker --host "$host/run/miniswarm.sock" "$@"; }
`+script, "sh", s.dir, s.client, key)
}

func (s *shop) mustWithKey(t *testing.T, key, script string) string {
	t.Helper()
	out, err := s.withKey(t, key, script)
	if err != nil {
		t.Fatalf("%s: %s: %v\n%s", key, script, err, out)
	}
	return out
}

// stockFile is a file that Docker's own command understands, with an image and a word.
const stockFile = `
version: "3.8"
services:
  clock: {image: %q, init: true, command: sleep 1d, environment: {WORD: %s}, volumes: ["notes:/notes"]}
volumes:
  notes:
`

// The key changes the copy and takes that back, with both commands.
func (s *shop) keyRollsBack(t *testing.T) {
	const deploy = "miniswarm stack deploy -c compose.yml -c staging.yml "
	greeting := func(want string) {
		t.Helper()
		got := s.mustWithKey(t, "ci", `miniswarm service exec staging_web sh -c 'echo "$GREETING"'`)
		if got != want+"\n" {
			t.Errorf("the replica has %q, not %q", got, want)
		}
	}
	s.write(t, "greeting.yml", "services: {web: {environment: {GREETING: hello}}}")
	s.edit(t, "app/web.py", func(text string) string { return needsCoupons + text })
	s.mustWithKey(t, "ci", deploy+"staging")
	s.mustWithKey(t, "ci", deploy+"-c greeting.yml staging")
	greeting("hello")
	s.mustWithKey(t, "ci", "miniswarm stack rollback staging")
	greeting("")
	expectParts(t, s.miniswarm(t, "vm1", "stack", "history", "staging"), "key ci")

	for _, word := range []string{"first", "second"} {
		s.write(t, "stock.yml", fmt.Sprintf(stockFile, s.Registry()+"/postgres:17", word))
		s.mustWithKey(t, "ci", "docker stack deploy --detach -c stock.yml staging")
	}
	s.mustWithKey(t, "ci", "docker service rollback --detach staging_clock")
	s.waitRunning(t, "staging_clock", 1)
	env := s.service(t, "staging_clock").Spec.TaskTemplate.ContainerSpec.Env
	if !slices.Equal(env, []string{"WORD=first"}) {
		t.Errorf("after Docker's rollback the variables are %q", env)
	}
}

// One way of each kind to root or to the shop. Package internal/access/admit has all of them.
func (s *shop) keyIsNotRoot(t *testing.T) {
	specs := func() map[string]swarm.ServiceSpec {
		services, err := s.swarm(s.leader()).ServiceList(t.Context(), swarm.ServiceListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		all := map[string]swarm.ServiceSpec{}
		for _, svc := range services {
			all[svc.ID] = svc.Spec
		}
		return all
	}
	before := specs()
	const update = "docker service update --detach staging_web "
	for _, c := range [][2]string{
		{update + "--mount-add type=bind,src=/,dst=/host", "Mounts"},
		{update + "--mount-add src=shop_data,dst=/data", "volume shop_data"},
		{update + "--cap-add SYS_ADMIN", "CapabilityAdd"},
		{update + "--container-label-add miniswarm.socket=cluster", "miniswarm.socket"},
		{update + "--label-add miniswarm.domain=shop.internal/orders", "domain shop.internal"},
		{update + "--publish-add 2222:22", "port 2222"},
		{"docker service scale --detach shop_web=0", "shop_web"},
		{"docker run --rm --privileged " + s.Registry() + "/postgres:17", "administrator"},
		{"docker swarm join-token manager", "administrator"},
		{"miniswarm service exec shop_db id", "shop_db"},
		{"miniswarm volume export shop_data >/dev/null", "administrator"},
		{"miniswarm access create mine --deploy shop --ssh-key /run/keys/ci.pub", "administrator"},
	} {
		script, named := c[0], c[1]
		if out, err := s.withKey(t, "ci", script); err == nil || !strings.Contains(out, named) {
			t.Errorf("%s is not refused for %s: %v\n%s", script, named, err, out)
		}
	}
	if diff := cmp.Diff(before, specs()); diff != "" {
		t.Errorf("the refused requests have changed the services:\n%s", diff)
	}
	if out, _ := s.withKey(t, "ci", "ssh ci id </dev/null"); strings.Contains(out, "uid=") {
		t.Errorf("the key has a shell: %s", out)
	}

	s.giveKey(t, "viewer", "--read")
	seen := s.mustWithKey(t, "viewer", "miniswarm top --once; docker service inspect shop_web")
	if !strings.Contains(seen, "shop_db") || strings.Contains(seen, "PGHOST=db") {
		t.Errorf("the viewer does not see the services, or sees their variables:\n%s", seen)
	}
	expectParts(t, s.miniswarm(t, "vm1", "access", "log"), "key ci", "refused", "staging_clock")

	s.mustWithKey(t, "ci", "miniswarm stack rm --wait staging")
	s.miniswarm(t, "vm1", "volume", "rm", "staging_data", "staging_notes")
	s.miniswarm(t, "vm2", "access", "rm", "viewer")
	eventually(t, "the removed key is refused", stepTimeout, func() error {
		if out, err := s.withKey(t, "viewer", "miniswarm service ls"); err == nil {
			return fmt.Errorf("it lists:\n%s", out)
		}
		return nil
	})
}
