package daemonclient

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestOnlyARefusalOfTheStackEndsACommand(t *testing.T) {
	for status, ends := range map[int]bool{
		http.StatusNoContent: false, http.StatusNotFound: false, http.StatusForbidden: true,
	} {
		daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
		}))
		defer daemon.Close()
		cl, err := New("tcp://"+daemon.Listener.Addr().String(), "test")
		if err != nil {
			t.Fatal(err)
		}
		if err := CheckStackAccess(t.Context(), cl, "ssh://vm1", "prod", false); (err != nil) != ends {
			t.Errorf("status %d: %v", status, err)
		}
	}
}

func TestALostConnectionOverSSHNamesTheGrant(t *testing.T) {
	if err := WithAdvice(io.ErrUnexpectedEOF, "ssh://vm1"); !strings.Contains(err.Error(), "grant") {
		t.Error(err)
	}
}
