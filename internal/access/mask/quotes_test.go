package mask

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
)

var quotes = map[string]string{
	`unhealthy container; its health check printed "no \"x\" here"; restarts`: `unhealthy container; ` +
		`its health check printed ***; restarts`,
	`its health check printed "cut off...`:                                `its health check printed ***`,
	`exec: "/run --pw x": stat /run --pw x: not a directory`:              `exec: ***: not a directory`,
	`exec: "/a :80 x": stat /a :80 x: no such file or directory: unknown`: `exec: ***: no such file or directory: unknown`,
	`exec: "/a b: c d": stat /a b: c...`:                                  `exec: ***`,
	"exec: \"/a\\nx\": stat /a\nx: permission denied":                     `exec: ***: permission denied`,
	"invalid environment variable: =x\ny":                                 `invalid environment variable: ***`,
	`flags: 0x1, data: pw=x y: z: an unknown cause`:                       `flags: 0x1, data: ***`,
	`exec: "run": executable file not found in $PATH`:                     `exec: ***: executable file not found in $PATH`,
	`mount //nas:/v, flags: 0x1, data: user=u,pw=x y: permission denied`:  `mount //nas:/v, flags: 0x1, data: ***: permission denied`,
	`invalid environment variable: =x`:                                    `invalid environment variable: ***`,
	`expanding env "PW": template: function "x" not defined`:              `expanding env "PW": ***`,
	`failed to initialize logging driver: Post "https://h/x": no`:         `failed to initialize logging driver: ***`,
	`no suitable node (insufficient resources on 2 nodes)`:                `no suitable node (insufficient resources on 2 nodes)`,
}

func TestQuotes(t *testing.T) {
	for text, want := range quotes {
		if got := Quotes(text); got != want || Quotes(got) != want {
			t.Errorf("%s:\n got %s, then %s\nwant %s", text, got, Quotes(got), want)
		}
	}
}

func TestResponsesMasksLinesThatComeInPieces(t *testing.T) {
	for text, want := range quotes {
		body, _ := json.Marshal([]string{text})
		body = append(append(body, '\n'), body...)
		response := httptest.NewRecorder()
		Responses(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", strconv.Itoa(len(body)))
			w.WriteHeader(http.StatusOK)
			for i := range body {
				_, _ = w.Write(body[i : i+1])
			}
		})).ServeHTTP(response, httptest.NewRequest("GET", "/", nil))
		line, _ := json.Marshal([]string{want})
		got := response.Body.String()
		if got != string(line)+"\n"+string(line) || response.Header().Get("Content-Length") != "" {
			t.Errorf("%s: got %s with %v", text, got, response.Header())
		}
	}
}
