package need

import "testing"

type recorder struct {
	testing.TB
	ended string
}

func (r *recorder) Fatal(...any) { r.ended += "failed" }

func (r *recorder) Skip(...any) {
	if r.ended == "" { // the real Fatal does not return
		r.ended = "skipped"
	}
}

func TestPrograms(t *testing.T) {
	for _, c := range []struct{ program, strict, want string }{
		{"go", "", ""},
		{"go", "1", ""},
		{"no-such-program", "", "skipped"},
		{"no-such-program", "1", "failed"},
	} {
		t.Setenv(strictVariable, c.strict)
		r := &recorder{TB: t}
		if Programs(r, c.program); r.ended != c.want {
			t.Errorf("%+v: got %q", c, r.ended)
		}
	}
}
