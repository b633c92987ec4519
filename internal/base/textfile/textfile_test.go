package textfile

import "testing"

func TestDecode(t *testing.T) {
	for data, want := range map[string]string{
		"": "", "a": "a", "\ufeff": "", "\ufeffgrüß\r\n": "grüß\r\n", "latin \xfc": "latin \xfc",
		"\xff\xfea\x00\xfc\x00": "aü", "\xfe\xff\x00a\x00\xfc": "aü", "\xff\xfea\x00b": "a\ufffd",
	} {
		if got := string(Decode([]byte(data))); got != want {
			t.Errorf("Decode(%q) = %q, want %q", data, got, want)
		}
	}
}
