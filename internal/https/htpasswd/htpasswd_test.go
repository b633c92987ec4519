package htpasswd

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/text/encoding/unicode"
)

// hash is from "htpasswd -nbB ann 'grüß:dich'".
const hash = "$2y$05$UsYsikehCEKI8SVAbLswNud2Vm7AUBa/jDVHGkbd0NdFCuIm2XlOO"

var home, elsewhere = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")

func TestFilesAsProgramsWriteThem(t *testing.T) {
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String("ann:" + hash + "\r\n")
	for _, text := range []string{
		"ann:" + hash, "ann:" + hash + "\n\n", "\ufeffann:" + hash + "\r\n", "# staging\r\n\r\n ann:" + hash + ":Ann \n",
		"ann:" + strings.Replace(hash, "$2y$", "$2b$", 1), utf16,
	} {
		f, err := Parse([]byte(text))
		if err == nil {
			err = NewChecker().Check(t.Context(), f, home, "ann", "grüß:dich")
		}
		if err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestRefusalsNameTheCauseAndQuoteNothing(t *testing.T) {
	for text, want := range map[string]string{
		"": "no login", "# hidden\n": "no login", "\nhidden": "no USER:HASH in line 2",
		"hidden:hidden":         "plaintext password",
		"hidden:$apr1$hidden$x": "MD5", "hidden:{SHA}hidden": "SHA", "hidden:" + hash[:50]: "damaged",
		"hidden:$2y$17" + hash[6:]: "cost 17", "hidden:$2y$99" + hash[6:]: "cost 99", "hidden:$2y$00" + hash[6:]: "cost 00",
		"hidden:" + hash + "\nhidden:" + hash: "duplicate user in line 2",
	} {
		_, err := Parse([]byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("ann:" + hash + "\r\n#\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if file, err := Parse(data); err == nil && (len(file) == 0 || file[""] != "") {
			t.Errorf("%q has no user", data)
		}
	})
}

// slowChecker has one worker, takes 100 ms for a check, and counts its checks. A hash is its own password.
func slowChecker(checks *atomic.Int64) *Checker {
	c := NewChecker()
	c.workers = make(chan struct{}, 1)
	c.compare = func(hash, password []byte) error {
		checks.Add(1)
		if time.Sleep(100 * time.Millisecond); string(hash) != string(password) {
			return ErrWrong
		}
		return nil
	}
	return c
}

func TestGuessingIsBoundedAndDelaysNoVisitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checks, busy atomic.Int64
		c, f := slowChecker(&checks), File{"ann": "right", "bob": "too"}
		took := func(client netip.Addr, user, password string) time.Duration {
			began := time.Now()
			if err := c.Check(t.Context(), f, client, user, password); err != nil {
				t.Error(user, err)
			}
			return time.Since(began)
		}
		took(home, "ann", "right")
		var guesses sync.WaitGroup
		for i := range 1000 {
			guesses.Go(func() {
				from := netip.MustParseAddr(fmt.Sprintf("2001:db8::%x", i+1))
				if errors.Is(c.Check(t.Context(), f, from, "ann", "guess"), ErrBusy) {
					busy.Add(1)
				}
			})
		}
		synctest.Wait()
		if d := took(home, "ann", "right"); d != 0 {
			t.Errorf("a visitor who has logged in waits %s", d)
		}
		fresh := home
		for c.turnOf(networkOf(fresh)) == c.turnOf(networkOf(elsewhere)) {
			fresh = fresh.Next()
		}
		if d := took(fresh, "bob", "too"); d > time.Second {
			t.Errorf("a new visitor waits %s", d)
		}
		if guesses.Wait(); checks.Load() > 54 || busy.Load() < 940 {
			t.Errorf("%d checks in %s, and %d refusals", checks.Load(), queueTimeout, busy.Load())
		}
	})
}

func TestOnlyTheSameClientWithTheSameFileSkipsTheCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checks atomic.Int64
		c, f := slowChecker(&checks), File{"ann": "right"}
		for i, step := range []struct {
			file           File
			client         netip.Addr
			user, password string
			checks         int64
			want           error
		}{
			{f, home, "ann", "right", 1, nil}, {f, home, "ann", "right", 0, nil}, {f, elsewhere, "ann", "right", 1, nil},
			{f, home, "ann", "wrong", 1, ErrWrong}, {f, home, "nobody", "right", 1, ErrWrong},
			{f, home, "", "", 1, ErrWrong}, {File{"ann": "changed"}, home, "ann", "right", 1, ErrWrong},
		} {
			err := c.Check(t.Context(), step.file, step.client, step.user, step.password)
			if n := checks.Swap(0); !errors.Is(err, step.want) || n != step.checks {
				t.Errorf("step %d: %v after %d checks", i, err, n)
			}
		}
	})
}
