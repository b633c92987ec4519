package domain

import "testing"

func TestAddressesShowOtherScripts(t *testing.T) {
	for text, want := range map[string]string{
		"shop.test/api":   "https://shop.test/api",
		"Bücher.test/api": "https://xn--bcher-kva.test/api (bücher.test)",
	} {
		if domains, err := Parse(text); err != nil || Address(domains[0]) != want {
			t.Errorf("%s: %v, %v", text, domains, err)
		}
	}
}
