package apierror

import "testing"

func TestRefusalText(t *testing.T) {
	for body, want := range map[string]string{
		`{"message":"rpc error: code = FailedPrecondition desc = no quorum"}`: "no quorum",

		"404 page not found\n": "404 page not found",
		"":                     "404 Not Found",
	} {
		if got := Text("404 Not Found", []byte(body)); got != want {
			t.Errorf("%q: %q, want %q", body, got, want)
		}
	}
}
