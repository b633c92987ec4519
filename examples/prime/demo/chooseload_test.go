package main

import "testing"

func TestChooseUsers(t *testing.T) {
	for _, tc := range []struct {
		name        string
		capacity    float64
		asked, want int
	}{
		{"a fast machine", 100, 0, 1500},
		{"a slow machine", 6.2, 0, 93},
		{"every node gets users", 0.1, 0, minUsers},
		{"connections are bounded", 1e6, 0, maxUsers},
		{"-users below the choice", 100, 1, 1},
		{"-users above the bound", 6.2, 9000, 9000},
	} {
		if got := chooseUsers(tc.capacity, tc.asked); got != tc.want {
			t.Errorf("%s: %d users; want %d", tc.name, got, tc.want)
		}
	}
}

func TestBearableUsers(t *testing.T) {
	for _, tc := range []struct {
		name               string
		capacity, byTwelve float64
		want               int
	}{
		{"twelve coped", 100, 500, 750},
		{"the machine was full", 100, 120, 180},
		{"-users filled all twelve", 100, 1200, 750},
		{"nothing was answered", 100, 0, minUsers},
	} {
		if got := bearableUsers(tc.capacity, tc.byTwelve); got != tc.want {
			t.Errorf("%s: %d users; want %d", tc.name, got, tc.want)
		}
	}
}
