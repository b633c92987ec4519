package vms

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	outDir = "../../out/vms"
	// These limits only end a hang.
	commandLimit = 10 * time.Minute
	waitLimit    = 5 * time.Minute
)

var imageDir = os.Getenv("MINISWARM_VM_IMAGE")

// machine is a virtual machine. The image derives its IPv4 address from its MAC address.
type machine struct {
	number int
	qemu   *exec.Cmd
}

func (m *machine) String() string { return fmt.Sprint("vm", m.number) }
func (m *machine) ipv4() string   { return fmt.Sprint("192.168.77.1", m.number) }
func (m *machine) ipv6() string   { return fmt.Sprint("2001:db8::1", m.number) }

// client returns an address that this machine's DOCKER-USER rules allow, and those of the other machines do not.
func (m *machine) client() string { return fmt.Sprint("203.0.113.1", m.number) }

func (m *machine) file(extension string) string { return filepath.Join(outDir, m.String()+extension) }

// mtu is that of Google Cloud, which is too small for VXLAN around a container's largest packets.
const mtu = "1460"

// createNetwork connects the machines to a bridge, and gives this namespace the addresses of all clients.
func createNetwork(t *testing.T) {
	if local(t, "ip -oneline link show up") != "" {
		t.Fatal("the test needs an empty network namespace; run it with 'make test-vms'")
	}
	local(t, `ip link set lo up
		ip link add lan address 52:54:00:00:00:01 mtu `+mtu+` up type bridge mcast_snooping 0
		ip address add 192.168.77.1/24 dev lan
		ip address add `+strangerIPv6+`/64 dev lan nodad
		ip route add local 203.0.113.0/24 dev lo
		ip route add local `+neighborSubnet+` dev lo
		for n in 1 2 3; do ip tuntap add vm$n mode tap vnet_hdr; ip link set vm$n mtu `+mtu+` master lan up; done`)
}

// kvmWorks boots the kernel without a disk, because a nested host can have a /dev/kvm that runs no stock kernel.
var kvmWorks = sync.OnceValue(func() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	console, _ := exec.CommandContext(ctx, "qemu-system-x86_64", "-accel", "kvm", "-cpu", "host", "-m", "512",
		"-nodefaults", "-display", "none", "-serial", "stdio", "-no-reboot",
		"-kernel", imageDir+"/kernel", "-append", "console=ttyS0 quiet panic=-1").Output()
	return bytes.Contains(console, []byte("Unable to mount root"))
})

// create gives the machine a new disk for the duration of the test.
func (m *machine) create(t *testing.T) {
	local(t, "qemu-img create -q -f qcow2 -F raw -b "+imageDir+"/disk "+m.file(".qcow2"))
	t.Cleanup(func() {
		m.saveLogs(t)
		m.cutPower()
		_ = os.Remove(m.file(".qcow2"))
	})
}

func (m *machine) boot(t *testing.T) {
	accelerator, cpu := "kvm", "host"
	kernelArgs := "root=/dev/vda rw console=ttyS0 quiet net.ifnames=0 systemd.hostname=" + m.String()
	kernelArgs += " systemd.ssh_auto=no systemd.getty_auto=no"
	// These take much of an emulated boot. Docker loads its own AppArmor profile.
	for _, unit := range []string{"apparmor.service", "getty.target", "ldconfig.service", "modprobe@drm.service"} {
		kernelArgs += " systemd.mask=" + unit
	}
	if !kvmWorks() {
		accelerator, cpu = "tcg,tb-size=1024", "qemu64,-svm"
		// With random addresses, QEMU would translate each program anew whenever it starts. On a busy host, the kernel
		// would give up the TSC for the emulated HPET, which is very slow.
		kernelArgs += " norandmaps tsc=reliable mitigations=off highres=off nowatchdog init_on_alloc=0 cryptomgr.notests"
		kernelArgs += " no_timer_check systemd.default_timeout_start_sec=600"
	}
	qemu := exec.Command("qemu-system-x86_64", "-accel", accelerator, "-cpu", cpu, "-m", "1024",
		"-nodefaults", "-display", "none", "-device", "virtio-rng-pci",
		"-kernel", imageDir+"/kernel", "-initrd", imageDir+"/initrd", "-append", kernelArgs,
		"-drive", "if=virtio,cache=unsafe,file="+m.file(".qcow2"),
		"-netdev", "tap,id=lan,script=no,downscript=no,ifname="+m.String(),
		"-device", fmt.Sprint("virtio-net-pci,netdev=lan,host_mtu="+mtu+",mac=52:54:00:00:00:1", m.number),
		"-chardev", "file,id=console,append=on,path="+m.file(".console"), "-serial", "chardev:console")
	qemu.Stderr = os.Stderr
	must(t, qemu.Start())
	m.qemu = qemu
	eventually(t, func() error {
		_, err := m.try("true", nil)
		return err
	})
	m.run(t, "systemctl is-system-running --wait || { systemctl --failed; false; }")
}

