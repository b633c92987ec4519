//go:build browser

package ui

import "testing"

func TestPageShowsCertificates(t *testing.T) {
	t.Parallel()
	_, s := serveIncident(t)
	b := browse(s)
	b.see("#problems li", "certificate of db.example ends")
	b.click("#problems button", "db")
	b.see("#certificates .warn", "at-risk")
	b.see("#certificates", "issued by Some CA")
	b.see("#certificates", "refused: "+markup)
	b.checkView("certificates")
}
