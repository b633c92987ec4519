// Command keeper is the replica that record.sh deploys. It writes the file that its argument names, and serves it.
package main

import (
	"log"
	"net/http"
	"os"
)

func main() {
	path := os.Args[1]
	if err := os.WriteFile(path, []byte("data in "+path), 0o600); err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, path) })
	log.Fatal(http.ListenAndServe(":8000", nil))
}
