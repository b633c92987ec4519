package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// This file delivers one alert to the webhook URL.

const (
	postTimeout = 10 * time.Second
	maxURL      = 4096
)

// CleanURL returns a URL as it is stored. Its errors do not repeat the URL.
func CleanURL(text string) (string, error) {
	text = strings.TrimSpace(text)
	u, err := url.Parse(text)
	switch {
	case len(text) > maxURL:
		return "", fmt.Errorf("the notification URL is longer than %d bytes", maxURL)
	case err != nil, u.Scheme != "http" && u.Scheme != "https", u.Hostname() == "", strings.Contains(text, " "):
		return "", errors.New("invalid notification URL: use one such as https://chat.example.com/hooks/TOKEN, " +
			"without spaces or line breaks, or \"off\"")
	}
	return text, nil
}

// Receiver returns the part of a URL that may be shown: its host.
func Receiver(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "the receiver"
	}
	return u.Host
}

// Post sends a message in the webhook format of its receiver. Its errors name the receiver's host, and nothing else of
// the URL. transport may be nil.
func Post(ctx context.Context, transport http.RoundTripper, address string, m Message) error {
	u, err := url.Parse(address)
	if err != nil {
		return errors.New("the notification URL is invalid")
	}
	if err = post(ctx, transport, u, m); err == nil {
		return nil
	}
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = errors.New(redact(withURL.Err.Error(), u)) // it quotes a response that is not HTTP
	}
	return fmt.Errorf("%s did not accept a notification: %w", u.Host, err)
}

func post(ctx context.Context, transport http.RoundTripper, u *url.URL, m Message) error {
	f := formatOf(u)
	body, contentType, err := f.encode(m)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, postTimeout, fmt.Errorf("no response within %s", postTimeout))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	if query := u.Query(); f.name == "discord" { // which otherwise responds before it has accepted the message
		query.Set("wait", "true")
		req.URL.RawQuery = query.Encode()
	}
	req.Close = true // messages are rare, and a connection that the receiver has just closed would fail one
	req.Header.Set("Content-Type", contentType)
	req.Header.Set("User-Agent", "miniswarm")
	// Most redirects would turn the post into a GET without the message, whose success means nothing.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := (&http.Client{Transport: transport, CheckRedirect: stay}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return refusalOf(resp, u)
	}
	return nil
}
