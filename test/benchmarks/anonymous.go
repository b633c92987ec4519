package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// This file measures what the files in an anonymous volume add to the restart of a single replica.

func anonymousFlags(f *flag.FlagSet) func(context.Context, *table) error {
	rounds := f.Int("rounds", 5, "how many `times` each service restarts, taking turns")
	files := f.Int("files", 30_000, "how many `files` each volume has")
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
		if b.image, err = b.ours.buildWitness(ctx, b.built); err != nil {
			return err
		}
		if err := b.ours.waitReady(ctx); err != nil {
			return err
		}
		if err := b.deployVolumes(ctx, *files); err != nil {
			return err
		}
		return b.compareVolumes(ctx, out, *rounds)
	}
}

func (b *replaceBenchmark) command(ctx context.Context, args ...string) error {
	h := b.ours.hosts[0]
	_, err := typed(ctx, h.EngineSocket, h.DaemonSocket, b.built.miniswarm, args...)
	return err
}

// deployVolumes gives three services the same files: written to a named or an anonymous volume, or from the image.
func (b *replaceBenchmark) deployVolumes(ctx context.Context, files int) error {
	for i := range files {
		if _, err := b.built.write(fmt.Sprintf("files/%d/%d", i/20, i), fmt.Append(nil, i)); err != nil {
			return err
		}
	}
	file, err := b.built.write("files/Dockerfile", fmt.Appendf(nil, "FROM %s\nCOPY . /data\n", b.image))
	if err != nil {
		return err
	}
	dir := filepath.Dir(file)
	withFiles, err := b.ours.BuildImage(ctx, "vm1", dir, "files:1")
	if err != nil {
		return err
	}
	if file, err = b.built.write("compose.yml", fmt.Appendf(nil, `services:
  named: {image: '%s', ports: ['8090:8000'], volumes: ['data:/data']}
  anonymous: {image: '%[1]s', ports: ['8091:8000'], volumes: [/data]}
  unwritten: {image: '%s', ports: ['8092:8000'], volumes: [/data]}
volumes: {data: {}}
`, b.image, withFiles)); err != nil {
		return err
	}
	if err := b.command(ctx, "stack", "deploy", "-c", file, "app"); err != nil {
		return err
	}
	return errors.Join(b.command(ctx, "service", "cp", dir, "app_named:/data"),
		b.command(ctx, "service", "cp", dir, "app_anonymous:/data"))
}

func (b *replaceBenchmark) compareVolumes(ctx context.Context, out *table, rounds int) error {
	services := []string{"named", "anonymous", "unwritten"}
	waits := make([][]time.Duration, len(services))
	for range rounds {
		for i, name := range services {
			longest, err := longestWait(ctx, b.url(deployer{port: 8090 + i}), func() error {
				return b.command(ctx, "service", "update", "--force", "--update-order", "stop-first", "app_"+name)
			})
			if err != nil {
				return err
			}
			waits[i] = append(waits[i], longest)
		}
	}
	for i, name := range services {
		out.add(name+" volume: longest wait in a restart", summary(waits[i]))
	}
	return nil
}
