package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// gpuStandIns replace NVIDIA's programs and its CDI specification. The real ones read the same variables.
var gpuStandIns = map[string]string{
	"nvidia-container-runtime-hook": "#!/bin/sh\ncat >/dev/null\n",
	"nvidia-container-runtime":      "#!/bin/sh\nexec runc \"$@\"\n",
	"cdi.json": `{"cdiVersion": "0.5.0", "kind": "nvidia.com/gpu",
		"devices": [{"name": "all", "containerEdits": {"env": ["FROM_CDI=all"]}}]}`,
}

const gpuStack = `services:
  model:
    image: IMAGE
    deploy:
      replicas: 2
      resources: {reservations: {devices: [{driver: nvidia, count: 1, capabilities: [gpu]}]}}
  video: {image: IMAGE, gpus: [{capabilities: [compute, video]}], devices: [nvidia.com/gpu=all]}
  legacy: {image: IMAGE, runtime: nvidia, ipc: host, hostname: mail, domainname: example.test}
`

func TestGPURequestsAndReservations(t *testing.T) {
	needLab(t)
	dir := t.TempDir() // the engine looks for the hook beside its own programs
	programs, _ := filepath.Glob(filepath.Join(lab.EnginesDir, "28.5", "*"))
	for _, program := range programs {
		must(t, os.Symlink(program, filepath.Join(dir, filepath.Base(program))))
	}
	for name, text := range gpuStandIns {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755))
	}
	c := ownCluster(t, "gpus", lab.Options{Nodes: 1, Cluster: true, Engine: dir, EngineArgs: []string{
		"--node-generic-resource", "NVIDIA-GPU=GPU-a", "--node-generic-resource", "NVIDIA-GPU=GPU-b",
		"--add-runtime", "nvidia=" + filepath.Join(dir, "nvidia-container-runtime"), "--cdi-spec-dir", dir,
	}})
	// in runs a script with the directory of a replica's process below /proc as $p.
	in := func(r replica, script string) string {
		t.Helper()
		return c.shell(t, `p=/proc/$(docker inspect -f '{{.State.Pid}}' "$1"); `+script, r.id)
	}
	const environment = `tr '\0' '\n' <$p/environ`
	expectOwnGPUs := func() {
		t.Helper()
		var got []string
		for _, r := range c.waitRunning(t, "ai_model", 2) {
			got = append(got, regexp.MustCompile(`NVIDIA_VISIBLE_DEVICES=.*`).FindString(in(r, environment)))
		}
		slices.Sort(got)
		if want := []string{"NVIDIA_VISIBLE_DEVICES=GPU-a", "NVIDIA_VISIBLE_DEVICES=GPU-b"}; !slices.Equal(got, want) {
			t.Errorf("the replicas have %q, want %q", got, want)
		}
	}
	c.typed(t, "node update --allow gpus vm1")
	c.exits(t, 0, "stack deploy ai -c "+writeFile(t, "compose.yml", strings.ReplaceAll(gpuStack, "IMAGE", c.witness+":1")))
	expectOwnGPUs()
	expectParts(t, in(c.waitRunning(t, "ai_video", 1)[0], environment),
		"NVIDIA_VISIBLE_DEVICES=all", "NVIDIA_DRIVER_CAPABILITIES=compute,video", "FROM_CDI=all")
	expectParts(t, in(c.waitRunning(t, "ai_legacy", 1)[0], `
		docker inspect -f 'runtime {{.HostConfig.Runtime}}, ipc {{.HostConfig.IpcMode}}' "$1"
		cat $p/root/etc/hosts
		[ $(($(stat -f -c '%b*%S' $p/root/dev/shm) >> 20)) -gt 64 ] && echo large shm`),
		"runtime nvidia, ipc private", "mail.example.test", "large shm")

	// With all GPUs taken, a new replica gets the GPU of the one that it replaces.
	c.exits(t, 0, "service update --force ai_model")
	expectOwnGPUs()
	c.typed(t, "service scale --detach ai_model=3")
	c.untilPrinted(t, "service explain ai_model", "needs 1 NVIDIA-GPU, 0 of 2 free")
}
