package dockercli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/opts"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file adds domains, the host names at which the reverse proxy serves a service, to Docker's service commands: the
// flags that edit them, and their URLs in the output. Docker's code knows nothing about domains, so recordingClient,
// the wrapper of its API client, remembers them, and the printed text is edited afterward.

const flagDomainAdd, flagDomainRemove = "domain-add", "domain-rm"

// addDomainFlags gives "service update" the flags that edit the list of --domain. Both that command and "service
// create" refuse a domain or a rule that the leader would store and ignore.
func addDomainFlags(rc *recordingCLI, cmd *cobra.Command) {
	f := cmd.Flags()
	runBefore(cmd, func(cmd *cobra.Command) error {
		given := cmp.Or(f.Lookup("label"), f.Lookup("label-add")).Value.(*opts.ListOpts)
		labels := opts.ConvertKVStringsToMap(given.GetSlice())
		for _, s := range settings.Of(settings.Service) {
			if f.Changed(s.Name) && s != settings.DomainHeader { // the flag's own check reports an error
				labels[s.Label], _ = s.ValueOfFlag(flagText(f.Lookup(s.Name)), time.Now())
			}
		}
		given = cmp.Or(f.Lookup("container-label"), f.Lookup("container-label-add")).Value.(*opts.ListOpts)
		container := &swarm.ContainerSpec{Labels: opts.ConvertKVStringsToMap(given.GetSlice())}
		if cluster.OnlyDiscovers(container) || cluster.SetsDomainRule(labels) {
			return deploy.RequireLeader(cmd.Context(), rc.Client())
		}
		return nil
	})
	runBefore(cmd, func(cmd *cobra.Command) error { return applyHeaderFlag(rc, cmd) }) // it runs before the hook above
	if cmd.Name() != "update" {
		return
	}
	f.StringArray(flagDomainAdd, nil, "Add a domain or change its port, NAME[/PATH][:PORT]")
	f.StringArray(flagDomainRemove, nil, "Remove a domain, NAME[/PATH]")
	runBefore(cmd, func(cmd *cobra.Command) error {
		if !f.Changed(flagDomainAdd) && !f.Changed(flagDomainRemove) {
			rc.recorder().domainFlags.replace = f.Changed(settings.Domain.Name)
			return nil
		}
		if f.Changed(settings.Domain.Name) {
			return flagError("--domain", errors.New("it sets all domains: omit --domain-add and --domain-rm"))
		}
		for _, name := range []string{flagDomainAdd, flagDomainRemove} {
			values, _ := f.GetStringArray(name) // it has none for a single empty value
			if f.Changed(name) && (len(values) == 0 || slices.Contains(values, "")) {
				return flagError("--"+name, errors.New("it is empty: give a name such as shop.example.com"))
			}
		}
		add, err := domain.Parse(flagText(f.Lookup(flagDomainAdd)))
		if err != nil {
			return flagError("--"+flagDomainAdd, err)
		}
		remove, err := domain.Parse(flagText(f.Lookup(flagDomainRemove)))
		if err != nil {
			return flagError("--"+flagDomainRemove, err)
		}
		svc, _, err := rc.Client().ServiceInspectWithRaw(cmd.Context(), f.Arg(0), swarm.ServiceInspectOptions{})
		if err != nil {
			return err
		}
		domains, err := editDomains(domain.Of(&svc.Spec), add, remove)
		if err != nil {
			return fmt.Errorf("service %s %w", svc.Spec.Name, err)
		}
		rc.recorder().domainFlags = domainFlags{edit: true, edited: domain.Of(&svc.Spec)}
		return f.Set(settings.Domain.Name, domain.Format(domains))
	})
}

// domainFlags is what the flags of "service update" do to the list of domains.
type domainFlags struct {
	replace, edit bool
	// edited is the list before the edit.
	edited []cluster.Domain
}

// check refuses to write an edited list if it has changed since: Docker's command reads the service once more, and so
// would overwrite that change.
func (f domainFlags) check(now []cluster.Domain) error {
	if f.edit && !slices.Equal(f.edited, now) {
		return errors.New("another command has just changed the domains of the service, so this change was " +
			"not applied: try again")
	}
	return nil
}

