package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/miniswarm/miniswarm/cluster"
)

// A chat reads a post as the documents of a service say. It returns what people see, and the part of it in which the
// service would look for markup and mentions.
type chat func(r *http.Request, body []byte) (shown, parsed string, refused error)

var fenced = regexp.MustCompile("(?s)```\n.*?```")

func slack(_ *http.Request, body []byte) (string, string, error) {
	m := struct {
		Text   string
		Mrkdwn bool
	}{Mrkdwn: true}
	if json.Unmarshal(body, &m) != nil || m.Text == "" {
		return "", "", errors.New("no_text")
	}
	if m.Mrkdwn {
		return m.Text, m.Text, nil
	}
	return html.UnescapeString(m.Text), strings.Join(regexp.MustCompile(`<.*?>`).FindAllString(m.Text, -1), ""), nil
}

func mattermost(_ *http.Request, body []byte) (string, string, error) {
	var m struct{ Text, Type string }
	if json.Unmarshal(body, &m) != nil || m.Text == "" || m.Type != "" && !strings.HasPrefix(m.Type, "custom_") {
		return "", "", errors.New(`{"id":"web.incoming_webhook.text.app_error"}`)
	}
	return m.Text, fenced.ReplaceAllString(m.Text, ""), nil
}

func discord(r *http.Request, body []byte) (string, string, error) {
	var m struct {
		Content string
		Allowed *struct{ Parse []string } `json:"allowed_mentions"`
	}
	switch {
	case json.Unmarshal(body, &m) != nil || m.Content == "":
		return "", "", errors.New(`{"message": "Cannot send an empty message", "code": 50006}`)
	case utf8.RuneCountInString(m.Content) > 2000:
		return "", "", errors.New(`{"content": ["Must be 2000 or fewer in length."]}`)
	case r.FormValue("wait") != "true": // it may be dropped after the response
		return "", "", nil
	case m.Allowed == nil || len(m.Allowed.Parse) > 0:
		return m.Content, m.Content, nil
	}
	return m.Content, fenced.ReplaceAllString(m.Content, ""), nil
}

func googleChat(_ *http.Request, body []byte) (string, string, error) {
	var m struct{ Text string }
	dec := json.NewDecoder(strings.NewReader(string(body)))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&m); err != nil || len(body) > 32000 {
		return "", "", fmt.Errorf("invalid JSON payload received: %v", err)
	}
	return m.Text, fenced.ReplaceAllString(m.Text, "") + regexp.MustCompile(`<users/\w+>`).FindString(m.Text), nil
}

// teams accepts every post, and shows only cards.
func teams(_ *http.Request, body []byte) (shown, parsed string, _ error) {
	type element struct{ Type, Text string }
	var m struct {
		Type        string
		Attachments []struct {
			ContentType string
			Content     struct {
				Type, Version string
				Body          []struct {
					element
					Inlines []element
				}
			}
		}
	}
	if json.Unmarshal(body, &m) != nil || m.Type != "message" || len(body) > 28000 {
		return "", "", nil
	}
	for _, a := range m.Attachments {
		if c := a.Content; a.ContentType == "application/vnd.microsoft.card.adaptive" && c.Type == "AdaptiveCard" &&
			c.Version >= "1.2" {
			for _, block := range c.Body {
				shown, parsed = shown+block.Text, parsed+block.Text
				for _, run := range block.Inlines {
					shown += run.Text
				}
			}
		}
	}
	return shown, parsed, nil
}

func ntfy(r *http.Request, body []byte) (string, string, error) {
	switch {
	case len(body) >= 4096 || !utf8.Valid(body):
		return "", "", errors.New(`{"code":40014,"error":"invalid request: attachments not allowed"}`)
	case strings.Contains(r.Header.Get("Content-Type"), "markdown"):
		return string(body), string(body), nil
	}
	return string(body), "", nil
}

// loopbackOnly returns a transport that takes every request to a server of the test, whatever its host.
func loopbackOnly(l net.Listener) http.RoundTripper {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
	}
	return &http.Transport{DialContext: dial, DialTLSContext: dial}
}

