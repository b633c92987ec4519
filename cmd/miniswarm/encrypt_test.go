package main

import (
	"context"
	"flag"
	"strings"
	"testing"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"
)

func TestEncryptionCheckTimesOut(t *testing.T) {
	cl, err := client.NewClientWithOpts(client.WithHost("unix://" + t.TempDir() + "/d.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	flags := flag.NewFlagSet("init", flag.ContinueOnError)
	flags.Bool("encrypt", true, "")
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	err = confirmEncryption(ctx, cli.NewContext(cli.NewApp(), flags, nil), cl)
	if err == nil || !strings.Contains(err.Error(), "timed out waiting for its networks") {
		t.Errorf("the error is %v", err)
	}
}
