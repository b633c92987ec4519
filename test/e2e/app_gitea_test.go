package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"
)

func init() {
	applications["gitea"] = application{
		data:        "server",
		good:        edit{"compose.yml", "REGISTRATION=false", "REGISTRATION=true"},
		crash:       edit{"compose.yml", "git.internal/", "git.internal:https/"},
		crashPrints: "Invalid ROOT_URL",
		broken: [2]edit{
			{"compose.yml", "git.internal/", "git.internal:port/"},
			// Gitea then tries for half a minute to open its database, while OpenSSH listens on the published port.
			{"compose.yml", "DB_TYPE=sqlite3", "DB_TYPE=sqlite"},
		},
		brokenCauses: [2]string{`Invalid ROOT_URL .*:port/`, `unknown database type: sqlite`},
		oneOff:       []string{"-u", "git", "gitea_server", "gitea", "admin", "user", "list"},
		oneOffPrints: "owner@example.com",
		// SQLite commits by removing its journal, and leaves it to the file system to sync that.
		unsynced: true,
		visit:    visitPage("https://git.internal/api/v1/repos/owner/records"),
		connect:  installGitea,
	}
}

// giteaClient stores each record as an issue of one repository.
type giteaClient struct {
	http *http.Client
	// secret is the password at first, and then a token, which Gitea checks much faster.
	secret string
}

type giteaIssue struct {
	Number int
	Title  int `json:"title,string"`
}

func installGitea(ctx context.Context, a *appAccess) (recordClient, error) {
	c := &giteaClient{http: a.httpClient(), secret: "long-secret"}
	form := "db_type=sqlite3&db_path=/data/gitea/gitea.db&repo_root_path=/data/git/repositories&run_user=git" +
		"&log_root_path=/data/gitea/log&app_name=Gitea&domain=git.internal&app_url=https://git.internal/" +
		"&ssh_port=222&http_port=3000&offline_mode=on&disable_gravatar=on&password_algorithm=pbkdf2" +
		"&admin_name=owner&admin_email=owner@example.com&admin_passwd=" + c.secret + "&admin_confirm_passwd=" + c.secret
	_, err := fetchBody(ctx, c.http, http.MethodPost, "https://git.internal/", strings.NewReader(form),
		"Content-Type", "application/x-www-form-urlencoded")
	if err != nil {
		return nil, err
	}
	// The installer closes its port, and Gitea opens it again. The installer's last page, too, asks until then.
	for {
		if err = c.call(ctx, http.MethodGet, "user", "", new(any)); err == nil {
			break
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("after the installer: %w", err)
		case <-time.After(recordPause):
		}
	}
	var token struct{ SHA1 string }
	if err := c.call(ctx, http.MethodPost, "users/owner/tokens", `{"name": "ci", "scopes": ["all"]}`, &token); err != nil {
		return nil, err
	}
	c.secret = token.SHA1
	return c, c.call(ctx, http.MethodPost, "user/repos", `{"name": "records", "auto_init": true}`, new(any))
}

func (c *giteaClient) call(ctx context.Context, method, path, request string, reply any) error {
	body, err := fetchBody(ctx, c.http, method, "https://owner:"+c.secret+"@git.internal/api/v1/"+path,
		strings.NewReader(request), "Content-Type", "application/json")
	if err != nil {
		return err
	}
	return json.Unmarshal(body, reply)
}

func (c *giteaClient) write(ctx context.Context, n int) error {
	const issues = "repos/owner/records/issues"
	var made, got giteaIssue
	if err := c.call(ctx, http.MethodPost, issues, fmt.Sprintf(`{"title": "%d"}`, n), &made); err != nil {
		return err
	}
	err := c.call(ctx, http.MethodGet, fmt.Sprint(issues, "/", made.Number), "", &got)
	if err == nil && got.Title != n {
		err = fmt.Errorf("the issue has the title %d", got.Title)
	}
	return err
}

// list also reads a file of the repository, which is not in the database.
func (c *giteaClient) list(ctx context.Context) (numbers []int, err error) {
	if err := c.call(ctx, http.MethodGet, "repos/owner/records/contents/README.md", "", new(any)); err != nil {
		return nil, err
	}
	for page := 1; ; page++ {
		var issues []giteaIssue
		err := c.call(ctx, http.MethodGet, fmt.Sprint("repos/owner/records/issues?limit=50&page=", page), "", &issues)
		if err != nil || len(issues) == 0 {
			return numbers, err
		}
		for _, issue := range issues {
			numbers = append(numbers, issue.Title)
		}
	}
}

func (*giteaClient) close() {}