func TestAlertArrivesAsText(t *testing.T) {
	const hostile = "``` @channel @everyone @ann <!here> <users/all> *bold* [a](http://b.test) <http://c.test|d> &lt; "
	says, hint := "shop_web_1: "+hostile+strings.Repeat("<!ä", maxText), strings.Repeat("<@", maxText)
	m := messageAbout(cluster.Alert{Says: cut(says, maxText), Cure: cut(hint, maxText)}, "c1")
	readable := regexp.MustCompile("^(```\n)?Failure: shop_web_1: .* \\*bold\\* .* &lt; ")
	for address, read := range map[string]chat{
		"https://hooks.slack.com/services/T0/B0/x":                             slack,
		"https://chat.test/hooks/abcdefghijklmnopqrstuvwxyz":                   mattermost,
		"https://chat.test/other#mattermost":                                   mattermost,
		"https://discord.com/api/webhooks/1/x?thread_id=2":                     discord,
		"https://chat.googleapis.com/v1/spaces/A/messages?key=k&token=t":       googleChat,
		"https://prod-1.westus.logic.azure.com:443/workflows/1/triggers/x":     teams,
		"https://a.b.environment.api.powerplatform.com/powerautomate/triggers": teams,
		"https://ntfy.sh/topic":                                                ntfy,
		"http://push.test:8080/topic#ntfy":                                     ntfy,
	} {
		var shown, parsed string
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			var err error
			if shown, parsed, err = read(r, body); err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
			}
		}))
		err := Post(t.Context(), loopbackOnly(server.Listener), address, m)
		server.Close()
		if err != nil || !readable.MatchString(shown) || parsed != "" {
			t.Errorf("%s: %v; it shows %.150q, and looks for markup in %.150q", address, err, shown, parsed)
		}
	}
}

func TestOtherReceiversKeepTheirJSON(t *testing.T) {
	for _, address := range []string{
		"https://example.test/hooks/token", "https://example.test/x#top", "https://ntfy.sh/topic?tpl=yes&m={{.text}}",
		"https://ntfy.sh/topic#json", "https://discord.com/api/webhooks/1/x/slack", "https://hooks.slack.com/triggers/x",
		"https://example.test/chat.googleapis.com/", "https://chat.googleapis.com.example.test/",
	} {
		if format := Form(address); format != "json" {
			t.Errorf("%s has the form %s", address, format)
		}
	}
}

func TestRefusalIsShortAndKeepsTheSecret(t *testing.T) {
	const status = "HTTP/1.1 400 Bad Request\r\n"
	for response, want := range map[string]string{
		status + "\r\nno_text\x1b\n":                   "it returned 400 Bad Request: no_text",
		status + "\r\ncannot REQUEST":                  "cannot POST /***/***?token=*** HTTP/1.1",
		status + "\r\n%2Ft0ps3cretpath t0ps3cretp":     "400 Bad Request: %*** ***",
		status + "\r\n" + strings.Repeat("ä ", 250000): "ä ä",
		status + "Content-Type: text/html\r\n\r\n<p>":  "it returned 400 Bad Request",
		"REQUEST\r\n":                        "malformed HTTP",
		strings.Repeat("x", 500000) + "\r\n": "malformed HTTP",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			_, _ = io.WriteString(conn, strings.ReplaceAll(response, "REQUEST", "POST "+r.RequestURI+" HTTP/1.1"))
		}))
		got := fmt.Sprint(Post(t.Context(), nil, server.URL+"/echo/t0ps3cretpath?token=k3y", Message{}))
		server.Close()
		if !strings.Contains(got, want) || len(got) > 2*maxReason || regexp.MustCompile(`echo|t0ps|k3y|<p`).MatchString(got) {
			t.Errorf("%.60q: got %.500q, want %q", response, got, want)
		}
	}
}

func FuzzShowable(f *testing.F) {
	f.Add("no /a/t0ps3cret\x00 here", "\xff")
	u := &url.URL{Host: "h", Path: "/a/t0ps3cret"}
	f.Fuzz(func(t *testing.T, before, after string) {
		got := redact(before+"t0ps3cret"+after, u)
		if strings.Contains(got, "t0ps3cret") || len(got) > maxReason+3 || strings.ContainsFunc(got, unicode.IsControl) {
			t.Errorf("got %q", got)
		}
	})
}
