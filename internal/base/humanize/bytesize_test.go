package humanize

import "testing"

func TestBytes(t *testing.T) {
	for bytes, want := range map[int64]string{0: "0 B", 1023: "1023 B", 1536: "1.5 KiB", 512 << 20: "512 MiB",
		-1 << 30: "-1 GiB",
		3 << 40:  "3 TiB", 5000 << 40: "5000 TiB"} {
		if got := Bytes(bytes); got != want {
			t.Errorf("Bytes(%d) = %q, want %q", bytes, got, want)
		}
	}
}
