package main

import (
	"bytes"
	"os"
	"runtime"
	"strconv"
	"time"
)

func spin() {
	for {
		time.Now()
	}
}

func leak(mib string) error {
	n, err := strconv.Atoi(mib)
	if err != nil {
		return err
	}
	late, _ := time.ParseDuration(os.Getenv("LATE"))
	time.Sleep(late)
	var kept [][]byte
	for range n {
		kept = append(kept, bytes.Repeat([]byte{1}, 1<<20))
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(24 * time.Hour)
	runtime.KeepAlive(kept)
	return nil
}
