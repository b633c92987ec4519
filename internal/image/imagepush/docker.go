package imagepush

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/opencontainers/go-digest"
)

// Docker is the user's docker command. Unlike a client of the Engine API, it knows contexts, credentials and builders.
type Docker struct{}

// Command returns "docker ARGS...". When ctx ends, the command is interrupted, so that it can end its build.
func (Docker) Command(ctx context.Context, args ...string) (*exec.Cmd, error) {
	cmd := exec.CommandContext(ctx, "docker", args...)
	if cmd.Err != nil {
		return nil, fmt.Errorf("images are built and read with the docker command, "+
			"which is not installed on this machine (%w); install Docker", cmd.Err)
	}
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, 3*time.Second
	return cmd, nil
}

// ID implements Source.
func (d Docker) ID(ctx context.Context, image string) (string, error) {
	if digest.Digest(image).Validate() == nil {
		return image, nil
	}
	var id bytes.Buffer
	err := d.read(ctx, func(r io.Reader) error {
		_, err := id.ReadFrom(r)
		return err
	}, "image", "inspect", "--format", "{{.Id}}", "--", image)
	return "sha256:" + strings.TrimPrefix(strings.TrimSpace(id.String()), "sha256:"), err // Podman has no prefix
}

// RegistryDigests returns the digests under which an image was pulled from registries, or pushed to them.
func (d Docker) RegistryDigests(ctx context.Context, image string) []string {
	var names bytes.Buffer
	_ = d.read(ctx, func(r io.Reader) error { // the push reports that the image cannot be read
		_, err := names.ReadFrom(r)
		return err
	}, "image", "inspect", "--format", "{{.RepoDigests}}", "--", image)
	return regexp.MustCompile(`sha256:[0-9a-f]{64}`).FindAllString(names.String(), -1)
}

// Save implements Source.
func (d Docker) Save(ctx context.Context, id string, read func(io.Reader) error) error {
	return d.read(ctx, read, "image", "save", id)
}

// read passes the output of a command to a function. If the command fails, its message is the error.
func (d Docker) read(ctx context.Context, read func(io.Reader) error, args ...string) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	cmd, err := d.Command(running, args...)
	if err != nil {
		return err
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("run docker: %w", err)
	}
	readErr := read(out)
	if readErr == nil || errors.Is(readErr, io.ErrUnexpectedEOF) { // the command is about to end, and may say why
		_, _ = io.Copy(io.Discard, out) // Wait reports a failure
	} else {
		stop()
	}
	err = cmd.Wait()
	switch message := strings.TrimSpace(stderr.String()); {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil || running.Err() != nil:
		return readErr
	case message != "":
		return fmt.Errorf("docker %s %s: %s", args[0], args[1], OwnDocker(message))
	}
	return fmt.Errorf("docker %s %s: %w", args[0], args[1], err)
}

// OwnDocker rewords a message of the docker command. As it is, it would be taken for one about the cluster's daemon.
var OwnDocker = strings.NewReplacer("the Docker daemon", "your Docker", "Error response from daemon: ", "").Replace
