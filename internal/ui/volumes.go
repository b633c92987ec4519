package ui

import (
	"context"
	"net/url"
	"slices"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

// This file builds the web UI's list of volumes, either from a moment (one step of the timeline) or from a live
// cluster. A volume is local to a node, so one name may have several entries: the current data, standby copies, and
// outdated copies that a move has left behind.

type volumesView struct {
	Volumes []volumeView `json:"volumes,omitempty"`
	More    int          `json:"more"`
	// Unknown has the first of the nodes that do not report their volumes.
	Unknown []string `json:"unknown,omitempty"`
}

// volumeView is a volume, or a copy of it, on one node.
type volumeView struct {
	Name  string `json:"name"`
	State string `json:"state"`
	Node  match  `json:"node"`
	Doubt string `json:"doubt"`
	Size  string `json:"size"`
	// Free is the free space on its disk, "" if that is unknown.
	Free       string   `json:"free"`
	Status     string   `json:"status"`
	Error      string   `json:"error"`
	Troubled   bool     `json:"troubled"`
	Busy       bool     `json:"busy"` // a transfer goes on
	Services   []match  `json:"services,omitempty"`
	Containers []string `json:"containers,omitempty"`
}

// volumes returns the volumes as the nodes had reported them at the moment.
func (m *moment) volumes() *volumelist.List { return volumelist.Of(m.snap, m.now) }

// volumes returns the volumes with what their nodes add: free space, and containers of no service.
func (l *Live) volumes(ctx context.Context) (volumesView, error) {
	list, err := read[volumelist.List](ctx, l, api.Volumes.URL(url.Values{"ask": {api.AskDisks}}))
	return volumesOf(&list, nil), err
}

// volumesOf returns the entries of all names that have an entry for which keep is true. A nil keep keeps all.
func volumesOf(list *volumelist.List, keep func(volumelist.Entry) bool) (out volumesView) {
	kept := map[string]bool{}
	for _, e := range list.Volumes {
		kept[e.Name] = kept[e.Name] || keep == nil || keep(e)
	}
	entries := slices.DeleteFunc(list.Volumes, func(e volumelist.Entry) bool {
		return !kept[e.Name] || keep != nil && e.State == volumelist.Current && !keep(e) && e.Transfer == nil
	})
	entries, out.More = limited(entries, maxRows)
	out.Unknown, _ = limited(list.Unknown, maxMatches)
	for _, e := range entries {
		v := volumeView{
			Name: e.Name, State: string(e.State), Node: match{"node", e.NodeID, e.Node}, Doubt: string(e.Doubt),
			Size: e.SizeText(), Status: e.Status(list.Time), Busy: e.Transfer != nil, Containers: e.Containers,
		}
		if e.Disk.Total > 0 {
			v.Free = volumelist.Bytes(e.Disk.Free)
		}
		if c := e.Copy; c != nil {
			v.Error, v.Troubled = c.Error, c.Error != "" || c.Overdue
		}
		for _, s := range e.Services {
			v.Services = append(v.Services, match{"service", s.ID, s.Name})
		}
		out.Volumes = append(out.Volumes, v)
	}
	return out
}
