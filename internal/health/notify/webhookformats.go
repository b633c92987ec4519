package notify

import (
	"encoding/json"
	"net/url"
	"regexp"
	"strings"
)

// webhookFormat is the request body that one kind of receiver expects. Alerts quote names and errors, so each format
// keeps its receiver from interpreting mentions or markup in them.
type webhookFormat struct {
	// name is shown to users. As the fragment of a URL, which is never sent, it chooses the format.
	name string
	// address matches the host and path of the URLs that have this format without a fragment.
	address *regexp.Regexp
	// body returns a value that is sent as JSON, or a string that is sent as it is.
	body func(Message) any
}

type object = map[string]any

// webhookFormats ends with the one for all other receivers. With [maxText], every body is within its receiver's limit,
// of which the lowest is Discord's 2,000 characters.
var webhookFormats = []webhookFormat{
	{"slack", regexp.MustCompile(`^hooks\.slack(-gov)?\.com/services/`), func(m Message) any {
		return object{"text": slackEscapes.Replace(m.Text), "mrkdwn": false, "unfurl_links": false}
	}},
	{"discord", regexp.MustCompile(`^(\w+\.)?discord(app)?\.com/api/(v\d+/)?webhooks/\d+/[^/]+$`), func(m Message) any {
		return object{"content": codeBlock(m.Text), "allowed_mentions": object{"parse": []string{}}}
	}},
	{"google-chat", regexp.MustCompile(`^chat\.googleapis\.com/`), func(m Message) any {
		return object{"text": codeBlock(noMentions.Replace(m.Text))} // it refuses any field that it does not know
	}},
	{"teams", regexp.MustCompile(`^[^/]+\.(logic\.azure|api\.powerplatform|webhook\.office)\.com/`), adaptiveCard},
	{"mattermost", regexp.MustCompile(`/hooks/[a-z0-9]{26}$`), func(m Message) any {
		m.Text = codeBlock(noMentions.Replace(m.Text))
		return m
	}},
	{"ntfy", regexp.MustCompile(`^ntfy\.[^/]+/[-\w]+$`), func(m Message) any { return m.Text }},
	{"json", regexp.MustCompile(``), func(m Message) any {
		m.Text = noMentions.Replace(m.Text)
		return m
	}},
}

var (
	slackEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
	// noMentions breaks the sequences with which a text mentions users or hides a link.
	noMentions = strings.NewReplacer("<!", "< !", "<@", "< @", "<#", "< #", "<http", "< http", "<users/", "< users/",
		"@all", "@ all", "@here", "@ here", "@channel", "@ channel", "@everyone", "@ everyone")
)

func codeBlock(text string) string { return "```\n" + strings.ReplaceAll(text, "`", "'") + "\n```" }

// adaptiveCard has the text in a TextRun, which knows no Markdown. The message's own fields stay, because the same
// hosts run flows that read those.
func adaptiveCard(m Message) any {
	text := object{"type": "RichTextBlock", "inlines": []object{{"type": "TextRun", "text": m.Text}}}
	card := object{"type": "AdaptiveCard", "version": "1.2", "body": []object{text}}
	return struct {
		Message
		Type        string   `json:"type"`
		Attachments []object `json:"attachments"`
	}{m, "message", []object{{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}}}
}

func formatOf(u *url.URL) webhookFormat {
	for _, f := range webhookFormats {
		if strings.EqualFold(u.Fragment, f.name) {
			return f
		}
	}
	query := u.Query()
	hasTemplate := query.Has("tpl") || query.Has("template") // with which ntfy picks fields of the JSON
	for _, f := range webhookFormats {
		if !hasTemplate && f.address.MatchString(strings.ToLower(u.Hostname())+u.Path) {
			return f
		}
	}
	return webhookFormats[len(webhookFormats)-1]
}

// Form returns the name of the webhook format in which messages are posted to a URL.
func Form(address string) string {
	u, err := url.Parse(address)
	if err != nil || address == "" {
		return ""
	}
	return formatOf(u).name
}

func (f webhookFormat) encode(m Message) (body []byte, contentType string, err error) {
	value := f.body(m)
	if text, ok := value.(string); ok {
		return []byte(text), "text/plain; charset=utf-8", nil
	}
	body, err = json.Marshal(value)
	return body, "application/json", err
}
