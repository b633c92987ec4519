package datakeys

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
	"github.com/miniswarm/miniswarm/raftstore/transporttest"
)

var (
	keyA = identity.UnlockKey(bytes.Repeat([]byte{'a'}, 32))
	keyB = identity.UnlockKey(bytes.Repeat([]byte{'b'}, 32))
)

// reopened loads the file as the next daemon does.
func reopened(t *testing.T, s *Store, key identity.UnlockKey) *Store {
	t.Helper()
	again := New(s.dir)
	must(t, again.Load(key))
	return again
}

func newest(t *testing.T, s *Store) []byte {
	t.Helper()
	k, _, err := s.Keys()
	must(t, err)
	return k
}

func TestFileOpensOnlyWithTheUnlockKey(t *testing.T) {
	s := New(t.TempDir())
	must(t, s.Load(nil))
	first := newest(t, s)
	if len(first) != raftstore.KeySize || !bytes.Equal(newest(t, reopened(t, s, nil)), first) {
		t.Fatalf("the first key is %x", first)
	}
	opens := func(key identity.UnlockKey, want error) {
		t.Helper()
		again := New(s.dir)
		if err := again.Load(key); !errors.Is(err, want) || want == nil && err != nil {
			t.Errorf("open: %v, want %v", err, want)
		}
		if _, _, err := again.Keys(); (err == nil) != (want == nil) {
			t.Errorf("the keys of a file that ended with %v: %v", want, err)
		}
	}
	follow := func(key identity.UnlockKey, version uint64, want bool) {
		t.Helper()
		if changed, err := s.Follow(key, version); changed != want || err != nil {
			t.Errorf("follow at version %d: changed %v, %v", version, changed, err)
		}
	}
	follow(nil, 5, false)
	follow(keyA, 10, true)
	opens(nil, ErrLocked)
	opens(keyB, ErrWrongKey)
	opens(keyA, nil)
	raw, err := os.ReadFile(s.Path())
	must(t, err)
	var f keyFile
	must(t, json.Unmarshal(raw, &f))
	if bytes.Contains(f.Keys, first) || bytes.Contains(f.Keys, newest(t, s)) {
		t.Error("the keys in a sealed file are not encrypted")
	}
	second, older, err := s.Keys()
	must(t, err)
	if bytes.Equal(second, first) || len(older) != 1 || !bytes.Equal(older[0], first) {
		t.Error("the data key that was on disk unsealed is still in use")
	}

	// A manager that replays its log sees former unlock keys, and ignores them.
	s = reopened(t, s, keyA)
	follow(keyB, 9, false)
	follow(nil, 10, false)
	follow(keyA, 11, false)
	opens(keyA, nil)

	follow(keyB, 20, true)
	opens(keyA, ErrWrongKey)
	opens(keyB, nil)
	if _, older, err := s.Keys(); err != nil || len(older) != 2 {
		t.Errorf("%d older keys, %v", len(older), err)
	}
	must(t, s.DropOlder(second)) // there is a newer one
	if _, older, _ := s.Keys(); len(older) != 2 {
		t.Error("keys that are still needed were deleted")
	}
	third := newest(t, s)
	must(t, s.DropOlder(third))
	s = reopened(t, s, keyB)
	if got, older, err := s.Keys(); err != nil || len(older) != 0 || !bytes.Equal(got, third) {
		t.Errorf("after DropOlder: %d older keys, %v", len(older), err)
	}
	follow(nil, 30, true)
	opens(nil, nil)
	if !bytes.Equal(newest(t, s), third) {
		t.Error("opening the file changed the key")
	}
}

func TestFileIsSealedFromTheStart(t *testing.T) {
	s := New(t.TempDir())
	s.LockFirst(keyA)
	k := newest(t, s)
	if err := New(s.dir).Load(nil); !errors.Is(err, ErrLocked) {
		t.Errorf("open without a key: %v", err)
	}
	if changed, err := s.Follow(keyA, 3); changed || err != nil {
		t.Errorf("the first unlock key changed something: %v, %v", changed, err)
	}
	if !bytes.Equal(newest(t, reopened(t, s, keyA)), k) {
		t.Error("the data key has changed")
	}
}

