package dockercli

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/formatter"
	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

const domainFormat = "table {{.Spelled}}\t{{.Service}}\t{{.Issuer}}\t{{.Expires}}\t{{.State}}"

func newDomainCommand(dc command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use: "domain", Short: "Show service domains and their TLS certificates", Args: cli.NoArgs,
		Long: "Show service domains and their TLS certificates.\n\n" +
			"A domain belongs to a service: 'miniswarm service create --domain NAME:PORT'\n" +
			"sets it, and 'miniswarm service update' has --domain-add and --domain-rm.",
		RunE: command.ShowHelp(dc.Err()),
	}
	cmd.AddCommand(listDomains(dc), showDomainCA(dc), showDomainLogs(dc))
	return cmd
}

func listDomains(dc command.Cli) *cobra.Command {
	var (
		quiet  bool
		format string
	)
	cmd := &cobra.Command{
		Use: "ls [OPTIONS]", Aliases: []string{"list"}, Short: "List domains and their certificate status",
		Args: cli.NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
		Example: "  miniswarm domain ls\n  miniswarm domain ls --format '{{.Name}} {{.State}} {{.ExpiresAt}}'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			isDefault := format == "" || format == formatter.TableFormatKey
			query := url.Values{"ask-nodes": {strconv.FormatBool(isDefault && !quiet)}}
			list, err := daemonclient.Read[api.DomainList](cmd.Context(), dc.Client(), api.Domains, query)
			if err != nil {
				return err
			}
			if !isDefault {
				return printDomains(dc.Out(), list.Domains, format)
			}
			if quiet {
				return printDomains(dc.Out(), list.Domains, "{{.Name}}")
			}
			err = printDomains(dc.Out(), list.Domains, domainFormat)
			explainDomains(dc.Out(), list, time.Now())
			return err
		},
	}
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "Only display names")
	cmd.Flags().StringVar(&format, "format", "", `Format output using a Go template, "table TEMPLATE" or "json"`)
	return cmd
}

func showDomainCA(dc command.Cli) *cobra.Command {
	return &cobra.Command{
		Use: "ca", Short: "Print the root CA certificate for private domains",
		Long: "Print the root CA certificate for private domains.\n\n" +
			"A browser that trusts it accepts the cluster's certificates for names that end\n" +
			"in .internal, .test, .localhost or .home.arpa, and for no others.",
		Args: cli.NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
		Example: "  miniswarm domain ca > root.crt\n  curl --cacert root.crt https://shop.internal",
		RunE: func(cmd *cobra.Command, _ []string) error {
			ca, err := daemonclient.Read[api.DomainRoot](cmd.Context(), dc.Client(), api.DomainCA, nil)
			if err == nil {
				_, err = io.WriteString(dc.Out(), ca.Root)
			}
			return err
		},
	}
}

func printDomains(w io.Writer, domains []api.Domain, format string) error {
	header := &domainRow{}
	header.Header = formatter.SubHeaderContext{
		"Name": "NAME", "Spelled": "NAME", "Service": "SERVICE", "Source": "SOURCE", "Issuer": "ISSUER",
		"Expires": "EXPIRES", "ExpiresAt": "EXPIRES AT", "State": "STATE", "Code": "CODE", "Says": "SAYS", "Cure": "CURE",
	}
	return screen.PrintRows(w, format, header, domains, func(d api.Domain) *domainRow { return &domainRow{d: d} })
}

// explainDomains prints a hint for each problem, once for all domains that share it.
func explainDomains(w io.Writer, list api.DomainList, now time.Time) {
	var texts []string
	names := map[string][]string{}
	for _, d := range list.Domains {
		text := d.Says + "\n  " + d.Cure
		if d.State != api.DomainValid && d.Next.After(now) {
			text += "\n  The next attempt is in " + strings.ToLower(units.HumanDuration(d.Next.Sub(now))) + "."
		}
		if d.Says != "" && !slices.Contains(names[text], d.Name) {
			if names[text] = append(names[text], d.Name); len(names[text]) == 1 {
				texts = append(texts, text)
			}
		}
	}
	for _, text := range texts {
		fmt.Fprintf(w, "\n%s: %s\n", strings.Join(names[text], ", "), strings.TrimSpace(text))
	}
	for _, text := range list.Warnings {
		fmt.Fprintf(w, "\n%s\n", text)
	}
}

// domainRow has the fields of --format as its methods, so their names are fixed. Says is the message, and Cure the
// hint.
type domainRow struct {
	formatter.HeaderContext
	d api.Domain
}

func (r *domainRow) MarshalJSON() ([]byte, error) { return formatter.MarshalJSON(r) }

func (r *domainRow) Name() string    { return r.d.Name + r.d.Path }
func (r *domainRow) Service() string { return r.d.Service }
func (r *domainRow) Source() string  { return r.d.Source }
func (r *domainRow) Issuer() string  { return cmp.Or(r.d.Issuer, "-") }
func (r *domainRow) State() string   { return string(r.d.State) }
func (r *domainRow) Code() string    { return r.d.Code }
func (r *domainRow) Says() string    { return r.d.Says }
func (r *domainRow) Cure() string    { return r.d.Cure }

func (r *domainRow) Spelled() string {
	if r.d.RedirectsTo != "" {
		return r.Name() + domain.Spelling(r.d.Name) + " -> " + r.d.RedirectsTo
	}
	return r.Name() + domain.Spelling(r.d.Name)
}

func (r *domainRow) Expires() string {
	if r.d.Expires.IsZero() {
		return "-"
	}
	return r.d.Expires.Local().Format(time.DateOnly)
}

func (r *domainRow) ExpiresAt() string {
	if r.d.Expires.IsZero() {
		return ""
	}
	return r.d.Expires.Format(time.RFC3339)
}
