package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

func init() {
	applications["nginx"] = application{
		data:         "app",
		good:         edit{"app/notes.py", "MAX_BYTES = 4096", "MAX_BYTES = 8192"},
		crash:        edit{"app/notes.py", "import json", "import ujson as json"},
		crashPrints:  "No module named 'ujson'",
		broken:       mistakes("app/notes.py", "import json", "import orjson as json", "import rapidjson as json"),
		brokenCauses: [2]string{`No module named 'orjson'`, `No module named 'rapidjson'`},
		interrupted:  connectionClosed + "|502 Bad Gateway", // the latter for nginx's connection to the backend
		oneOff:       []string{"nginx_nginx", "nginx", "-t"},
		oneOffPrints: "test is successful",
		visit:        visitPage(notesURL + "/notes"),
		connect: func(_ context.Context, a *appAccess) (recordClient, error) {
			return notesClient{http: a.httpClient(), readPath: "/files/"}, nil
		},
	}
}

const notesURL = "http://notes:8080"

// notesClient uses the API that the examples nginx and sentinel share. A record is a note named after its number.
type notesClient struct {
	http     *http.Client
	readPath string
}

func (c notesClient) write(ctx context.Context, n int) error {
	name := strconv.Itoa(n)
	if _, err := fetchBody(ctx, c.http, http.MethodPut, notesURL+"/notes/"+name, strings.NewReader(name)); err != nil {
		return err
	}
	got, err := fetchBody(ctx, c.http, http.MethodGet, notesURL+c.readPath+name, nil)
	if err == nil && string(got) != name {
		err = fmt.Errorf("note %s has %q", name, got)
	}
	return err
}

func (c notesClient) list(ctx context.Context) (numbers []int, err error) {
	body, err := fetchBody(ctx, c.http, http.MethodGet, notesURL+"/notes", nil)
	if err != nil {
		return nil, err
	}
	var names []string
	err = json.Unmarshal(body, &names)
	for _, name := range names {
		n, _ := strconv.Atoi(name) // a damaged record counts as missing
		numbers = append(numbers, n)
	}
	return numbers, err
}

func (notesClient) close() {}