// A crash may come before the rename, and leave a part of the new file.
func TestCrashLeavesTheOldOrTheNewFile(t *testing.T) {
	s := New(t.TempDir())
	k := newest(t, s)
	must(t, os.Mkdir(s.Path()+".new", 0o700)) // the new file cannot be written
	if _, err := s.Follow(keyA, 1); err == nil {
		t.Fatal("sealed although the file cannot be written")
	}
	if !bytes.Equal(newest(t, s), k) || !bytes.Equal(newest(t, reopened(t, s, nil)), k) {
		t.Error("a failed change has an effect")
	}
	must(t, os.Remove(s.Path()+".new"))
	must(t, os.WriteFile(s.Path()+".new", []byte("{"), 0o600))
	if changed, err := reopened(t, s, nil).Follow(keyA, 1); !changed || err != nil {
		t.Errorf("the attempt after it: %v, %v", changed, err)
	}
	reopened(t, s, keyA)
}

func TestErrorsNameTheDamage(t *testing.T) {
	s := New(t.TempDir())
	key := newest(t, s)
	good, err := os.ReadFile(s.Path())
	must(t, err)
	for content, want := range map[string]string{
		"":                           "is damaged",
		"{":                          "is damaged",
		`{"Format":2,"Keys":"AAAA"}`: "format 1: upgrade miniswarm",
		`{"Format":1}`:               "has no keys",
		`{"Format":1,"Keys":"AAAA"}`: "3 bytes of keys",
		`{"Format":1,"Locked":true,"Keys":"AAAA"}`:                  "wrong unlock key",
		strings.Replace(string(good), `"Locked":false`, `"x":1`, 1): "",
	} {
		must(t, os.WriteFile(s.Path(), []byte(content), 0o600))
		if err := New(s.dir).Load(keyA); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", content, err, want)
		}
	}
	must(t, os.Remove(s.Path()))
	store, err := raftstore.Open(raftstore.Config{
		Dir:       filepath.Join(s.dir, statedir.RaftDir),
		NodeID:    "n1",
		ClusterID: "c1",
		Addr:      "192.0.2.1:2377",
		Bootstrap: true,
		Transport: transporttest.Alone(),
		Key:       key,
	})
	must(t, err)
	must(t, store.Close())
	if err := New(s.dir).Load(nil); err == nil || !strings.Contains(err.Error(), "is missing") {
		t.Errorf("a log without its keys: %v", err)
	}
}

func TestCertificateKeysOfManagersAreSealed(t *testing.T) {
	s := New(t.TempDir())
	plain := []byte("-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n")
	worker, err := s.Seal(identity.Identity{Role: identity.Worker}, plain)
	must(t, err)
	if !bytes.Equal(worker, plain) {
		t.Error("a worker's key is sealed")
	}
	if _, err := os.Stat(s.Path()); err == nil {
		t.Error("a worker has data keys")
	}
	sealed, err := s.Seal(identity.Identity{Role: identity.Manager}, plain)
	must(t, err)
	if bytes.Contains(sealed, []byte("AAAA\n")) {
		t.Error("a manager's key is not sealed")
	}
	must(t, os.Remove(s.Path()))
	if _, err := s.Seal(identity.Identity{Role: identity.Manager}, plain); err != nil {
		t.Fatal(err)
	}
	if got, err := reopened(t, s, nil).Open(sealed); err != nil || !bytes.Equal(got, plain) {
		t.Errorf("a deleted file was written again with other keys: %v", err)
	}
	// The key of a promoted node is unsealed, and others are sealed with a former data key. Both can be opened.
	again := reopened(t, s, nil)
	_, err = again.Follow(keyA, 1)
	must(t, err)
	for _, text := range [][]byte{sealed, worker} {
		if got, err := again.Open(text); err != nil || !bytes.Equal(got, plain) {
			t.Errorf("opened %q, %v", got, err)
		}
	}
	must(t, again.DropOlder(newest(t, again)))
	if _, err := again.Open(sealed); err == nil || !strings.Contains(err.Error(), "no key in") {
		t.Errorf("a deleted data key still opens something: %v", err)
	}
	closed := New(s.dir)
	if err := closed.Load(nil); !errors.Is(err, ErrLocked) {
		t.Fatal(err)
	}
	if _, err := closed.Seal(identity.Identity{Role: identity.Manager}, plain); !errors.Is(err, ErrLocked) {
		t.Errorf("a locked store created new keys: %v", err)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFailedDeleteDoesNotLock(t *testing.T) {
	s := New(t.TempDir())
	newest(t, s)
	must(t, os.Remove(s.Path()))
	must(t, os.MkdirAll(filepath.Join(s.Path(), "sub"), 0o700)) // not even root can remove it as a file
	if err := s.Delete(); err == nil {
		t.Fatal("Delete reports no error")
	}
	newest(t, s)
}
