package ui

import (
	"bytes"
	"cmp"
	"compress/zlib"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"time"
)

// This file encodes the events of a sandbox as a shareable link, and decodes such links. A sandbox is a simulated
// cluster that the user changes in the web UI, and a step is one entry of its timeline. A challenge is an exercise
// whose workload is generated from a random seed.

// The limits of a link. Anybody can send one, so it must not cost its reader much time or memory.
const (
	maxLinkLength   = 8000
	maxLinkBytes    = 64 << 10 // of its events, unpacked
	maxLinkEvents   = 200
	maxLinkNodes    = 1000
	maxLinkReplicas = 5000
	// These limit the timeline before an event: its simulated time, and its changes of objects.
	maxLinkSpan    = 24 * time.Hour
	maxLinkChanges = 200_000
)

var (
	errLinkDamaged = errors.New("it is damaged or cut off; ask for the whole link")
	errLinkTooLong = fmt.Errorf("a link holds at most %d changes and %d characters", maxLinkEvents, maxLinkLength)
)

// link records how a sandbox was created and changed. Simulations are deterministic, so that is enough to restore it.
type link struct {
	// A sandbox begins with a number of nodes, as a copy of a lesson at a step, or with a seed of a challenge.
	nodes     int
	lesson    string
	at        int
	challenge string
	seed      uint64
	// script is the strategy under which the events were made, empty for Swarm's. It runs only if the page sends it
	// apart from the link, after a click.
	script string
	events []event
}

// event is a change that the user has made.
type event struct {
	// After is the step that it follows.
	After int  `json:"after"`
	Form  form `json:"form"`
	// Fresh is set if the simulation was rebuilt from the step's recorded state, not continued from a saved copy of the
	// simulator (a checkpoint). A replay must do the same to get the same result.
	Fresh bool `json:"fresh,omitempty"`

	// excess says which limit the sandbox exceeded with this event.
	excess error
}

// encode returns the link as a URL fragment, or says why it does not fit into one.
func (l link) encode() (string, error) {
	text := "nodes=" + strconv.Itoa(l.nodes)
	switch {
	case l.lesson != "":
		text = fmt.Sprintf("lesson=%s&at=%d", url.QueryEscape(l.lesson), l.at)
	case l.challenge != "":
		text = fmt.Sprintf("challenge=%s&seed=%d", l.challenge, l.seed)
	case l.nodes == 0:
		return "", errors.New("it began as a copy of a real cluster; send a recording instead")
	case l.nodes > maxLinkNodes:
		return "", errLinkTooLarge
	}
	if l.script != "" {
		text += "&script=" + url.QueryEscape(l.script)
	}
	if len(text) > maxLinkLength {
		return "", errLinkTooLong
	} else if len(l.events) == 0 {
		return text, nil
	}
	for _, e := range l.events {
		if e.excess != nil {
			return "", e.excess
		}
	}
	events, _ := json.Marshal(l.events) // has only strings and numbers
	if len(l.events) > maxLinkEvents || len(events) > maxLinkBytes {
		return "", errLinkTooLong
	}
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	_, _ = w.Write(events) // a buffer takes everything
	_ = w.Close()
	if text += "&changes=" + base64.RawURLEncoding.EncodeToString(packed.Bytes()); len(text) > maxLinkLength {
		return "", errLinkTooLong
	}
	return text, nil
}

// decodeLink parses a URL fragment. It does not check the forms.
func decodeLink(text string) (l link, err error) {
	if len(text) > maxLinkLength {
		return l, errLinkTooLong
	}
	values, err := url.ParseQuery(text)
	if err != nil {
		return l, errLinkDamaged
	}
	if l.lesson = values.Get("lesson"); l.lesson != "" {
		if l.at, err = strconv.Atoi(values.Get("at")); err != nil || l.at < 0 {
			return l, errLinkDamaged
		}
	} else if l.challenge = values.Get("challenge"); l.challenge != "" {
		if l.seed, err = strconv.ParseUint(cmp.Or(values.Get("seed"), "1"), 10, 31); err != nil {
			return l, errLinkDamaged
		}
	} else if l.nodes, err = strconv.Atoi(values.Get("nodes")); err != nil || l.nodes < 1 || l.nodes > maxLinkNodes {
		return l, fmt.Errorf("it needs a number of nodes from 1 to %d, as in #nodes=5", maxLinkNodes)
	}
	if l.script = values.Get("script"); values.Has("changes") {
		l.events, err = unpackEvents(values.Get("changes"))
	}
	return l, err
}

func unpackEvents(text string) (events []event, err error) {
	packed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return nil, errLinkDamaged
	}
	r, err := zlib.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, errLinkDamaged
	}
	plain, err := io.ReadAll(io.LimitReader(r, maxLinkBytes+1))
	switch {
	case len(plain) > maxLinkBytes:
		return nil, errLinkTooLong
	case err != nil || json.Unmarshal(plain, &events) != nil:
		return nil, errLinkDamaged
	case len(events) > maxLinkEvents:
		return nil, errLinkTooLong
	}
	return events, nil
}
