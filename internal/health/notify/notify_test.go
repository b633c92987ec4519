package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// world is a store, the cluster's problems, and a receiver.
type world struct {
	t        *testing.T
	mu       sync.Mutex
	state    *cluster.State
	leader   int // 0: none
	survey   Survey
	surveys  int
	status   int
	received []Message
	// refuses is a text for which the receiver refuses a message, and refusals counts those.
	refuses  string
	refusals int
	// afterPost is called once, when the receiver has the next message.
	afterPost func()
}

func (w *world) Snapshot() *cluster.Snapshot {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state.Snapshot()
}

func (w *world) apply(changes ...cluster.Change) {
	if _, err := w.state.Apply(&cluster.Txn{Changes: changes}, w.state.Index()+1); err != nil {
		w.t.Error(err)
	}
}

func (w *world) RoundTrip(req *http.Request) (*http.Response, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var m Message
	if err := json.NewDecoder(req.Body).Decode(&m); err != nil {
		return nil, err
	}
	if w.refuses != "" && strings.Contains(m.Text, w.refuses) {
		w.refusals++
		return &http.Response{StatusCode: http.StatusBadRequest, Body: io.NopCloser(strings.NewReader("bad word"))}, nil
	}
	if w.status == http.StatusOK {
		w.received = append(w.received, m)
	}
	if f := w.afterPost; f != nil {
		w.afterPost = nil
		f()
	}
	return &http.Response{StatusCode: w.status, Body: http.NoBody}, nil
}

// manager is the store as one manager has it.
type manager struct {
	*world
	id int
}

func (m manager) leads() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.leader == m.id
}

func (m manager) Read(context.Context) (*cluster.Snapshot, error) { return m.Snapshot(), nil }

func (m manager) Update(_ context.Context, build func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leader != m.id {
		return 0, errors.New("not the leader")
	}
	txn, err := build(m.state.Snapshot())
	m.apply(txn.Changes...)
	return 0, err
}

func withWorld(t *testing.T, f func(w *world, first *Reporter)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, state: cluster.NewState(), leader: 1, status: http.StatusOK}
		c := &cluster.Cluster{}
		c.ID = "c1"
		w.apply(cluster.CreateOf(c), cluster.CreateOf(&cluster.Notifier{ID: cluster.NotifierID, URL: "http://r/secret"}))
		var reporters []*Reporter
		for id := 1; id <= 2; id++ {
			m := manager{w, id}
			r := &Reporter{Store: m, Leads: m.leads, Transport: w, Logger: slog.New(slog.DiscardHandler)}
			r.Survey = func(context.Context) Survey {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.surveys++
				return w.survey
			}
			r.Leaderless = func() []Problem {
				if id == 1 && (manager{w, 0}).leads() {
					return []Problem{{Key: "leader"}}
				}
				return nil
			}
			go r.Run(t.Context())
			reporters = append(reporters, r)
		}
		f(w, reporters[0])
	})
}

// during makes a change, and lets time pass.
func (w *world) during(d time.Duration, change func()) {
	w.mu.Lock()
	change()
	w.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
}

func (w *world) failing(d time.Duration, keys ...string) {
	w.during(d, func() {
		w.survey = Survey{}
		for _, key := range keys {
			w.survey.Problems = append(w.survey.Problems, Problem{key, key + " at " + time.Now().String(), "Mend it."})
		}
	})
}

// expect compares the messages since the last call.
func (w *world) expect(want ...string) []Message {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	var got []string
	for _, m := range w.received {
		got = append(got, m.Key+" "+m.State)
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("received %q, want %q", got, want)
	}
	messages := w.received
	w.received = nil
	return messages
}

func TestBeginningAndEndAreToldOnce(t *testing.T) {
	withWorld(t, func(w *world, _ *Reporter) {
		w.failing(10*time.Second, "a")
		w.failing(time.Minute)
		w.expect()

		w.failing(AlertDelay+interval, "a")
		w.expect("a began")
		w.failing(10 * time.Second) // a crash loop looks well for a moment
		w.failing(time.Hour, "a", "b")
		w.expect("b began")

		index := w.Snapshot().Index()
		w.during(time.Hour, func() { w.leader = 2 })
		w.expect()
		if w.Snapshot().Index() != index {
			t.Error("the log grows while nothing changes")
		}
		w.failing(AlertDelay+interval, "b")
		if text := w.expect("a ended")[0].Text; !strings.HasPrefix(text, "Resolved after 2h0m30s: a at ") {
			t.Errorf("the text is %q", text)
		}
		w.failing(interval, "a", "b") // a return needs its own time
		w.failing(time.Minute)
		w.expect("b ended")
		if left := w.Snapshot().Notifier().Alerts; len(left) > 0 {
			t.Errorf("still stored: %v", left)
		}
	})
}

func TestUnknownIsNotOver(t *testing.T) {
	withWorld(t, func(w *world, _ *Reporter) {
		w.failing(time.Minute, "disk")
		w.during(time.Hour, func() { w.survey = Survey{Unknown: func(string) bool { return true }} })
		w.expect("disk began")
	})
}