// cutPower loses the guest's page cache, but not what it has flushed to its disk.
func (m *machine) cutPower() {
	if m.qemu == nil {
		return
	}
	_ = m.qemu.Process.Kill()
	_ = m.qemu.Wait()
	m.qemu = nil
	_, _ = output(nil, "ssh", "-F", "/dev/null", "-S", m.file(".ssh"), "-O", "exit", m.ipv4())
}

func (m *machine) saveLogs(t *testing.T) {
	if m.qemu == nil {
		return
	}
	for extension, script := range map[string]string{
		".journal": "journalctl --output short-precise",
		".dmesg":   "dmesg",
		".rules":   "iptables-save -c; ip6tables-save -c; nft list ruleset",
	} {
		text, err := m.try(script, nil)
		if err = errors.Join(err, os.WriteFile(m.file(extension), []byte(text), 0o644)); err != nil {
			t.Logf("cannot save %s: %v", m.file(extension), err)
		}
	}
}

// try runs a script as root, over a shared SSH connection, and returns its output.
func (m *machine) try(script string, stdin io.Reader) (string, error) {
	out, err := output(stdin, "ssh", "-F", "/dev/null", "-i", imageDir+"/key", "-S", m.file(".ssh"),
		"-oControlMaster=auto", "-oControlPersist=yes", "-oBatchMode=yes", "-oConnectTimeout=60", "-oLogLevel=ERROR",
		"-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", "root@"+m.ipv4(), "set -e\n"+script)
	if err != nil {
		return out, fmt.Errorf("%s: %s: %w", m, script, err)
	}
	return out, nil
}

func (m *machine) run(t *testing.T, script string) string {
	t.Helper()
	out, err := m.try(script, nil)
	must(t, err)
	return out
}

// upload copies a file to a path below root's home directory.
func (m *machine) upload(t *testing.T, from, to string) {
	t.Helper()
	file, err := os.Open(from)
	must(t, err)
	defer file.Close()
	_, err = m.try("install -D /dev/stdin "+to, file)
	must(t, err)
}

// local runs a script on the host.
func local(t *testing.T, script string) string {
	t.Helper()
	out, err := output(nil, "sh", "-ec", script)
	must(t, err)
	return out
}

func output(stdin io.Reader, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandLimit)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdin, cmd.Stderr = stdin, &stderr
	cmd.WaitDelay = time.Minute // the shared SSH connection keeps the pipes of a killed client open
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w\n%s%s", err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// onAll runs a subtest for each machine concurrently, and ends the test if one fails.
func onAll(t *testing.T, test func(*testing.T, *machine)) {
	var group sync.WaitGroup
	for _, m := range machines {
		group.Go(func() { t.Run(m.String(), func(t *testing.T) { test(t, m) }) })
	}
	group.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// eventually is like wait.Until, but polls slowly, because each check takes CPU time from an emulated machine.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	progress := time.Tick(time.Minute)
	for err := check(); err != nil; err = check() {
		select {
		case <-ctx.Done():
			t.Fatal(err)
		case <-progress:
			t.Log("still waiting:", err)
		case <-time.After(5 * time.Second):
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
