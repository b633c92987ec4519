package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	postTimeout = 10 * time.Second
	maxURL      = 4096
)

// CleanURL returns a URL as it is stored. Its errors do not repeat the URL.
func CleanURL(text string) (string, error) {
	text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	u, err := url.Parse(text)
	switch {
	case len(text) > maxURL:
		return "", fmt.Errorf("the URL for notifications is longer than %d bytes", maxURL)
	case err != nil, u.Scheme != "http" && u.Scheme != "https", u.Hostname() == "", strings.Contains(text, " "):
		return "", errors.New("invalid URL for notifications: use one such as https://chat.example.com/hooks/TOKEN, " +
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

// Post sends a message. Its errors name the receiver's host, and nothing else of the URL. transport may be nil.
func Post(ctx context.Context, transport http.RoundTripper, address string, m Message) error {
	if err := post(ctx, transport, address, m); err != nil {
		if withURL, ok := errors.AsType[*url.Error](err); ok {
			err = withURL.Err
		}
		return fmt.Errorf("%s did not accept a notification: %w", Receiver(address), err)
	}
	return nil
}

func post(ctx context.Context, transport http.RoundTripper, address string, m Message) error {
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, postTimeout, fmt.Errorf("no answer within %s", postTimeout))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Close = true // messages are rare, and a connection that the receiver has just closed would fail one
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "miniswarm")
	// Most redirects would turn the post into a GET without the message, whose success means nothing.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := (&http.Client{Transport: transport, CheckRedirect: stay}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 { // its body is not shown, because error pages often repeat the path
		return fmt.Errorf("it answered %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	}
	return nil
}
