package main

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/command/swarm/progress"
	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/jsonmessage"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/converge"
)

// This file has "miniswarm ca", which displays or rotates the root CA. "The root" is the CA's certificate.

func caCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "ca", Usage: "Display or rotate the root CA certificate", Category: cmdenv.GroupCluster,
		Description: `Nodes trust each other through certificates that this root certificate signs.
Replacing it (a rotation) changes the join tokens; containers keep running.
Make a new backup afterward: if you recover from an older backup, the nodes
must leave and join again.`,
		UsageText: `miniswarm ca > root.pem
miniswarm ca --rotate
miniswarm ca --rotate --ca-cert root.pem --ca-key root.key
miniswarm ca --rotate --ca-cert root.pem \
    --external-ca protocol=cfssl,url=https://ca:8888`,
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name: "ca-cert", DefaultText: "a new one",
				Usage: "File with the new root certificate, in PEM format",
			},
			&cli.StringFlag{Name: "ca-key", Usage: "File with the key of --ca-cert, in PEM format"},
			&cli.DurationFlag{
				Name: "cert-expiry", DefaultText: "unchanged",
				Usage: "Validity period for node certificates",
			},
			&cli.BoolFlag{
				Name: "detach", Aliases: []string{"d"},
				Usage: "Do not wait until all nodes trust the new certificate",
			},
			externalCAFlag(),
			&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "Suppress progress output"},
			&cli.BoolFlag{Name: "rotate", Usage: "Rotate the root CA certificate"},
		},
		Action: cmdenv.WithClient(e, runCA),
	}
}

func runCA(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
	ctx := c.Context
	if !c.Bool("rotate") {
		for _, f := range []string{"ca-cert", "ca-key", "cert-expiry", "external-ca"} {
			if c.IsSet(f) {
				return clikit.UsageError("--%s needs --rotate, which replaces the root certificate\n"+
					"To keep that certificate, set --cert-expiry or --external-ca with 'miniswarm update'.", f)
			}
		}
		return printRoot(ctx, e, cl, false)
	}
	sw, err := cl.SwarmInspect(ctx)
	if err != nil {
		return err
	}
	if err := requestRoot(c, &sw.Spec.CAConfig); err != nil {
		return err
	}
	if err := cl.SwarmUpdate(ctx, sw.Version, sw.Spec, swarm.UpdateFlags{}); err != nil {
		return explainTimeout(ctx, err, "the rotation may have begun.\n"+
			"Repeat the command only if 'miniswarm ca' shows the old certificate and no replacement in progress.")
	}
	if c.Bool("detach") {
		return nil
	}
	err = waitForRotation(ctx, e, cl, c.Bool("quiet"))
	if ctx.Err() != nil {
		fmt.Fprintln(e.Stderr, "Stopped waiting. The rotation continues in the background; to follow it, run:\n"+
			"    miniswarm node ls --format '{{.Hostname}} {{.TLSStatus}}'")
		return explainTimeout(ctx, context.Canceled, "do not repeat the command: that would start a second rotation")
	}
	if err != nil {
		return fmt.Errorf("the rotation has begun, but its progress cannot be read: %w\n"+
			"Do not repeat the command. 'miniswarm info' shows whether the rotation is still in progress", err)
	}
	if c.Bool("quiet") {
		return nil
	}
	fmt.Fprintln(e.Stderr, "Make a new backup now ('miniswarm backup'): older ones have the old root CA.")
	return printNewRoot(ctx, e, cl)
}

// printNewRoot prints the root certificate after a rotation. Its error says that the rotation is complete.
func printNewRoot(ctx context.Context, e *cmdenv.Env, cl *client.Client) error {
	err := printRoot(ctx, e, cl, true)
	if err == nil {
		return nil
	}
	const text = "the rotation is complete, so do not repeat it; only printing the new root certificate failed " +
		"(to see it, run 'miniswarm ca')"
	return explainTimeout(ctx, fmt.Errorf("%s: %w", text, err), text)
}

// explainTimeout replaces err with the timeout and a text if --timeout has expired. The usual advice, to repeat the
// command, would start a second rotation.
func explainTimeout(ctx context.Context, err error, text string) error {
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, timeout.ErrExpired) {
		return timeout.Explained{Err: fmt.Errorf("%w; %s", cause, text)}
	}
	return err
}

