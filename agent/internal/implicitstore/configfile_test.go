package implicitstore

import "testing"

func TestEditReplacesARewrittenConfigFile(t *testing.T) {
	for next, want := range map[string]string{".=1": ".=rewritten", ".=2": ".=2"} {
		r := newReplica(t)
		start := func(task, shipped string) {
			m := r.create(task, shipped)
			m.Target = "/etc/sentinel.conf"
			r.must(r.store().TakeOver(t.Context(), m, false))
		}
		start("a", ".=1")
		r.write("a", ".=rewritten")
		start("b", next)
		r.expect("b", want)
	}
}
