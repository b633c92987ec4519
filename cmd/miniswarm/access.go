package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/docker/docker/client"
	"github.com/docker/go-units"
	"github.com/urfave/cli/v2"
	"golang.org/x/crypto/ssh"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/access/relay"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// accessCommand returns "access", which manages deploy keys and read-only keys. A grant holds one key's permissions.
func accessCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "access", Usage: "Manage deploy keys and read-only keys for SSH access", Category: cmdenv.GroupCluster,
		Subcommands: []*cli.Command{
			{
				Name:  "create",
				Usage: "Create a grant (key permissions) and print its authorized_keys line", ArgsUsage: "NAME",
				UsageText: "miniswarm access create ci --deploy shop-staging --ssh-key ci.pub\n" +
					"miniswarm access create viewer --read --ssh-key viewer.pub",
				Flags: grantFlags(), Action: cmdenv.WithClient(e, createGrant),
			},
			{
				Name: "ls", Aliases: []string{"list"}, Usage: "List grants", UsageText: "miniswarm access ls",
				Action: cmdenv.WithClient(e, listGrants),
			},
			{
				Name: "rm", Aliases: []string{"remove"}, Usage: "Remove grants and close their connections",
				ArgsUsage: "NAME...", UsageText: "miniswarm access rm ci", Action: cmdenv.WithClient(e, removeGrants),
			},
			auditLogCommand(e),
			{
				Name: "serve", Usage: "Proxy the API with a grant's permissions (run by sshd)",
				ArgsUsage: "NAME [FINGERPRINT]",
				UsageText: "miniswarm access serve ci",
				Flags:     []cli.Flag{&cli.StringFlag{Name: "socket", Usage: "Path of the daemon's socket"}},
				Action:    func(c *cli.Context) error { return serveGrant(e, c) },
			},
		},
	}
}

func grantFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "ssh-key", Usage: `SSH public key file, or "-" to read from stdin`},
		&cli.BoolFlag{
			Name:  "read",
			Usage: "Allow read-only access, excluding environment variables, arguments, contents and logs",
		},
		&cli.BoolFlag{Name: "logs", Usage: "With --read, allow reading the logs of all services"},
		&cli.StringSliceFlag{Name: "deploy", Usage: "Allow deploying these stacks (comma-separated)"},
		&cli.StringSliceFlag{Name: "domain", Usage: "Allow adding this domain to the stacks"},
		&cli.StringSliceFlag{Name: "port", Usage: "Allow publishing this port, such as 8080 or 53/udp"},
		&cli.UintFlag{Name: "max-replicas",
			Usage: "Maximum number of replicas per stack", Value: grants.DefaultMaxReplicas},
		&cli.StringFlag{
			Name: "max-bytes", Usage: "Storage quota for images and files pushed with this key",
			Value: units.BytesSize(grants.DefaultMaxBytes),
		},
		&cli.BoolFlag{Name: "replace", Usage: "Replace the permissions or the key of an existing grant"},
	}
}

// grantOfFlags returns the permissions (the grant) that the flags give a deploy key or a read-only key.
func grantOfFlags(c *cli.Context) (g cluster.Grant, err error) {
	if c.NArg() != 1 {
		return g, clikit.UsageError("miniswarm access create needs one name, such as ci; separate stacks by commas.\n" +
			"See 'miniswarm access create --help'.")
	}
	g = cluster.Grant{
		Name: c.Args().First(), Read: c.Bool("read"), Logs: c.Bool("logs"),
		Stacks: c.StringSlice("deploy"), Domains: c.StringSlice("domain"), Ports: c.StringSlice("port"),
	}
	if c.IsSet("max-replicas") {
		if g.MaxReplicas = uint64(c.Uint("max-replicas")); g.MaxReplicas == 0 {
			return g, clikit.UsageError("--max-replicas is 0: specify the maximum number of replicas per stack")
		}
	}
	if text := c.String("max-bytes"); c.IsSet("max-bytes") {
		g.MaxBytes, err = units.RAMInBytes(strings.TrimRight(strings.TrimSpace(text), "iI"))
		if err != nil || g.MaxBytes <= 0 {
			return g, clikit.UsageError("--max-bytes %q: give a size such as 500MiB or 10GiB", text)
		}
	}
	if g, err = grants.Clean(g); err != nil {
		return g, clikit.UsageError("%v", err)
	}
	return g, nil
}

// keyOfFlags returns the SSH key that --ssh-key names. It is nil if only a key's permissions are to be changed.
func keyOfFlags(e *cmdenv.Env, c *cli.Context) (key ssh.PublicKey, err error) {
	var data []byte
	file := c.String("ssh-key")
	switch {
	case !c.IsSet("ssh-key") && c.Bool("replace"):
		return nil, nil
	case file == "":
		return nil, clikit.UsageError("specify the public key with --ssh-key FILE; 'ssh-keygen -f ci' creates ci.pub")
	case file == "-":
		data, err = inputfile.Read(e.Stdin)
	case strings.Contains(file, " AAAA"), strings.Contains(file, "\n"): // the key itself, which an error must not repeat
		data, file = []byte(file), "KEY"
	default:
		data, err = inputfile.ReadFile(file)
	}
	if err == nil {
		key, err = parsePublicKey(data)
	}
	if err != nil {
		return nil, fmt.Errorf("--ssh-key %s: %w", file, err)
	}
	return key, nil
}

