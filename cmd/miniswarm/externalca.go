package main

import (
	"cmp"
	"strings"

	dockerswarm "github.com/docker/cli/cli/command/swarm"
	"github.com/docker/docker/api/types/swarm"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
)

// externalCAFlag is the flag for CAs that sign the certificates of nodes instead of the managers.
func externalCAFlag() cli.Flag {
	return &cli.StringSliceFlag{
		Name:  "external-ca",
		Usage: "External certificate authority that signs node certificates, as protocol=cfssl,url=URL",
	}
}

// parseExternalCAs returns the external CAs of the command line. Those that name no root certificate sign for cert.
func parseExternalCAs(c *cli.Context, cert string) ([]*swarm.ExternalCA, error) {
	var all dockerswarm.ExternalCAOption
	for _, spec := range joinSpecs(c.StringSlice("external-ca")) {
		if spec == "" {
			continue // --external-ca '' removes all
		}
		if err := all.Set(spec); err != nil {
			return nil, clikit.UsageError("invalid --external-ca %s: %v", spec, err)
		}
	}
	for _, ca := range all.Value() {
		ca.CACert = cmp.Or(ca.CACert, cert)
	}
	return all.Value(), nil
}

// initialExternalCAs sets the external CAs of a new cluster, and their root certificate as the cluster's.
func initialExternalCAs(c *cli.Context, config *swarm.CAConfig) error {
	external, err := parseExternalCAs(c, "")
	if err != nil {
		return err
	}
	for _, ca := range external {
		if ca.CACert == "" || ca.CACert != external[0].CACert {
			return clikit.UsageError(
				"--external-ca needs cacert=FILE, the root certificate of the new cluster; " +
					"if you name several CAs, give all the same certificate",
			)
		}
		config.SigningCACert = ca.CACert
	}
	config.ExternalCAs = external
	return nil
}

// joinSpecs joins the specs of external CAs again, which the command line library has split at their commas. A spec
// begins where a key occurs for the second time.
func joinSpecs(parts []string) (specs []string) {
	seen := map[string]bool{}
	for _, part := range parts {
		key, _, _ := strings.Cut(part, "=")
		if len(specs) == 0 || seen[key] {
			specs, seen = append(specs, part), map[string]bool{key: true}
			continue
		}
		seen[key] = true
		specs[len(specs)-1] += "," + part
	}
	return specs
}
