package notify

import (
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file debounces problems into alerts, and decides which alert is sent next. An alert is Told once the webhook
// (the receiver) has accepted the message that it began, and is deleted once the webhook has accepted that it ended.

const (
	// AlertDelay is how long a problem must last, or be gone, before that is reported. It outlasts an election, a restart
	// of a daemon, and one restart of a replica.
	AlertDelay = 15 * time.Second
	// maxAlerts bounds the stored object while the receiver is unreachable, or when everything fails at once.
	maxAlerts = 500
	// refusedFor is how long after its end a failure is still sent to a receiver that refuses it.
	refusedFor = 24 * time.Hour
)

// Problem is something that is wrong now. Key identifies it across checks, Says is the message, and Cure the hint.
type Problem struct{ Key, Says, Cure string }

// Survey is the result of one check of the cluster for problems.
type Survey struct {
	// Problems have different keys.
	Problems []Problem
	// Unknown reports whether a key could not be checked, as on a node that does not respond. It may be nil.
	Unknown func(key string) bool
}

// Changing returns the keys for which a message is due if the survey stays as it is. n may be nil.
func Changing(n *cluster.Notifier, s Survey) (keys []string) {
	open := map[string]bool{}
	if n != nil {
		for _, a := range n.Alerts {
			open[a.Key] = a.Ended.IsZero()
		}
	}
	for _, p := range s.Problems {
		if !open[p.Key] {
			keys = append(keys, p.Key)
		}
		delete(open, p.Key)
	}
	for key, isOpen := range open {
		if isOpen && (s.Unknown == nil || !s.Unknown(key)) {
			keys = append(keys, key)
		}
	}
	return keys
}

// tracker remembers since when surveys have disagreed with the stored alerts, by key.
type tracker map[string]time.Time

// next returns the alerts after a survey. It does not change stored.
func (t tracker) next(stored []cluster.Alert, s Survey, now time.Time) []cluster.Alert {
	differs := map[string]bool{}
	lasted := func(key string) (since time.Time, ok bool) {
		differs[key] = true
		if _, seen := t[key]; !seen {
			t[key] = now
		}
		return t[key], now.Sub(t[key]) >= AlertDelay
	}
	present, open := map[string]bool{}, map[string]bool{}
	for _, p := range s.Problems {
		present[p.Key] = true
	}
	alerts := slices.Clone(stored)
	for i, a := range alerts {
		if !a.Ended.IsZero() {
			continue
		}
		open[a.Key] = true
		if present[a.Key] || s.Unknown != nil && s.Unknown(a.Key) {
			continue
		}
		if since, ok := lasted(a.Key); ok {
			alerts[i].Ended = since
		}
	}
	for _, p := range s.Problems {
		if open[p.Key] {
			continue
		}
		since, ok := lasted(p.Key)
		if !ok {
			continue
		}
		if len(alerts) >= maxAlerts { // what is wrong now matters more than what is over
			if i := slices.IndexFunc(alerts, func(a cluster.Alert) bool { return !a.Ended.IsZero() && !a.Told }); i >= 0 {
				alerts = slices.Delete(alerts, i, i+1)
			}
		}
		if len(alerts) < maxAlerts {
			alerts = append(alerts,
				cluster.Alert{Key: p.Key, Says: cut(p.Says, maxText), Cure: cut(p.Cure, maxText), Began: since})
		}
	}
	maps.DeleteFunc(t, func(key string, _ time.Time) bool { return !differs[key] })
	return alerts
}

// settle forgets the keys whose change has been stored, so that the next change needs its own time.
func (t tracker) settle(before, after []cluster.Alert) {
	for _, a := range after {
		if !slices.Contains(before, a) {
			delete(t, a.Key)
		}
	}
}

// due returns the index of the next alert that the receiver has yet to hear of, -1 if there is none. refused has the
// time of the last failed post by key. Those keys come last and take turns, so that none blocks another.
func due(alerts []cluster.Alert, refused map[string]time.Time) int {
	next := -1
	for i, a := range alerts {
		if (!a.Told || !a.Ended.IsZero()) && (next < 0 || refused[a.Key].Before(refused[alerts[next].Key])) {
			next = i
		}
	}
	return next
}

// obsolete reports whether the alert at i is no longer worth sending to a receiver that refuses it: it has long been
// over, or the same failure has begun again and waits behind it.
func obsolete(alerts []cluster.Alert, i int, now time.Time) bool {
	a := alerts[i]
	return !a.Ended.IsZero() && now.Sub(a.Ended) > refusedFor ||
		slices.ContainsFunc(alerts[i+1:], func(later cluster.Alert) bool { return later.Key == a.Key })
}

// accepted returns the alerts after the receiver has accepted the next message about the alert at i.
func accepted(alerts []cluster.Alert, i int) []cluster.Alert {
	alerts = slices.Clone(alerts)
	if alerts[i].Told {
		return slices.Delete(alerts, i, i+1)
	}
	alerts[i].Told = true
	return alerts
}
