package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"strconv"
	"strings"
)

func init() {
	applications["wordpress"] = application{
		files:       map[string]string{".env": "DB_PASSWORD=secret\n"},
		data:        "db",
		scales:      "wordpress",
		good:        edit{"uploads.ini", "32M", "64M"},
		crash:       edit{"compose.yml", "  db:\n    image:", "  db:\n    command: --max-conections=200\n    image:"},
		crashPrints: "unknown variable 'max-conections=200'",
		// MariaDB keeps its first password, so every page is an error.
		broken: mistakes(".env", "secret", "better", "Secret"),
		brokenCauses: [2]string{
			`wordpress_wordpress.*blog.internal.* 500`, `wordpress_wordpress.*blog.internal.* 500`,
		},
		interrupted: "500 Internal Server Error", // PHP's connection to MariaDB
		oneOff: []string{"wordpress_db", "mariadb", "-h", "db", "-u", "wordpress", "-psecret", "wordpress",
			"-e", "SELECT user_email FROM wp_users"},
		oneOffPrints: "admin@blog.internal",
		unsynced:     true, // nothing syncs an upload
		sharesVolume: true,
		visit:        visitPage(wordPressMedia + "&per_page=1"),
		connect:      installWordPress,
	}
}

const (
	wordPressSite  = "https://blog.internal"
	wordPressMedia = wordPressSite + "/?rest_route=/wp/v2/media&_fields=source_url"
)

// wordPressClient stays logged in throughout the lifecycle test. A record is an upload: a row in the database, and a
// file in the volume.
type wordPressClient struct {
	access *appAccess
	http   *http.Client
	nonce  string
}

type wordPressUpload struct {
	URL string `json:"source_url"`
}

func installWordPress(ctx context.Context, a *appAccess) (recordClient, error) {
	c := &wordPressClient{access: a, http: a.httpClient()}
	c.http.Jar, _ = cookiejar.New(nil) // it cannot fail
	for _, form := range []struct{ page, fields string }{
		{"/wp-admin/install.php?step=2",
			"weblog_title=Week&user_name=admin&admin_password=secret&admin_password2=secret&admin_email=admin@blog.internal"},
		{"/wp-login.php", "log=admin&pwd=secret&redirect_to=/wp-admin/admin-ajax.php%3Faction=rest-nonce"},
	} {
		reply, err := fetchBody(ctx, c.http, http.MethodPost, wordPressSite+form.page, strings.NewReader(form.fields),
			"Content-Type", "application/x-www-form-urlencoded")
		if err != nil {
			return nil, err
		}
		c.nonce = string(reply)
	}
	if strings.Contains(c.nonce, "<") {
		return nil, fmt.Errorf("the login has led to a page, not to a nonce: %.2000s", c.nonce)
	}
	return c, nil
}

func (c *wordPressClient) write(ctx context.Context, n int) error {
	text := fmt.Sprintln("record", n)
	body, err := fetchBody(ctx, c.http, http.MethodPost, wordPressMedia, strings.NewReader(text), "X-WP-Nonce", c.nonce,
		"Content-Type", "text/plain", "Content-Disposition", fmt.Sprintf("attachment; filename=record%d.txt", n))
	if err != nil {
		return err
	}
	var upload wordPressUpload
	if err := json.Unmarshal(body, &upload); err != nil {
		return fmt.Errorf("%w: %.300s", err, body)
	}
	if body, err = fetchBody(ctx, c.http, http.MethodGet, upload.URL, nil); err == nil && string(body) != text {
		err = fmt.Errorf("%s has %.300q", upload.URL, body)
	}
	return err
}

// list leaves out a record whose file cannot be read.
func (c *wordPressClient) list(ctx context.Context) (records []int, err error) {
	transport := c.access.transport() // with keep-alives, because there are hundreds of files
	defer transport.CloseIdleConnections()
	visitor := &http.Client{Transport: transport}
	for offset := 0; ; offset += 100 {
		url := wordPressMedia + "&orderby=id&order=asc&per_page=100&offset=" + strconv.Itoa(offset)
		body, err := fetchBody(ctx, visitor, http.MethodGet, url, nil)
		if err != nil {
			return nil, err
		}
		var uploads []wordPressUpload
		if err := json.Unmarshal(body, &uploads); err != nil || len(uploads) == 0 {
			return records, err
		}
		for _, upload := range uploads {
			var n int
			body, _ := fetchBody(ctx, visitor, http.MethodGet, upload.URL, nil)
			if _, err := fmt.Sscanf(string(body), "record %d\n", &n); err == nil {
				records = append(records, n)
			}
		}
	}
}

func (c *wordPressClient) close() {}
