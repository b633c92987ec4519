package pathname

import "testing"

func TestPathsOfEachSystem(t *testing.T) {
	for _, c := range []struct{ system, written, onNode, local string }{
		{"windows", `C:\Users\Ada Lovelace\shop`, "/c/Users/Ada Lovelace/shop", `C:\Users\Ada Lovelace\shop`},
		{"windows", `d:/shop\data`, "/d/shop/data", `D:\shop\data`},
		{"windows", `C:\`, "/c/", `C:\`},
		{"windows", "/c", "/c", `C:\`},
		{"windows", `\\wsl.localhost\Debian\shop`, "/UNC/wsl.localhost/Debian/shop", `\\wsl.localhost\Debian\shop`},
		{"windows", `..\data`, "../data", `..\data`},
		{"windows", "/var/log", "/var/log", `\var\log`},
		{"windows", "//var/log", "//var/log", `\\var\log`},
		{"darwin", `/Users/ada/a\b`, `/Users/ada/a\b`, `/Users/ada/a\b`},
		{"linux", `C:\shop`, `C:\shop`, `C:\shop`},
		{"linux", "/c/shop", "/c/shop", "/c/shop"},
	} {
		onNode := ForNode(c.system, c.written)
		if local := Local(c.system, onNode); onNode != c.onNode || local != c.local {
			t.Errorf("%s on %s: got %s and %s, want %s and %s", c.written, c.system, onNode, local, c.onNode, c.local)
		}
	}
}
