package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

const stackServices = 8

// stackFile writes a Compose file whose services are alike, so that each is the slowest.
func (d *deployBenchmark) stackFile(s *system, services int) (string, error) {
	text := "version: '3.8'\nservices:\n"
	for i := range services {
		text += fmt.Sprintf("  s%d: {image: '%s', stop_grace_period: 1s}\n", i, s.image)
	}
	return d.built.write(fmt.Sprintf("%s-%d.yml", s.Name(), services), []byte(text))
}

// measureStack times the first deployment of a stack, beside that of one of its services, and an unchanged one.
func (d *deployBenchmark) measureStack(ctx context.Context) error {
	var alone, first, again []time.Duration
	for round := range d.rounds {
		for _, services := range []int{1, stackServices} {
			file, err := d.stackFile(d.ours, services)
			if err != nil {
				return err
			}
			name := fmt.Sprintf("r%dx%d", round, services)
			created, err := d.miniswarm(ctx, "stack", "deploy", "-c", file, name)
			if err != nil {
				return err
			}
			unchanged, err := d.miniswarm(ctx, "stack", "deploy", "-c", file, name)
			if err != nil {
				return err
			}
			areCounted := strings.Contains(unchanged.output, fmt.Sprint(services, " services are unchanged"))
			if !areCounted && strings.Count(unchanged.output, "is unchanged") != services {
				return fmt.Errorf("the second deployment has changed services:\n%s", unchanged.output)
			}
			if services == 1 {
				alone = append(alone, created.took)
			} else {
				first, again = append(first, created.took), append(again, unchanged.took)
			}
			if _, err := d.miniswarm(ctx, "stack", "rm", "--detach=false", name); err != nil {
				return err
			}
		}
	}
	d.out.add("miniswarm: first deployment of one service", summary(alone))
	d.out.add("miniswarm: first deployment of 8 services", summary(first),
		fmt.Sprintf("one service %+.2f s", (median(first)-median(alone)).Seconds()))
	d.out.add("miniswarm: 8 unchanged services", summary(again))
	if !d.withSwarm {
		return nil
	}
	return d.measureStackOnSwarm(ctx)
}

// measureStackOnSwarm lets only the first deployment wait. An unchanged one would wait as long; without waiting, which
// is Docker's default, it is the harder one to beat.
func (d *deployBenchmark) measureStackOnSwarm(ctx context.Context) (err error) {
	s, err := newSwarm(ctx, d.built, len(d.ours.hosts), d.managers)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.tearDown()) }()
	file, err := d.stackFile(s, stackServices)
	if err = errors.Join(err, s.waitReady(ctx)); err != nil {
		return err
	}
	first, err := docker(ctx, s.hosts[0], "stack", "deploy", "--detach=false", "-c", file, "stack")
	if err != nil {
		return err
	}
	var again []time.Duration
	for range d.rounds {
		unchanged, err := docker(ctx, s.hosts[0], "stack", "deploy", "-c", file, "stack")
		if err != nil {
			return err
		}
		again = append(again, unchanged.took)
	}
	d.out.add("Docker Swarm: first deployment of 8 services, with --detach=false", summary([]time.Duration{first.took}))
	d.out.add("Docker Swarm: 8 unchanged services, without waiting", summary(again))
	return nil
}
