package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"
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
				return usageError("miniswarm __files: name DIR and PREFIX. It writes the systemd unit, completions " +
					"and manual pages\nbelow DIR, for a binary in PREFIX/bin. 'make install' runs it for you.")
			}
			binary := filepath.Join(c.Args().Get(1), "bin", "miniswarm")
			files := map[string]string{
				"lib/systemd/system/" + unitName:                 string(unitText(binary)),
				"lib/systemd/system/" + socketUnitName:           string(socketUnit),
				"share/bash-completion/completions/miniswarm":    completionScripts["bash"],
				"share/zsh/site-functions/_miniswarm":            completionScripts["zsh"],
				"share/fish/vendor_completions.d/miniswarm.fish": completionScripts["fish"],
			}
			all, err := helpTexts(c.Context)
			if err != nil {
				return err
			}
			for _, help := range all {
				files["share/man/man1/"+manName(help.command)+".1"] = manPage(help, all)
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
