package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/localdaemon"
	"github.com/miniswarm/miniswarm/internal/api/advice"
)

// supportFilesCommand is for "make install" and "make packages". It writes what is installed beside the binary.
func supportFilesCommand() *cli.Command {
	return &cli.Command{
		Name: "__files", Hidden: true, ArgsUsage: "DIR PREFIX",
		Usage: "Write the systemd unit, shell completions and manual pages below DIR",
		Description: `Writes a systemd service file to DIR/lib, and shell completions and manual
pages to DIR/share. The service runs PREFIX/bin/miniswarm; PREFIX is usually
/usr/local. 'make install' runs this command for you.`,
		Action: func(c *cli.Context) error {
			if c.NArg() != 2 {
				return clikit.UsageError("miniswarm __files: name DIR and PREFIX. It writes the systemd unit, " +
					"completions and manual pages\nbelow DIR, for a binary in PREFIX/bin. " +
					"'make install' runs it for you.")
			}
			binary := filepath.Join(c.Args().Get(1), "bin", "miniswarm")
			files := map[string]string{
				"share/bash-completion/completions/miniswarm":    clikit.CompletionScripts["bash"],
				"share/zsh/site-functions/_miniswarm":            clikit.CompletionScripts["zsh"],
				"share/fish/vendor_completions.d/miniswarm.fish": clikit.CompletionScripts["fish"],
			}
			for name, text := range localdaemon.Units(binary) {
				files["lib/systemd/system/"+name] = string(text)
			}
			all, err := helpTexts(c.Context)
			if err != nil {
				return err
			}
			for _, help := range all {
				files["share/man/man1/"+clikit.ManName(help.Command)+".1"] = clikit.ManPage(help, all, version)
			}
			for name, text := range files {
				path := filepath.Join(c.Args().First(), name)
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					return fmt.Errorf("cannot install %s: %w", name, err)
				}
				if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
					return fmt.Errorf("cannot install %s: %w", name, err)
				}
			}
			return nil
		},
	}
}

// helpTexts returns the help of every command and subcommand.
func helpTexts(ctx context.Context) ([]clikit.Help, error) {
	const host = "unix:///nowhere" // no help needs a daemon
	var out strings.Builder
	e := &cmdenv.Env{Stdin: io.NopCloser(strings.NewReader("")), Stdout: &out, Stderr: &out}
	nouns := make(map[string]dockercli.Noun)
	for _, n := range dockercli.Nouns() {
		nouns[n.Name] = n
	}
	paths := []string{""}
	for _, c := range newApp(e).VisibleCommands() {
		paths = append(paths, c.Name)
		for _, sub := range c.Subcommands {
			paths = append(paths, c.Name+" "+sub.Name)
		}
		noun, ok := nouns[c.Name]
		if !ok {
			continue
		}
		root, err := noun.Root(ctx, dockerEnv(e, host, false))
		if err != nil {
			return nil, err
		}
		for _, sub := range root.Commands()[0].Commands() {
			if !sub.Hidden && sub.Name() != "help" {
				paths = append(paths, c.Name+" "+sub.Name())
			}
		}
	}
	var all []clikit.Help
	for _, path := range paths {
		out.Reset()
		e.Args = strings.Fields("miniswarm --host " + host + " " + path + " --help")
		if run(ctx, e) != 0 {
			return nil, fmt.Errorf("cannot write the manual pages, because 'miniswarm %s --help' failed: %s; "+
				advice.ReportBug, path, strings.TrimSpace(out.String()))
		}
		all = append(all, clikit.Help{Command: strings.TrimSpace("miniswarm " + path), Text: out.String()})
	}
	return all, nil
}
