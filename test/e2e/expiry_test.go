package e2e

import (
	"fmt"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func TestAFullDiskExpiresOnlyWhatSeveralReplicasLeft(t *testing.T) {
	c := ownCluster(t, "expiry", lab.Options{Nodes: 1, Cluster: true, DiskMiB: 1024, EngineOnDisk: true})
	c.typed(t, "stack deploy app -c", writeFile(t, "compose.yml", fmt.Sprintf(`services:
  db: {image: "%s:1", volumes: [/data], deploy: {replicas: 3}}
`, c.witness)))
	const volumes = "cd $(docker info -f {{.DockerRootDir}})/volumes; "
	c.runScript(t, "vm1", volumes+"for v in app_db.*; do head -c 60M /dev/urandom >$v/_data/rows; done")
	c.untilPrinted(t, "volume ls -q", `(?s)db\.1_.*db\.2_.*db\.3_`)
	c.typed(t, "service scale app_db=2")
	c.untilPrinted(t, "volume ls", `db\.3_.*expires in`)
	c.typed(t, "service scale app_db=1")
	c.untilPrinted(t, "volume ls", `db\.2_.*expires in`)
	c.typed(t, "stack rm --wait app")
	c.untilPrinted(t, "doctor", `about 1\d\d(\.\d)? MiB is set aside`)

	leaveFree := func(mib int) {
		const fill = "fallocate -l $(($(df -m --output=avail . | tail -1) - %d))M ../filler-%[1]d"
		c.runScript(t, "vm1", volumes+fmt.Sprintf(fill, mib))
	}
	// The node resumes its counts from these files. The highest slot has been unused the longest.
	passAnHour := func() {
		inject(t, c.StopDaemon, "vm1")
		c.runScript(t, "vm1", volumes+fmt.Sprintf(`for file in app_db.*/miniswarm-unused; do
  slot=$(echo $file | cut -c8)
  sed -i -E 's/"OnFullDisk":[0-9]+,//; s/"For":[0-9]+/"For":'$((slot * %d))',"OnFullDisk":%[1]d/' $file
done`, replicadata.ShortageGrace))
		inject(t, c.StartDaemon, "vm1")
	}
	leaveFree(480) // one volume is enough to get above 512 MiB
	passAnHour()
	c.untilPrinted(t, "doctor", `had passed: app_db\.3_`)
	expectParts(t, c.runScript(t, "vm1", "docker volume ls -q"), "app_db.1_", "app_db.2_")
	leaveFree(200)
	passAnHour()
	c.untilPrinted(t, "doctor", `had passed: .*app_db\.2_`)
	c.untilPrinted(t, "volume ls", `STATUS\napp_db\.1_.*left behind by its replica\n<nil>`)
}
