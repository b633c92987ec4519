package archive

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func runReader(t *testing.T, dir string, argv ...string) string {
	t.Helper()
	if _, err := exec.LookPath(argv[0]); err != nil {
		t.Skip(err)
	}
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

func TestStandardReadersUnpackABackup(t *testing.T) {
	volume := export(t)
	plain, retried := write(t, volume, true), writeRetried(t, volume, bytes.Index(volume, []byte("\n1048576\n0\n")))
	for suffix, backup := range map[string][]byte{"": plain, "~retry": retried} {
		if all := list(t, backup); !strings.HasPrefix(all[len(all)-1], "EOF") {
			t.Errorf("archive/tar reads %q", all)
		}
		file := filepath.Join(t.TempDir(), "backup")
		must(t, os.WriteFile(file, backup, 0o600))
		for _, argv := range [][]string{{"tar", "-xf"}, {"bsdtar", "-xf"}, {"python3", "-Wignore", "-mtarfile", "-e"}} {
			t.Run(argv[0]+suffix, func(t *testing.T) {
				dir := t.TempDir()
				if out := runReader(t, dir, append(argv, file)...); out != "" {
					t.Error(out)
				}
				db := "volumes/db" + suffix
				for name, want := range map[string]string{
					"cluster.backup": "state", "blobs/sha256/ab": "blob", db + "/b": "text", db + "/link": "text",
					"volumes/logs@b/z": "long", db + "/sparse": "x" + strings.Repeat("\x00", 1<<20-1),
				} {
					if got, err := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
						t.Errorf("%s has %d bytes: %v", name, len(got), err)
					}
				}
				if top, _ := os.ReadDir(dir); len(top) != 6 {
					t.Errorf("it made %v", top)
				}
			})
		}
	}
}

func TestStandardReadersListALargeSparseFile(t *testing.T) {
	const data, realSize = int64(9 << 30), int64(10 << 30)
	e := newFile("placeholder", blockSize+data)
	for key, value := range map[string]any{"major": 1, "minor": 0, "name": "disk", "realsize": realSize} {
		e.records["GNU.sparse."+key] = fmt.Sprint(value)
	}
	e.inlineSize()
	header := e.encode()
	if got, err := readEntry(bytes.NewReader(header)); err != nil || got.size != e.size {
		t.Fatalf("got %+v, %v", got, err)
	}
	f, err := os.Create(filepath.Join(t.TempDir(), "backup"))
	must(t, err)
	defer f.Close()
	_, err = f.WriteAt(fmt.Appendf(header, "2\n0\n%d\n%d\n0\n", data, realSize), 0)
	_, err2 := f.WriteAt(trailer(format), int64(len(header))+e.size) // after a hole
	must(t, err, err2)
	if h, err := tar.NewReader(f).Next(); err != nil || h.Size != realSize {
		t.Errorf("archive/tar reads %+v, %v", h, err)
	}
	for _, argv := range [][]string{{"tar", "-tf"}, {"bsdtar", "-tf"}, {"python3", "-mtarfile", "-l"}} {
		t.Run(argv[0], func(t *testing.T) {
			if out := runReader(t, "", append(argv, f.Name())...); fmt.Sprint(strings.Fields(out)) != "[disk EOF]" {
				t.Error(out)
			}
		})
	}
}

// The writer of 0.6 made format 1, that of 0.7 format 2, and that of 0.8 format 3.
func TestReleasedFormatsStillOpen(t *testing.T) {
	for name, wantParts := range map[string]int{
		"format1.tar.gz": 5,
		"format2.age.gz": 5,
		"format2.tar.gz": 7, // two volumes were retried
		"format3.tar.gz": 7,
	} {
		t.Run(name, func(t *testing.T) {
			packed, err := os.ReadFile("testdata/" + name)
			must(t, err)
			in, err := gzip.NewReader(bytes.NewReader(packed))
			must(t, err)
			backup, err := io.ReadAll(in)
			must(t, err)
			if parts, end, err := read(backup, testKey); err != nil || len(parts) != wantParts || !end.Complete {
				t.Errorf("%d parts, %+v, %v", len(parts), end, err)
			}
		})
	}
}
