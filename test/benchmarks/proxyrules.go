package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"time"

	"golang.org/x/crypto/bcrypt"
)

// The domains of the services with rules.
const loggedName, restrictedName = "logged.test", "guarded.test"

// measureRules adds the CPU time for a request to domains with rules. Ours includes the daemon's, which writes
// the log.
func (p *proxyBenchmark) measureRules(ctx context.Context) error {
	if err := p.startRuled(ctx); err != nil {
		return err
	}
	daemon, err := p.processOf("miniswarm", "daemon")
	if err != nil {
		return err
	}
	login := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("ann:secret"))
	for _, row := range []struct{ name, domain, peer string }{
		{"no rule, with the daemon", siteName, "caddy"},
		{"password, list of clients, compression", restrictedName, ""},
		{"log", loggedName, "caddy"},
	} {
		var figures []string
		for i, proxy := range p.proxies {
			pids := []string{proxy.pid}
			if i == 0 {
				pids = append(pids, daemon)
			} else if proxy.name != row.peer {
				continue
			}
			wrk := []string{
				"wrk", "-t1", "-c64", fmt.Sprint("-d", int(p.length.Seconds())), "--timeout", "10",
				"-H", login, "-H", "Accept-Encoding: gzip, zstd",
				fmt.Sprintf("https://%s:%d/", row.domain, proxy.addr.Port()),
			}
			costs := make([]time.Duration, p.rounds)
			for round := range costs {
				if costs[round], err = p.costOf(ctx, pids, wrk, wrkAnswered); err != nil {
					return fmt.Errorf("%s, %s: %w", row.name, proxy.name, err)
				}
			}
			figures = append(figures, fmt.Sprintf("%s %d µs", proxy.name, median(costs).Microseconds()))
		}
		p.out.add(row.name, figures...)
	}
	return nil
}

func (p *proxyBenchmark) startRuled(ctx context.Context) error {
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.DefaultCost)
	if err != nil {
		return err
	}
	logins, err := p.built.write("logins", append([]byte("ann:"), hash...))
	if err != nil {
		return err
	}
	host := p.ours.hosts[0]
	for _, args := range [][]string{
		{"secret", "create", "logins", logins},
		{"service", "create", "--name", "logged", "--domain", loggedName + ":8000", "--domain-log", p.image},
		{
			"service", "create", "--name", "guarded", "--domain", restrictedName + ":8000", "--domain-password", "logins",
			"--domain-allow", "127.0.0.0/8", "--domain-compress", p.image,
		},
	} {
		if _, err := typed(ctx, host.EngineSocket, host.DaemonSocket, p.built.miniswarm, args...); err != nil {
			return err
		}
	}
	_, err = p.ours.Output(ctx, host.Name, "sh", "-c", "echo 127.0.0.1 "+loggedName+" "+restrictedName+" >>/etc/hosts")
	return err
}
