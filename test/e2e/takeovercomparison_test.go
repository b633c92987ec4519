package e2e

import (
	"fmt"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func TestTakeOverComparesFirst(t *testing.T) {
	c := ownCluster(t, "compare", lab.Options{Nodes: 1, Managers: 1, Cluster: true})
	p := &composeProject{testCluster: c, t: t}
	p.shell(fmt.Sprintf(`cat >compose.yml <<'END'
services:
  db:
    image: %[1]s:${VERSION:-2}
    init: true
    environment: {PASSWORD: "${PASSWORD:-development}", LAYOUT: "{{ title }}", UNSET: }
    volumes: ["./data/db:/var/lib/db", "./compose.yml:/etc/app/app.yml:ro"]
    tmpfs: [/scratch]
    ports: ["127.0.0.1:8081:8000", "8082:8000/udp", "8000"]
    healthcheck: {test: [CMD, "/${PASSWORD:-development}/curl"], interval: 1s, retries: 1}
  worker: {image: "%[1]s:1"}
END
echo 'services: {db: {ports: ["5432:5432"]}}' >compose.override.yml
printf 'VERSION=1\nPASSWORD=hunter2\n' >prod.env
compose -f compose.yml --env-file prod.env up -d --scale worker=2
root=/proc/$(docker inspect -f {{.State.Pid}} blog-db-1)/root
mkdir -p $root/uploads/2 $root/tmp; touch $root/uploads/2/a $root/tmp/a $root/var/lib/db/a`, c.witness))
	eventually(t, "the check fails", stepTimeout, func() error {
		_, err := p.Output(t.Context(), "vm1", "sh", "-c", "docker ps | grep unhealthy")
		return err
	})
	const matching = "miniswarm stack deploy --take-over -c compose.yml --env-file prod.env blog"
	expectParts(t, p.shell("! miniswarm stack deploy --take-over"), matching)

	out := p.shell("miniswarm stack deploy --take-over --force --dry-run")
	expectParts(t, out, ":2 instead of", "5432:5432", "variables PASSWORD (changed)\n")
	expectNone(t, out, "hunter2", "development")

	out = p.shell("! " + matching)
	expectParts(t, out, "fails its health check", "/***/curl", "mounts, to /uploads. ", "1 replica instead of 2")
	expectNone(t, out, "hunter2", "blog_db differs", "blog-worker-1")

	p.shell(fmt.Sprintf(`sed -i /healthcheck/d compose.yml; mkdir /etc/other; cd /etc/other
echo 'services: {pg: {image: "%s:2", volumes: ["/etc/blog/data:/data"]}}' >compose.yml`, c.witness))
	expectParts(t, p.shell("cd /etc/other; ! miniswarm stack deploy"), "service db of Docker Compose project blog")
	expectParts(t, p.shell("(cd /etc/other; compose up -d); ! "+matching), "project other", "same image")
	expectParts(t, p.shell("docker inspect -f {{.State.Status}} blog-db-1"), "running")
	expectParts(t, p.shell(matching+" --force"), "Warning: blog_db writes to the same data", "succeeded")
	expectNone(t, p.shell(matching), "Warning", "differs")
}
