package scenario

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/leaderwork"
)

// This file has the events and questions of a scenario file that concern volumes in the simulated cluster (the world).

// Copy makes a standby copy of a volume, as "volume copy" does.
type Copy struct {
	Volume   string  `yaml:"volume"`
	To       string  `yaml:"to"`
	Schedule *string `yaml:"schedule"`
	Force    bool    `yaml:"force"`
}

// Move moves a volume, as "volume move" does.
type Move struct {
	Volume   string `yaml:"volume"`
	To       string `yaml:"to"`
	From     string `yaml:"from"`
	FromCopy bool   `yaml:"from_copy"`
	Force    bool   `yaml:"force"`
}

func (c *Copy) apply(w *simulate.World) error {
	if c == nil {
		return nil
	}
	req := api.TransferRequest{Node: c.To, Schedule: c.Schedule, Force: c.Force}
	if c.Schedule != nil && strings.EqualFold(*c.Schedule, "none") {
		req.Schedule = new("")
	}
	return transfer(w, leaderwork.Volumes(w).Copy, c.Volume, req)
}

func (m *Move) apply(w *simulate.World) error {
	if m == nil {
		return nil
	}
	req := api.TransferRequest{Node: m.To, From: m.From, FromCopy: m.FromCopy, Force: m.Force}
	return transfer(w, leaderwork.Volumes(w).Move, m.Volume, req)
}

func transfer(
	w *simulate.World, plan func(string, api.TransferRequest) ([]cluster.Change, error),
	ref string, req api.TransferRequest,
) error {
	if ref == "" || req.Node == "" {
		return errors.New(`"copy" and "move" need a volume and a node, as in {volume: data, to: node2}`)
	}
	volume, err := findVolume(w.Snapshot(), ref)
	if err != nil {
		return err
	}
	changes, err := plan(volume, req)
	if err != nil {
		return err
	}
	return leaderwork.Begin(w, changes)
}

// findVolume returns the full name of a volume. The name of the stack may be left out if the rest is unique.
func findVolume(snap *cluster.Snapshot, ref string) (string, error) {
	all := make(map[string]bool)
	for n := range snap.Nodes() {
		for _, v := range n.Volumes() {
			all[v.Name] = true
		}
	}
	for v := range snap.Volumes() {
		all[v.Name] = true
	}
	names := slices.Sorted(maps.Keys(all))
	found := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.HasSuffix(name, "_"+ref) })
	switch {
	case all[ref]:
		return ref, nil
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return "", fmt.Errorf("several stacks have a volume %q: use its full name, such as %s", ref, found[0])
	case len(names) == 0:
		return "", fmt.Errorf("there is no volume %q: a node creates a volume when the first task with it starts", ref)
	}
	return "", fmt.Errorf("there is no volume %q; the cluster has %s", ref, simulate.List(names))
}

// placeOf answers which nodes have the current data of a volume.
func placeOf(snap *cluster.Snapshot, ref string) (Answer, error) {
	volume, err := findVolume(snap, ref)
	var nodes []string
	for _, id := range snap.VolumeNodes(volume) {
		nodes = append(nodes, simulate.NodeName(snap, id))
	}
	if len(nodes) == 0 {
		return Answer{Value: "nowhere"}, err
	}
	return Answer{Value: simulate.List(nodes)}, err
}

// copyAgeOf answers how old the newest standby copy of a volume is, in whole minutes.
func copyAgeOf(snap *cluster.Snapshot, ref string, now time.Time) (Answer, error) {
	volume, err := findVolume(snap, ref)
	var newest cluster.StandbyCopy
	if v := snap.Volume(volume); v != nil {
		for _, c := range v.Copies {
			if c.Taken.After(newest.Taken) {
				newest = c
			}
		}
	}
	if newest.Taken.IsZero() {
		return Answer{Value: "none"}, err
	}
	age := now.Sub(newest.Taken)
	return Answer{
		Value: fmt.Sprintf("%d min", age.Round(time.Minute)/time.Minute),
		Why:   fmt.Sprintf("The copy on %s is %s old.", simulate.NodeName(snap, newest.Node), age.Round(time.Second)),
	}, nil
}
