package notify

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file builds the webhook message for an alert: one when a failure begins, and one when it is resolved. An alert
// is Told once the receiver has accepted the first. A message that is sent again has the same ID.

// maxText is the length in bytes of each of an alert's two texts. Chat services refuse long messages.
const maxText = 900

// Message is what a post says, and its body in the format "json". docs/monitoring.md describes the fields.
type Message struct {
	Text    string    `json:"text"`
	ID      string    `json:"id"`
	State   string    `json:"state"`
	Key     string    `json:"key,omitempty"`
	Cluster string    `json:"cluster"`
	Began   time.Time `json:"began,omitzero"`
	Ended   time.Time `json:"ended,omitzero"`
}

// The values of Message.State.
const (
	Began = "began"
	Ended = "ended"
	Test  = "test"
)

// messageAbout returns the next message about an alert: its beginning comes first, even if it is over.
func messageAbout(a cluster.Alert, clusterID string) Message {
	m := Message{State: Began, Key: a.Key, Cluster: clusterID, Began: a.Began.UTC()}
	m.Text = strings.TrimSpace("Failure: " + a.Says + "\n" + a.Cure)
	if a.Told {
		m.State, m.Ended = Ended, a.Ended.UTC()
		m.Text = fmt.Sprintf("Resolved after %s: %s", max(0, a.Ended.Sub(a.Began)).Round(time.Second), a.Says)
	}
	return m.finished()
}

// TestMessage returns a message that only shows that messages arrive.
func TestMessage(clusterID string, now time.Time) Message {
	return Message{
		State: Test, Cluster: clusterID, Began: now.UTC(),
		Text: "This is a test. miniswarm reports the failures of cluster " + clusterID + " here.",
	}.finished()
}

func (m Message) finished() Message {
	sum := sha256.Sum256(fmt.Appendln(nil, m.Cluster, m.Key, m.Began.UnixNano(), m.State))
	m.ID = fmt.Sprintf("%x", sum[:12])
	return m
}

// cut shortens a text to about that many bytes.
func cut(text string, most int) string {
	if len(text) > most {
		text = text[:most] + "..."
	}
	return strings.ToValidUTF8(text, "")
}
