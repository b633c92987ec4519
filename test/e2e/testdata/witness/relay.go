package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"syscall"
)

// relay lets a test outside the cluster connect to a service by its name.
func relay(url string) error {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	return http.ListenAndServe(":8000", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch a, err := once(&client, url); {
		case errors.Is(err, syscall.ECONNREFUSED):
			w.WriteHeader(http.StatusBadGateway)
		case err != nil:
			fmt.Println(err)
			w.WriteHeader(http.StatusInternalServerError)
		default:
			_ = json.NewEncoder(w).Encode(a)
		}
	}))
}
