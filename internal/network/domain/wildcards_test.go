package domain

import "testing"

func TestAWildcardIsNormalized(t *testing.T) {
	domains, err := Parse("*.Bücher.test./api:80")
	if err != nil || Address(domains[0]) != "https://*.xn--bcher-kva.test/api (*.bücher.test)" {
		t.Errorf("got %v, %v", domains, err)
	}
}