func createGrant(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
	g, err := grantOfFlags(c)
	if err != nil {
		return err
	}
	key, err := keyOfFlags(e, c)
	if err != nil {
		return err
	}
	if key != nil {
		all, err := daemonclient.Read[[]cluster.Grant](c.Context, cl, api.Grants, nil)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(all, func(old cluster.Grant) bool { return old.Name == g.Name && old.Key == "" }) {
			g.Key = ssh.FingerprintSHA256(key)
		}
		if err := checkOnlyLine(authorizedKeysFiles(), key, serveArguments(g)); err != nil {
			return err
		}
	}
	body, err := daemonclient.Do(c.Context, cl, api.CreateGrant.Method(), api.CreateGrant.Path(),
		api.GrantRequest{Grant: g, Replace: c.Bool("replace")})
	if err != nil {
		return err
	}
	var a api.GrantResponse
	if err := json.Unmarshal(body, &a); err != nil {
		return daemonclient.AdviseVersions(fmt.Errorf("cannot read the daemon's response: %w", err))
	}
	switch {
	case a.Before == nil:
		fmt.Fprintf(e.Stderr, "Created the grant %s: %s\n", g.Name, grants.Flags(a.Grant))
	case a.Before.Key != a.Grant.Key:
		fmt.Fprintf(e.Stderr, "Revoked the old key of the grant %s. The new one has: %s\n", g.Name, grants.Flags(a.Grant))
	case a.Before.ID == a.Grant.ID:
		fmt.Fprintf(e.Stderr, "The grant %s already exists: %s\n", g.Name, grants.Flags(a.Grant))
	default:
		fmt.Fprintf(e.Stderr, "Changed the grant %s and closed its connections.\n  before: %s\n  now:    %s\n",
			g.Name, grants.Flags(*a.Before), grants.Flags(a.Grant))
	}
	if key == nil {
		return nil
	}
	if a.Grant.Key == "" {
		fmt.Fprintln(e.Stderr, "This grant is from before 0.11, and all its keys keep working. To revoke them, "+
			"run 'miniswarm access rm' and create it again.")
	}
	fmt.Fprintln(e.Stderr, "On a manager, add this line to ~/.ssh/authorized_keys of a user who may use the daemon.\n"+
		"On other machines than this one, first remove any other line with the same key: sshd takes the first.")
	_, err = fmt.Fprintln(e.Stdout, authorizedKeysLine(key, serveCommand(a), "miniswarm-access-"+g.Name))
	return err
}

// serveCommand returns the forced command for a key's line in authorized_keys. It depends neither on PATH nor on
// environment variables.
func serveCommand(a api.GrantResponse) string {
	command := humanize.ShellWord(cmp.Or(a.Program, "/usr/bin/miniswarm")) + serveArguments(a.Grant)
	if a.Socket != "" && "unix://"+a.Socket != daemonclient.DefaultHost {
		command += " --socket " + humanize.ShellWord(a.Socket)
	}
	return command
}

// serveArguments returns the part of a forced command that selects a grant.
func serveArguments(g cluster.Grant) string {
	return strings.TrimSuffix(" access serve "+g.Name+" "+g.Key, " ")
}

func listGrants(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
	all, err := daemonclient.Read[[]cluster.Grant](c.Context, cl, api.Grants, nil)
	if err != nil {
		return err
	}
	table := screen.Table(e.Stdout)
	fmt.Fprintln(table, "NAME\tSINCE\tALLOWS")
	for _, g := range all {
		fmt.Fprintf(table, "%s\t%s\t%s\n", g.Name, g.Created.Local().Format("2006-01-02 15:04"), grants.Flags(g))
	}
	return table.Flush()
}

func removeGrants(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
	if c.NArg() == 0 {
		return clikit.UsageError("miniswarm access rm needs the name of a grant; 'miniswarm access ls' lists them")
	}
	var failed []error
	for _, name := range c.Args().Slice() {
		if _, err := daemonclient.Do(c.Context, cl, api.RemoveGrant.Method(), api.RemoveGrant.Path(name), nil); err != nil {
			failed = append(failed, err)
			continue
		}
		fmt.Fprintln(e.Stdout, name)
	}
	return errors.Join(failed...)
}

// serveGrant serves the SSH session of a deploy key or read-only key. It ignores everything that the key's holder could
// set: both the SSH command and MINISWARM_HOST.
func serveGrant(e *cmdenv.Env, c *cli.Context) error {
	if c.NArg() != 1 && c.NArg() != 2 {
		return clikit.UsageError(
			"miniswarm access serve needs the name of a grant, as in the line that 'access create' prints",
		)
	}
	if asked := os.Getenv("SSH_ORIGINAL_COMMAND"); asked != "" && !strings.Contains(asked, "dial-stdio") {
		return errors.New("this key has no shell access; from your own machine, run 'miniswarm -H " +
			"ssh://USER@HOST COMMAND'")
	}
	socket := cmp.Or(c.String("socket"), strings.TrimPrefix(daemonclient.DefaultHost, "unix://"))
	return relay.Run(c.Context, socket, c.Args().First(), c.Args().Get(1), e.Stdin, screen.Raw(e.Stdout))
}