// requestRoot sets in the CA's settings the root certificate that the flags describe.
func requestRoot(c *cli.Context, to *swarm.CAConfig) error {
	cert, err := readPEM(c.String("ca-cert"))
	if err != nil {
		return fmt.Errorf("invalid --ca-cert: %w", err)
	}
	key, err := readPEM(c.String("ca-key"))
	if err != nil {
		return fmt.Errorf("invalid --ca-key: %w", err)
	}
	external, err := parseExternalCAs(c, cert)
	if err != nil {
		return err
	}
	switch {
	case len(external) > 0 && cert == "":
		return clikit.UsageError("--external-ca needs --ca-cert: the certificate of the external CA")
	case cert != "" && key == "" && len(external) == 0:
		return clikit.UsageError("--ca-cert needs --ca-key, or --external-ca if an external CA has the key")
	}
	if c.IsSet("cert-expiry") {
		to.NodeCertExpiry = c.Duration("cert-expiry")
	}
	if c.IsSet("external-ca") {
		to.ExternalCAs = external
	}
	to.SigningCACert, to.SigningCAKey = cert, key
	if cert == "" && key == "" {
		to.ForceRotate++
	}
	return nil
}

// readPEM returns the text of a PEM file, or "" for no path.
func readPEM(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	if block, _ := pem.Decode(text); block == nil {
		return "", fmt.Errorf("%s is not a PEM file: it needs a block that starts with -----BEGIN", path)
	}
	return string(text), nil
}

// printRoot prints the root certificate as Docker does. To standard error it prints how long the certificate is valid
// and, after the wait for a rotation, that the rotation is complete.
func printRoot(ctx context.Context, e *cmdenv.Env, cl *client.Client, rotated bool) error {
	sw, err := cl.SwarmInspect(ctx)
	if err != nil {
		return err
	}
	text := strings.TrimSpace(sw.TLSInfo.TrustRoot)
	if text == "" {
		return errors.New("the daemon returned no root certificate; 'miniswarm doctor' checks this manager")
	}
	fmt.Fprintln(e.Stdout, text)
	if rotated && !sw.RootRotationInProgress {
		fmt.Fprintln(e.Stderr, "The rotation is complete: the cluster now uses this root certificate.")
	}
	if block, _ := pem.Decode([]byte(text)); block != nil {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			fmt.Fprintf(e.Stderr, "Valid until %s (%d days).\n", cert.NotAfter.UTC().Format(time.DateOnly),
				int(time.Until(cert.NotAfter).Hours()/24))
		}
	}
	if sw.RootRotationInProgress {
		fmt.Fprintln(e.Stderr, "This root certificate is being replaced. To see the progress of each node, run:\n"+
			"    miniswarm node ls --format '{{.Hostname}} {{.TLSStatus}}'")
	}
	return nil
}

// waitForRotation waits until all nodes trust the new root certificate, with Docker's progress display.
func waitForRotation(ctx context.Context, e *cmdenv.Env, cl *client.Client, quiet bool) error {
	reader, writer := io.Pipe()
	out := streams.NewOut(screen.Raw(e.Stdout))
	var display sync.WaitGroup
	display.Go(func() {
		switch {
		case quiet:
		case out.IsTerminal():
			converge.DisplayProgress(reader, out)
		default:
			printRotation(e.Stdout, reader)
		}
		_, _ = io.Copy(io.Discard, reader) // so that the writer never blocks
	})
	defer display.Wait()
	client := &rotationClient{APIClient: cl, out: writer, now: time.Now}
	return progress.RootRotationProgress(ctx, client, rotationWriter{client}) // closes the pipe
}

// printRotation prints Docker's progress messages, one line for each change.
func printRotation(w io.Writer, r io.Reader) {
	last := make(map[string]string)
	dec := json.NewDecoder(r)
	for {
		var m jsonmessage.JSONMessage
		if dec.Decode(&m) != nil {
			return
		}
		id, status := strings.TrimSpace(m.ID), strings.TrimSpace(m.Status)
		if m.Progress != nil && m.Progress.Total > 0 {
			status = fmt.Sprintf("%d/%d nodes", m.Progress.Current, m.Progress.Total)
		}
		if status != "" && last[id] != status {
			last[id] = status
			fmt.Fprintf(w, "%s: %s\n", id, status)
		}
	}
}