// warnings names the sites that --domain has closed, for those who meant --domain-add.
func (f domainFlags) warnings(was []cluster.Domain, spec *swarm.ServiceSpec) []string {
	now := domain.Of(spec)
	stays := func(d cluster.Domain) bool { return slices.ContainsFunc(now, d.SameRoute) }
	lost := slices.DeleteFunc(slices.Clone(was), stays)
	if !f.replace || len(now) == 0 || len(lost) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("--domain has replaced %s; if that was not intended, run 'miniswarm service "+
		"update --domain-add %s %s'",
		strings.Join(domain.URLs(lost), ", "), domain.Argument(domain.Format(lost)), spec.Name)}
}

// editDomains refuses to remove a domain that is not there: after a typing error, the site would stay open.
func editDomains(have, add, remove []cluster.Domain) ([]cluster.Domain, error) {
	domains := slices.Clone(have)
	for _, d := range remove {
		if len(have) == 0 {
			return nil, errors.New("has no domain to remove")
		}
		if !slices.ContainsFunc(have, d.SameRoute) {
			return nil, fmt.Errorf("has no domain %s, only %s", domain.Route(d), domain.Format(have))
		}
		domains = slices.DeleteFunc(domains, d.SameRoute)
	}
	for _, d := range add {
		if i := slices.IndexFunc(domains, d.SameRoute); i >= 0 {
			domains[i] = d
		} else {
			domains = append(domains, d)
		}
	}
	return domains, nil
}

// ServiceList remembers the domains of the services for showDomains.
func (r *recordingClient) ServiceList(ctx context.Context, opts swarm.ServiceListOptions) ([]swarm.Service, error) {
	services, err := r.APIClient.ServiceList(ctx, opts)
	for i := range services {
		r.rememberDomains(&services[i])
	}
	return services, err
}

// shortID is the length of the ids in Docker's tables.
const shortID = 12

func (r *recordingClient) rememberDomains(s *swarm.Service) {
	if domains := domain.Of(&s.Spec); len(domains) > 0 {
		r.domains.Store(s.ID[:min(len(s.ID), shortID)], domains)
	}
}

// domainsOf returns the domains of the service whose id begins a text, if the command has read that service.
func (r *recordingClient) domainsOf(text string) []cluster.Domain {
	stored, _ := r.domains.Load(text[:min(len(text), shortID)])
	domains, _ := stored.([]cluster.Domain)
	return domains
}

// showDomains adds the addresses of services to what a list or "service inspect --pretty" prints for people.
func showDomains(rc *recordingCLI, cmd *cobra.Command) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		edit := withDomainsInRows
		if pretty, _ := cmd.Flags().GetBool("pretty"); pretty { // only "service inspect" has the flag
			edit = withDomainsInDetails
		} else if !printsDefaultTable(rc, cmd) {
			return run(cmd, args)
		}
		return rc.editOutput(func() error { return run(cmd, args) },
			func(text string) string { return edit(text, rc.recorder().domainsOf) })
	}
}

// withDomainsInRows puts the addresses into the last column of Docker's table, which has the ports.
func withDomainsInRows(table string, domainsOf func(string) []cluster.Domain) string {
	const most = 2
	rows := strings.Split(table, "\n")
	for i, row := range rows {
		urls := domain.URLs(domainsOf(row))
		if len(urls) > most+1 {
			urls = append(urls[:most], fmt.Sprintf("%d more domains", len(urls)-most))
		}
		if len(urls) > 0 && !strings.HasSuffix(row, " ") {
			row += ", "
		}
		rows[i] = row + strings.Join(urls, ", ")
	}
	return strings.Join(rows, "\n")
}

// withDomainsInDetails puts the addresses below the id and the name of each service.
func withDomainsInDetails(text string, domainsOf func(string) []cluster.Domain) string {
	var b strings.Builder
	var domains []cluster.Domain
	for line := range strings.Lines(text) {
		b.WriteString(line)
		if len(domains) > 0 {
			b.WriteString("Domains:\n")
		}
		for _, d := range domains {
			port := "the image's port"
			if d.Port != 0 {
				port = fmt.Sprint("port ", d.Port)
			}
			fmt.Fprintf(&b, " %s -> %s\n", domain.Address(d), port)
		}
		domains = nil
		if id, found := strings.CutPrefix(line, "ID:"); found {
			domains = domainsOf(strings.TrimSpace(id))
		}
	}
	return b.String()
}
