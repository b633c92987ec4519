package main

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/internal/base/textfile"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// settingFlags returns the flags of init or update for the cluster's settings. Only init shows defaults, because update
// leaves alone what is not named.
func settingFlags(when settings.When) (flags []cli.Flag) {
	for _, s := range settings.Of(settings.Cluster) {
		if !s.HasFlag(when) {
			continue
		}
		shown := ""
		if when == settings.AtCreation && s.Default != "0" {
			shown = s.Default
		}
		if shown != "" && s == settings.ACMEDirectory { // the URL is too long for a line
			shown = "Let's Encrypt"
		}
		switch s.Type {
		case settings.Bool:
			flags = append(flags, &cli.BoolFlag{Name: s.Name, Usage: s.Help})
		case settings.Duration:
			flags = append(flags, &cli.DurationFlag{Name: s.Name, Usage: s.Help, DefaultText: shown})
		case settings.Int:
			flags = append(flags, &cli.Int64Flag{Name: s.Name, Usage: s.Help, DefaultText: shown})
		case settings.Uint:
			flags = append(flags, &cli.Uint64Flag{Name: s.Name, Usage: s.Help, DefaultText: shown})
		case settings.List:
			flags = append(flags, &cli.StringSliceFlag{Name: s.Name, Usage: s.Help, DefaultText: shown})
		default:
			flags = append(flags, &cli.StringFlag{Name: s.Name, Usage: s.Help, DefaultText: shown})
		}
	}
	return flags
}

// applySettings changes the settings for which the command line has a flag.
func applySettings(c *cli.Context, info *swarm.ClusterInfo) error {
	for _, s := range settings.Of(settings.Cluster) {
		if !c.IsSet(s.Name) {
			continue
		}
		text := fmt.Sprint(c.Value(s.Name))
		if s.Type == settings.List {
			text = strings.Join(c.StringSlice(s.Name), ",")
		}
		value, err := valueOfFlag(s, text)
		if err != nil {
			return err
		}
		if value == "" && s.Type == settings.Bool { // a switch that is off
			continue
		}
		if err := s.Set(info, value); err != nil {
			return clikit.UsageError("%v", err)
		}
	}
	return nil
}

// valueOfFlag returns what to store for the text of a flag, which may name a file.
func valueOfFlag(s *settings.Setting, text string) (string, error) {
	value, err := s.ValueOfFlag(text, time.Now())
	if s.Type != settings.PEM || err == nil && value == "" {
		return value, err
	}
	data, err := inputfile.ReadFile(text)
	if err != nil {
		return "", fmt.Errorf("cannot read --%s: %w", s.Name, err)
	}
	// Only the certificates are stored: the file may have comments, or a key.
	var found []byte
	for block, rest := pem.Decode(textfile.Decode(data)); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err == nil {
			found = append(found, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: block.Bytes})...)
		}
	}
	if found == nil {
		return "", clikit.UsageError("invalid --%s: %s has no certificate in PEM", s.Name, text)
	}
	return s.ValueOfFlag(string(found), time.Now())
}
