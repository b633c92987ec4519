package api

import (
	"encoding/json"
	"fmt"
	"testing"
)

func TestReplicaWarningsOfOldAndNewNodes(t *testing.T) {
	for text, want := range map[string]string{
		`null`: "[] []", ` ["a"]`: "[a] []", `{"Warnings":["a"],"Notes":["b"]}`: "[a] [b]",
	} {
		var got ReplicaWarnings
		if err := json.Unmarshal([]byte(text), &got); err != nil || fmt.Sprint(got.Warnings, got.Notes) != want {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
}
