package ui

import (
	"context"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api"
)

// stacksView has the stacks and the stored images of a live cluster. The steps of the web UI's timeline include
// neither, so they are fetched from the leader, and a recording cannot show them. A release is one deployment of a
// stack. An image's Holders are the managers that have a copy.
type stacksView struct {
	Stacks     []stackView `json:"stacks,omitempty"`
	MoreStacks int         `json:"moreStacks"`
	Images     []imageView `json:"images,omitempty"`
	MoreImages int         `json:"moreImages"`
	// ImagesError says why the images are unknown.
	ImagesError string `json:"imagesError"`
}

type stackView struct {
	Name     string  `json:"name"`
	Services []match `json:"services,omitempty"`
	More     int     `json:"more"`
	// Releases has the newest first.
	Releases []releaseView `json:"releases,omitempty"`
}

type releaseView struct {
	Number int `json:"number"`
	// Time is in Unix milliseconds.
	Time    int64    `json:"time"`
	Origin  string   `json:"origin"`
	State   string   `json:"state"`
	Reason  string   `json:"reason"`
	Changes []string `json:"changes,omitempty"`
}

type imageView struct {
	ID string `json:"id"`
	// Name is "" for a project's files, which have no platform either.
	Name      string   `json:"name"`
	Platforms []string `json:"platforms,omitempty"`
	Size      int64    `json:"size"`
	Pushed    int64    `json:"pushed"`
	Holders   int      `json:"holders"`
	Managers  int      `json:"managers"`
	Services  []string `json:"services,omitempty"`
	Needed    bool     `json:"needed"`
}

func (l *Live) stacks(ctx context.Context) (out stacksView, err error) {
	stacks, err := read[[]api.Stack](ctx, l, api.Stacks.Path())
	if err != nil {
		return out, err
	}
	stacks, out.MoreStacks = limited(stacks, maxRows)
	for _, s := range stacks {
		out.Stacks = append(out.Stacks, stackViewOf(s))
	}
	images, err := read[[]api.Image](ctx, l, api.Images.Path())
	if err != nil {
		out.ImagesError = plainText(err)
	}
	slices.SortStableFunc(images, func(a, b api.Image) int { return b.Pushed.Compare(a.Pushed) })
	images, out.MoreImages = limited(images, maxRows)
	for _, i := range images {
		out.Images = append(out.Images, imageViewOf(i))
	}
	return out, nil
}

func stackViewOf(s api.Stack) stackView {
	view := stackView{Name: s.Name}
	s.Services, view.More = limited(s.Services, maxRows)
	for _, svc := range s.Services {
		view.Services = append(view.Services, match{"service", svc.ID, strings.TrimPrefix(svc.Name, s.Name+"_")})
	}
	for _, r := range slices.Backward(s.Releases) {
		view.Releases = append(view.Releases, releaseView{
			Number: r.Number, Time: r.Time.UnixMilli(), Origin: r.Origin(), State: string(r.State), Reason: r.Reason,
			Changes: r.Changes,
		})
	}
	return view
}

func imageViewOf(i api.Image) imageView {
	view := imageView{
		ID: i.ID, Name: strings.Join(i.Names, ", "), Size: i.Size, Pushed: i.Pushed.UnixMilli(),
		Holders: len(i.Holders), Managers: i.Managers, Services: i.Services, Needed: i.Needed,
	}
	if view.Name == "" && len(i.FormerNames) > 0 {
		view.Name = "formerly " + strings.Join(i.FormerNames, ", ")
	}
	for _, p := range i.Platforms {
		view.Platforms = append(view.Platforms, p.OS+"/"+p.Architecture)
	}
	return view
}
