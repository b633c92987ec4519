package main

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// peerProxies has how each of the other proxies is started. In the texts, DIR is the directory of the files, PORT the
// proxy's port and REPLICA the replica's address. All keep enough connections to the replica. Only Caddy writes an
// access log, and only for loggedName.
var peerProxies = map[string]struct {
	args  string
	files map[string]string
}{
	"caddy": {"run --adapter caddyfile --config DIR/Caddyfile", map[string]string{"Caddyfile": `{
	admin off
	auto_https off
	persist_config off
	log {
		level error
	}
	storage file_system DIR/storage
}
https://bench.test:PORT {
	tls DIR/site.pem DIR/site.pem
	reverse_proxy REPLICA {
		transport http {
			keepalive_idle_conns_per_host 200
		}
	}
}
https://*.apps.test:PORT {
	tls DIR/wildcard.pem DIR/wildcard.pem
	header {
		Strict-Transport-Security max-age=60
		X-Frame-Options DENY
		X-Content-Type-Options nosniff
		-Server
	}
	handle_path /app/* {
		reverse_proxy REPLICA {
			header_up X-Forwarded-Prefix /app
			header_up X-Real-IP {remote_host}
			transport http {
				keepalive_idle_conns_per_host 200
			}
		}
	}
}
https://logged.test:PORT {
	tls DIR/logged.pem DIR/logged.pem
	log {
		output file DIR/access.log
	}
	reverse_proxy REPLICA {
		transport http {
			keepalive_idle_conns_per_host 200
		}
	}
}
`}},
	"traefik": {"--configFile DIR/traefik.yml", map[string]string{"traefik.yml": `
global: {checkNewVersion: false, sendAnonymousUsage: false}
entryPoints: {secure: {address: ":PORT"}}
providers: {file: {filename: DIR/routes.yml}}
`, "routes.yml": `
tls:
  certificates:
    - {certFile: DIR/site.pem, keyFile: DIR/site.pem}
    - {certFile: DIR/wildcard.pem, keyFile: DIR/wildcard.pem}
http:
  routers:
    site: {rule: 'Host("bench.test")', service: site, tls: {}}
    options: {rule: 'Host("*.apps.test") && PathPrefix("/app")', middlewares: [set, strip], service: site, tls: {}}
  middlewares:
    strip: {stripPrefix: {prefixes: [/app]}}
    set:
      headers:
        customResponseHeaders:
          Strict-Transport-Security: max-age=60
          X-Frame-Options: DENY
          X-Content-Type-Options: nosniff
          Server: ""
  services: {site: {loadBalancer: {servers: [{url: "http://REPLICA"}]}}}
`}},
	"haproxy": {"-db -f DIR/haproxy.cfg", map[string]string{"haproxy.cfg": `
defaults
	mode http
	timeout connect 5s
	timeout client 2m
	timeout server 2m
	option forwardfor
	http-reuse always
global
	maxconn 11000
	ulimit-n 20000
	no strict-limits
listen site
	bind :PORT ssl crt DIR/site.pem alpn h2,http/1.1
	server replica REPLICA
`}},
}

// start gives a service the domain, and starts the other proxies in front of its replica. They end with the host.
func (p *proxyBenchmark) start(ctx context.Context, names []string, peers *errgroup.Group) error {
	replica, err := p.startPages(ctx)
	if err != nil {
		return err
	}
	if err := p.await(ctx, "miniswarm", 443, "miniswarm-proxy"); err != nil {
		return err
	}
	for i, name := range names {
		peer, known := peerProxies[name]
		if _, err := exec.LookPath(name); err != nil || !known {
			p.out.add(name, "left out: it is not on PATH, or none of caddy, traefik and haproxy")
			continue
		}
		port, dir := uint16(8443+i), filepath.Join(p.built.dir, name)
		fill := strings.NewReplacer("DIR", dir, "PORT", fmt.Sprint(port), "REPLICA", replica.String()).Replace
		err := errors.Join(p.writeCertificate(filepath.Join(name, "site.pem"), siteName),
			p.writeCertificate(filepath.Join(name, "wildcard.pem"), wildcardName),
			p.writeCertificate(filepath.Join(name, "logged.pem"), loggedName))
		for file, text := range peer.files {
			_, e := p.built.write(filepath.Join(name, file), []byte(fill(text)))
			err = errors.Join(err, e)
		}
		if err != nil {
			return err
		}
		args := append([]string{name}, strings.Fields(fill(peer.args))...)
		peers.Go(func() error { return p.ours.Exec(ctx, "vm1", args, lab.Stdio{Err: os.Stderr}) })
		if err := p.await(ctx, name, port, args[len(args)-1]); err != nil {
			return err
		}
	}
	return nil
}

