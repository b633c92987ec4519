package humanize

import "testing"

func TestOfQuotesOnlyIfNeeded(t *testing.T) {
	for word, want := range map[string]string{
		"/tmp/my-labs": "/tmp/my-labs", "my labs": "'my labs'", "it's": `'it'\''s'`, "": "''",
	} {
		if got := ShellWord(word); got != want {
			t.Errorf("%q becomes %s, want %s", word, got, want)
		}
	}
}
