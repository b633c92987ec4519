package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// This file measures a client's longest wait in a takeover, and when Docker Compose recreates the same project.

const takeoverPort = 8090

// takeoverFile has a site that queries its database in every request. Its arguments are the registry, the port, the
// condition of depends_on, and the health checks of the site and the database.
//
// Compose stops the database first. Without SIGKILL, a request that waits for it would add the grace period of the site
// to the downtime of Compose alone.
const takeoverFile = `services:
  web:
    image: %s/python:3.13-slim
    restart: unless-stopped
    command: uvicorn --app-dir /app --host 0.0.0.0 main:app
    stop_signal: SIGKILL
    environment: {DATABASE_URL: "postgres://postgres:example@db/postgres"}
    volumes: ["./app:/app:ro"]
    ports: ["%d:8000"]
    depends_on: {db: {condition: %s}}
    healthcheck: %s
  db:
    image: %[1]s/postgres:17
    restart: unless-stopped
    environment: {POSTGRES_PASSWORD: example}
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck: %[5]s
volumes: {db: {}}
`

// takeoverVariant is one way to fill in takeoverFile.
type takeoverVariant struct{ name, condition, webCheck, dbCheck string }

const (
	noHealthCheck  = `{disable: true}`
	webHealthCheck = `{test: "wget -q -O /dev/null http://127.0.0.1:8000/", interval: 30s}`
	dbHealthCheck  = `{test: "pg_isready -U postgres", interval: 5s, retries: 10}`
)

var takeoverVariants = []takeoverVariant{
	{"no health checks", "service_started", noHealthCheck, noHealthCheck},
	// This is the hardest comparison, because only miniswarm waits for a check.
	{"health checks", "service_started", webHealthCheck, dbHealthCheck},
	{"health checks and service_healthy", "service_healthy", webHealthCheck, dbHealthCheck},
}

func takeoverFlags(f *flag.FlagSet) func(context.Context, *table) error {
	rounds := f.Int("rounds", 2, "how many `times` each project is recreated and taken over")
	return func(ctx context.Context, out *table) (err error) {
		if *rounds < 1 {
			return errors.New("-rounds must be at least 1")
		}
		if err := lab.Check(); err != nil {
			return err
		}
		var b replaceBenchmark
		if b.built, err = build(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.built.remove()) }()
		if b.ours, err = newMiniswarm(ctx, b.built, 1, 1); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.ours.tearDown()) }()
		if said, err := exec.CommandContext(ctx, "scripts/stand-ins.sh", b.ours.Registry()).CombinedOutput(); err != nil {
			return fmt.Errorf("scripts/stand-ins.sh: %w\n%s", err, said)
		}
		if err := os.CopyFS(b.built.dir+"/site/app", os.DirFS("test/e2e/testdata/server/notes/app")); err != nil {
			return err
		}
		if err := b.ours.waitReady(ctx); err != nil {
			return err
		}
		for _, v := range takeoverVariants {
			if err := b.compareTakeover(ctx, out, v, *rounds); err != nil {
				return fmt.Errorf("%s: %w", v.name, err)
			}
		}
		return nil
	}
}

func (b *replaceBenchmark) compareTakeover(ctx context.Context, out *table, v takeoverVariant, rounds int) error {
	file, err := b.built.write("site/compose.yml",
		fmt.Appendf(nil, takeoverFile, b.ours.Registry(), takeoverPort, v.condition, v.webCheck, v.dbCheck))
	if err != nil {
		return err
	}
	h, url := b.ours.hosts[0], b.url(deployer{port: takeoverPort})
	deploy := func(program string, args ...string) error {
		if _, err := typed(ctx, h.EngineSocket, h.DaemonSocket, program, args...); err != nil {
			return err
		}
		_, err := firstResponse(ctx, url)
		return err
	}
	recreate := func() error { return deploy(composeProgram, "-f", file, "up", "--detach", "--force-recreate") }
	takeOver := func() error { return deploy(b.built.miniswarm, "stack", "deploy", "--take-over", "-c", file, "site") }

	var waits [2][]time.Duration
	for range rounds {
		if err := recreate(); err != nil {
			return err
		}
		for i, change := range []func() error{recreate, takeOver} {
			longest, err := longestWait(ctx, url, change)
			if err != nil {
				return err
			}
			waits[i] = append(waits[i], longest)
		}
		if err := b.command(ctx, "stack", "rm", "--wait", "site"); err != nil {
			return err
		}
	}
	out.add(v.name+": longest wait in docker compose up --force-recreate", summary(waits[0]))
	out.add(v.name+": longest wait in a takeover", summary(waits[1]))
	return nil
}