func TestReceiverIsDownAcrossAnElection(t *testing.T) {
	withWorld(t, func(w *world, first *Reporter) {
		w.during(0, func() { w.status = http.StatusBadGateway })
		w.failing(time.Minute, "a")
		w.failing(time.Minute)
		w.failing(time.Minute, "a")
		if err := first.Refused(); err == nil || !strings.Contains(err.Error(), "502") {
			t.Errorf("the last refusal is %v", err)
		}
		w.during(time.Minute, func() { w.leader, w.status = 2, http.StatusOK })
		if got := w.expect("a began", "a ended", "a began"); got[0].ID == got[1].ID || got[0].ID == got[2].ID {
			t.Errorf("different messages have one id: %+v", got)
		}
		w.during(time.Minute, func() { w.leader = 1 })
		if err := first.Refused(); err != nil {
			t.Errorf("everything was delivered, but doctor would say: %v", err)
		}
	})
}

func TestRefusedAlertBlocksNoLaterOne(t *testing.T) {
	withWorld(t, func(w *world, first *Reporter) {
		w.during(0, func() { w.refuses = "poison at" })
		w.failing(time.Hour, "poison")
		w.failing(AlertDelay+interval, "poison", "b")
		w.expect("b began")
		if err := first.Refused(); err == nil || !strings.HasSuffix(err.Error(), "400 Bad Request: bad word") {
			t.Errorf("the refusal is %v", err)
		}
		if w.refusals > 100 {
			t.Errorf("%d posts in an hour", w.refusals)
		}
		w.failing(time.Minute)
		w.expect("b ended")

		w.during(2*time.Minute, func() { w.survey.Problems = []Problem{{Key: "poison", Says: "other words"}} })
		w.expect("poison began")
		w.failing(time.Minute)
		w.expect("poison ended")
		if err := first.Refused(); err != nil {
			t.Errorf("nothing waits, but doctor would say: %v", err)
		}

		w.failing(time.Minute, "poison")
		w.failing(refusedFor + time.Hour)
		if left := w.Snapshot().Notifier().Alerts; len(left) > 0 || first.Refused() != nil {
			t.Errorf("a day after its end: %v, %v", left, first.Refused())
		}
	})
}

func TestLeaderDiesBetweenPostAndMark(t *testing.T) {
	withWorld(t, func(w *world, _ *Reporter) {
		w.during(0, func() { w.afterPost = func() { w.leader = 2 } })
		w.failing(time.Minute, "a")
		if got := w.expect("a began", "a began"); got[0] != got[1] {
			t.Errorf("the repetition differs: %+v", got)
		}
	})
}

func TestAManagerTellsOfTheMissingLeader(t *testing.T) {
	withWorld(t, func(w *world, _ *Reporter) {
		w.during(time.Hour, func() { w.leader = 0 })
		w.during(time.Hour, func() { w.leader = 2 })
		w.expect("leader began", "leader ended")
	})
}

func TestOffCostsNothing(t *testing.T) {
	withWorld(t, func(w *world, _ *Reporter) {
		w.during(time.Hour, func() { w.apply(cluster.RemoveOf(w.state.Snapshot().Notifier())) })
		if w.surveys > 0 {
			t.Errorf("%d surveys", w.surveys)
		}
	})
}

func TestAlertsAreBounded(t *testing.T) {
	tr, now := tracker{}, time.Unix(1, 0)
	var alerts []cluster.Alert
	for i := range 4 * maxAlerts {
		s := Survey{Problems: []Problem{{Key: fmt.Sprint(i / 2), Says: strings.Repeat("ä", maxText)}}}
		alerts, now = tr.next(alerts, s, now), now.Add(AlertDelay)
	}
	last := alerts[len(alerts)-1]
	if len(alerts) != maxAlerts || last.Key != fmt.Sprint(2*maxAlerts-1) || len(last.Says) > maxText+3 {
		t.Errorf("%d alerts, the last is %q with %d bytes", len(alerts), last.Key, len(last.Says))
	}
}

func TestPost(t *testing.T) {
	var got map[string]any
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/secret/moved":
			http.Redirect(w, r, "/secret/ok", http.StatusFound)
		case "/secret/ok":
			_ = json.NewDecoder(r.Body).Decode(&got)
		default:
			http.Error(w, r.URL.Path, http.StatusNotFound)
		}
	}))
	defer server.Close()
	m := messageAbout(cluster.Alert{Says: `it said "<!channel>"`, Cure: "Look."}, "c1")
	if err := Post(t.Context(), nil, server.URL+"/secret/ok", m); err != nil ||
		got["text"] != "Failure: it said \"< !channel>\"\nLook." {
		t.Errorf("received %v (%v)", got, err)
	}
	refused := func(path string) {
		address := strings.Replace(server.URL, "//", "//user:secret@", 1) + path
		if err := Post(t.Context(), nil, address, m); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", path, err)
		}
	}
	refused("/secret/moved")
	refused("/secret/missing")
	server.Close()
	refused("/secret/ok")
}

func FuzzCleanURL(f *testing.F) {
	for text, valid := range map[string]bool{
		"https://h/secret": true, " HTTPS://h:8/secret\r\n": true, "h/secret": false, "ftp://h/secret": false,
		"http:///secret": false, "http://h/secret a": false, "http://h/secret\nhttp://g/": false, "http://h:secret": false,
	} {
		if _, err := CleanURL(text); (err == nil) != valid || err != nil && strings.Contains(err.Error(), "secret") {
			f.Errorf("%q: %v", text, err)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if clean, err := CleanURL(text); err == nil && strings.ContainsAny(Receiver(clean), "/@?") {
			t.Errorf("%q shows as %q", text, Receiver(clean))
		}
	})
}
