package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"sync"
)

const recordSize = 4096

func record(n int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%15d\n", n), recordSize/16) }

// keepJournal appends a numbered record to a file for each request, and responds with the number when the record is on
// disk. It refuses to start if the file is damaged.
func keepJournal(path string) error {
	old, _ := os.ReadFile(path) // the first start finds no file
	count := len(old) / recordSize
	for n := range count {
		if !bytes.Equal(old[n*recordSize:][:recordSize], record(n)) {
			return fmt.Errorf("record %d of %s is damaged", n, path)
		}
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o600)
	if err != nil {
		return err
	}
	host, _ := os.Hostname() // only for the response
	var mu sync.Mutex
	return http.ListenAndServe(":8000", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if _, err := f.WriteAt(record(count), int64(count*recordSize)); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		count++
		_ = json.NewEncoder(w).Encode(response{Replica: host, Line: strconv.Itoa(count)})
	}))
}
