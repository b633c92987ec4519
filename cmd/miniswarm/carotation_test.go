package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/docker/cli/cli/command/swarm/progress"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
)

// rotatingDaemon is a cluster whose root rotates while a node is down, until it is removed.
type rotatingDaemon struct {
	client.APIClient
	asked int // for the nodes
}

// now lets two seconds pass between two requests for the nodes.
func (d *rotatingDaemon) now() time.Time { return time.Unix(int64(d.asked)*2, 0) }

func (d *rotatingDaemon) over() bool { return d.asked >= 5 }

func (d *rotatingDaemon) SwarmInspect(context.Context) (swarm.Swarm, error) {
	return d.inspect(), nil
}

func (d *rotatingDaemon) inspect() (sw swarm.Swarm) {
	sw.TLSInfo = swarm.TLSInfo{TrustRoot: "old", CertIssuerPublicKey: []byte("new")}
	if sw.RootRotationInProgress = !d.over(); d.over() {
		sw.TLSInfo.TrustRoot = "new"
	}
	return sw
}

func (d *rotatingDaemon) NodeList(context.Context, swarm.NodeListOptions) ([]swarm.Node, error) {
	sw := d.inspect()
	renewed, away := swarm.Node{ID: "n1"}, swarm.Node{ID: "n2"}
	renewed.Description.Hostname, renewed.Status.State = "vm1", swarm.NodeStateReady
	renewed.Description.TLSInfo = sw.TLSInfo
	away.Description.Hostname, away.Status.State = "vm2", swarm.NodeStateDown
	if d.over() {
		return []swarm.Node{renewed}, nil
	}
	d.asked++
	return []swarm.Node{renewed, away}, nil
}

// A rotation that makes no progress names the nodes that it waits for. The only digest shown is the new root's.
func TestRotationNamesTheNodesThatItWaitsFor(t *testing.T) {
	reader, writer := io.Pipe()
	daemon := &rotatingDaemon{}
	client := &rotationClient{APIClient: daemon, out: writer, now: daemon.now}
	done := make(chan error, 1)
	go func() { done <- progress.RootRotationProgress(t.Context(), client, rotationWriter{client}) }()
	var out strings.Builder
	printRotation(&out, reader)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	const want = `rotated TLS certificates: 1/2 nodes
rotated CA certificates: 0/2 nodes
waiting for: vm2 (down)
what to do: start the nodes that are down ('miniswarm start' there), or remove them with 'miniswarm node rm'
waiting for: the last step (every node has its new certificate)
what to do: nothing
checksum of the new root certificate: sha256:11507a0e2f5e69d5dfa40a62a1bd7b6ee57e6bcd85c67c9b8431b36fff21c437
rotated TLS certificates: 1/1 nodes
rotated CA certificates: 1/1 nodes
`
	if out.String() != want {
		t.Errorf("it says\n%s\nwant\n%s", out.String(), want)
	}
}

// expiringWriter lets the time limit expire at the first output.
type expiringWriter context.CancelCauseFunc

func (expire expiringWriter) Write(p []byte) (int, error) {
	expire(timeout.ErrExpired)
	return len(p), nil
}

func TestRotationThatTimesOutMustNotBeRepeated(t *testing.T) {
	f := startFake(t, t.TempDir())
	f.member = true
	ctx, expire := context.WithCancelCause(t.Context())
	defer expire(nil)
	var errs strings.Builder
	code := run(ctx, &cmdenv.Env{
		Args:   []string{"miniswarm", "--host", f.host(), "ca", "--rotate"},
		Stdout: expiringWriter(expire), Stderr: &errs,
	})
	if code != exitFailed || !strings.Contains(errs.String(), "timed out; do not repeat the command") {
		t.Errorf("code %d, %q", code, errs.String())
	}
	if _, ok := errors.AsType[timeout.Explained](explainTimeout(ctx, ctx.Err(), "wait")); !ok {
		t.Error("--timeout would replace the advice with its own")
	}
}

func TestCompleteRotationMustNotBeRepeated(t *testing.T) {
	cl, err := client.NewClientWithOpts(client.WithHost("unix://" + t.TempDir() + "/d.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	err = printNewRoot(t.Context(), &cmdenv.Env{Stdout: io.Discard, Stderr: io.Discard}, cl)
	if err == nil || !strings.Contains(err.Error(), "the rotation is complete, so do not repeat it") {
		t.Errorf("the error is %v", err)
	}
}

func TestRotationDropsDockersAdviceAfterAnInterrupt(t *testing.T) {
	reader, writer := io.Pipe()
	reader.Close() // so a message that is passed on fails
	for _, message := range []string{
		`{"status":"Operation continuing in background."}`,
		"{\"status\":\"Use `swarmctl cluster inspect default` to check progress.\"}",
	} {
		if _, err := (rotationWriter{&rotationClient{out: writer}}).Write([]byte(message)); err != nil {
			t.Errorf("%s is shown", message)
		}
	}
}
