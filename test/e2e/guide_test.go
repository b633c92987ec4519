package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/pebbletest"
)

// blogFile is the project that docs/deploying.md finds running under Compose.
const blogFile = `services:
  web: {image: "%s:1", ports: ["8081:8000"], volumes: ["posts:/posts"]}
volumes: {posts: {}}
`

func TestTheTutorialShowsItsProject(t *testing.T) {
	expectParts(t, readFile(t, "../../docs/guide.md"), "```yaml\n"+readFile(t, "../../examples/hello/compose.yaml")+"```")
}

// TestGuide follows the eight pages on three hosts that are in no cluster. The lab's registry stands in for Docker Hub,
// Pebble for Let's Encrypt, the hosts' own /etc/hosts for DNS, and a receiver for the chat.
func TestGuide(t *testing.T) {
	c := ownCluster(t, "guide", lab.Options{Nodes: 3})
	c.managers, c.workers = []string{"vm1", "vm2", "vm3"}, nil
	srv := t.TempDir()
	c.prepareGuideProjects(t, srv)

	const name = "hello.example.com"
	ca := pebbletest.Start(t, pebbletest.Options{Addr: c.MachineAddr(), HTTPPort: 80, Lifetime: 90 * 24 * time.Hour})
	ca.Point(t, name, c.hosts[2].Addr)
	for _, h := range c.hosts {
		c.runScript(t, h.Name, fmt.Sprintf("echo %s %s >>/etc/hosts", c.hosts[2].Addr, name))
	}
	chat := startReceiver(t, c)
	reader := &console{
		testCluster: c.withEnv("DOCKER_BUILDKIT=0", "no_proxy=*", "CURL_CA_BUNDLE="+fileWith(t, ca.IssuersPEM(t))),
		dir:         srv,
		inLab: strings.NewReplacer(
			"192.168.1.10", c.hosts[0].Addr.String(),
			"192.168.1.12", c.hosts[2].Addr.String(),
			"--acme-email", "--acme-directory "+ca.Directory+" --acme-root "+fileWith(t, ca.Root)+" --acme-email",
			"https://chat.example.com/hooks/SECRET", chat.url,
			"# docker compose", "# "+composeProgram,
			"/srv/", srv+"/",
			"/root/", srv+"/",
		),
	}
	if !strings.Contains(reader.inLab.Replace(readFile(t, "../../docs/guide.md")), "--notify "+chat.url+" ") {
		t.Fatal("the page names another webhook than the one that the test replaces")
	}
	for page := range strings.FieldsSeq("install guide deploying updates rollbacks volumes backups domains") {
		reader.follow(t, "docs/"+page+".md")
	}

	chat.await(t, "", "test")
	if orders := ca.Accepted(pebbletest.NewOrder); orders != 2 {
		t.Errorf("three nodes have made %d orders for two names", orders)
	}
	if conn, err := net.DialTimeout("tcp", c.addr("vm1", 8080), askLimit); err == nil {
		conn.Close()
		t.Error("the site is still open to plain HTTP")
	}
}

func (c *testCluster) prepareGuideProjects(t *testing.T, srv string) {
	c.pushStandIns(t, "python:3.13-slim", "redis:8.0")
	if err := os.CopyFS(filepath.Join(srv, "hello"), os.DirFS("../../examples/hello")); err != nil {
		t.Fatal(err)
	}
	blog := writeFile(t, "compose.yaml", fmt.Sprintf(blogFile, c.witness))
	c.runScript(t, "vm1", fmt.Sprintf(`cd %q; sed -i -E 's,(FROM|image:) ,&%s/,' hello/Dockerfile hello/compose.yaml
mkdir blog; cd blog; cp %q .; %s up --detach`, srv, c.Registry(), blog, composeProgram))
}
