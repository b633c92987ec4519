package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

func init() {
	applications["django"] = application{
		files:  map[string]string{".env": "SECRET_KEY=only-for-this-test\nPOSTGRES_PASSWORD=secret\n"},
		data:   "db",
		scales: "web",
		good:   djangoMigration("0002_index", "0001_initial", "CREATE INDEX ON notes_note (words)"),
		// This one works on a developer's empty database.
		crash:       djangoMigration("0003_unique", "0002_index", "CREATE UNIQUE INDEX ON notes_note (text)"),
		crashPrints: "could not create unique index",
		broken: [2]edit{
			djangoMigration("0003_unique", "0002_index", "ALTER TABLE notes_note ADD UNIQUE (text)"),
			djangoMigration("0003_author", "0002_index", "ALTER TABLE notes_note ADD author text NOT NULL"),
		},
		brokenCauses:   [2]string{`unique index "notes_note_text_key"`, `column "author" .* contains null values`},
		interrupted:    "500 Internal Server Error", // Django's connection to Postgres or Redis
		survivesBroken: true,
		oneOff:         []string{"django_web", "python", "manage.py", "showmigrations"},
		oneOffPrints:   "[X] 0002_index",
		visit:          visitPage("https://notes.internal/notes/"),
		connect: func(_ context.Context, a *appAccess) (recordClient, error) {
			return djangoClient{a.httpClient()}, nil
		},
	}
}

func djangoMigration(name, after, sql string) edit {
	return edit{file: "app/notes/migrations/" + name + ".py", new: fmt.Sprintf(`from django.db import migrations

class Migration(migrations.Migration):
    dependencies = [("notes", %q)]
    operations = [migrations.RunSQL(%q)]
`, after, sql)}
}

// djangoClient stores a note for each record.
type djangoClient struct{ http *http.Client }

type djangoResponse struct {
	Text    string
	Words   int
	Numbers []int
}

func (c djangoClient) call(ctx context.Context, method, note, text string) (reply djangoResponse, err error) {
	body, err := fetchBody(ctx, c.http, method, "https://notes.internal/notes/"+note, strings.NewReader(text))
	if err == nil {
		err = json.Unmarshal(body, &reply)
	}
	return reply, err
}

func (c djangoClient) write(ctx context.Context, n int) error {
	const text = "buy milk"
	note, err := c.call(ctx, http.MethodPost, strconv.Itoa(n), text) // the response is read from the database
	if err == nil && note.Text != text {
		err = fmt.Errorf("the note says %q", note.Text)
	}
	return err
}

// list also checks the worker, with a new task. Older ones prove nothing, because a power failure may lose them.
func (c djangoClient) list(ctx context.Context) ([]int, error) {
	note, err := c.call(ctx, http.MethodPost, "0", "count these words")
	for err == nil && note.Words != 3 {
		time.Sleep(recordPause)
		note, err = c.call(ctx, http.MethodGet, "0", "")
	}
	if err != nil {
		return nil, fmt.Errorf("the worker has not counted a new note's words: %w", err)
	}
	all, err := c.call(ctx, http.MethodGet, "", "")
	return all.Numbers, err
}

func (djangoClient) close() {}