// startPages creates the service, and returns the address of its replica.
func (p *proxyBenchmark) startPages(ctx context.Context) (replica netip.AddrPort, err error) {
	dockerfile, err := p.built.write("pages/Dockerfile", []byte("FROM scratch\nCOPY pages /\nENTRYPOINT [\"/pages\"]\n"))
	if err != nil {
		return replica, err
	}
	dir, host := filepath.Dir(dockerfile), p.ours.hosts[0]
	if err := compile(ctx, "./test/benchmarks/testdata/pages", filepath.Join(dir, "pages")); err != nil {
		return replica, err
	}
	image, err := p.ours.BuildImage(ctx, host.Name, dir, "pages:1")
	if err != nil {
		return replica, err
	}
	if _, err := typed(ctx, host.EngineSocket, host.DaemonSocket, p.built.miniswarm,
		"service", "create", "--name", "pages", "--domain", siteName+":8000", image); err != nil {
		return replica, err
	}
	p.image = image
	// The host has an /etc of its own.
	if _, err := p.ours.Output(ctx, host.Name, "sh", "-c", "echo 127.0.0.1 "+siteName+" >>/etc/hosts"); err != nil {
		return replica, err
	}
	tasks, err := p.ours.tasks(ctx, host, "pages")
	if err != nil || len(tasks) != 1 || len(tasks[0].NetworksAttachments) != 1 {
		return replica, errors.Join(err, errors.New("the service has not one task on one network"))
	}
	addr, err := netip.ParsePrefix(tasks[0].NetworksAttachments[0].Addresses[0])
	return netip.AddrPortFrom(addr.Addr(), 8000), err
}

// writeCertificate writes a certificate and its key, of the kind that the cluster has.
func (p *proxyBenchmark) writeCertificate(name, domain string) error {
	ca, err := newAuthority()
	if err != nil {
		return err
	}
	cert, err := ca.issue(domain)
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		return err
	}
	_, err = p.built.write(name, append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...))
	return err
}

// await adds a proxy when it responds. Its process is known by its name and one of its arguments.
func (p *proxyBenchmark) await(ctx context.Context, name string, port uint16, argument string) (err error) {
	proxy := runningProxy{name: name, addr: netip.AddrPortFrom(p.ours.hosts[0].Addr, port)}
	if err := waitUntil(ctx, name+" answers", func(ctx context.Context) (bool, error) {
		c, err := proxy.connect(ctx)
		return err == nil && c.Close() == nil, err
	}); err != nil {
		return err
	}
	proxy.pid, err = p.processOf(name, argument)
	p.proxies = append(p.proxies, proxy)
	return err
}

// processOf returns the pid of a program on the host.
func (p *proxyBenchmark) processOf(name, argument string) (string, error) {
	network, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", p.ours.hosts[0].PID))
	if err != nil {
		return "", err
	}
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is right
	for _, dir := range processes {
		// A process that has just ended matches nothing.
		in, _ := os.Readlink(dir + "/ns/net")
		line, _ := os.ReadFile(dir + "/cmdline")
		if in == network && slices.Contains(strings.Split(string(line), "\x00"), argument) && isProgram(dir, name) {
			return filepath.Base(dir), nil
		}
	}
	return "", fmt.Errorf("the process of %s was not found", name)
}

// isProgram tells a program from the wrappers that have started it, which have the same arguments.
func isProgram(procDir, name string) bool {
	short, _ := os.ReadFile(procDir + "/comm")
	return strings.HasPrefix(string(short), name)
}
