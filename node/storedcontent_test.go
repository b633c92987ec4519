package node

import (
	"archive/tar"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file describes stored data as lines of text, for TestStoredData.

// valueText describes a value with all that it refers to. It leaves out fields with a zero value, so that a new field
// changes no text.
func valueText(v reflect.Value) string {
	if at, ok := reflect.TypeAssert[time.Time](v); ok {
		return at.UTC().Format(time.RFC3339Nano)
	}
	var parts []string
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return "nil"
		}
		return valueText(v.Elem())
	case reflect.String:
		return shortened(v.String())
	case reflect.Struct:
		return "{" + strings.Join(fieldTexts(v), " ") + "}"
	case reflect.Map:
		for key, value := range v.Seq2() {
			parts = append(parts, valueText(key)+":"+valueText(value))
		}
		slices.Sort(parts)
	case reflect.Slice, reflect.Array:
		if data, ok := reflect.TypeAssert[[]byte](v); ok {
			return shortened(string(data))
		}
		for _, element := range v.Seq2() {
			parts = append(parts, valueText(element))
		}
	default:
		return fmt.Sprint(v)
	}
	return "[" + strings.Join(parts, " ") + "]"
}

func fieldTexts(v reflect.Value) (texts []string) {
	for field, value := range v.Fields() {
		switch {
		case !field.IsExported(), value.IsZero():
		case field.Anonymous && value.Kind() == reflect.Struct:
			texts = append(texts, fieldTexts(value)...)
		default:
			texts = append(texts, field.Name+":"+valueText(value))
		}
	}
	slices.Sort(texts)
	return texts
}

// shortened replaces keys and certificates with their checksums.
func shortened(text string) string {
	if quoted := fmt.Sprintf("%+q", text); len(quoted) <= 200 && !strings.Contains(quoted, `\x`) {
		return quoted
	}
	return fmt.Sprintf("(%d bytes, %.6x)", len(text), sha256.Sum256([]byte(text)))
}

// objectLines has a line for each field of each object.
func objectLines(snap *cluster.Snapshot) (lines []string) {
	for _, kind := range cluster.Kinds() {
		for o := range snap.Objects(kind) {
			for _, field := range fieldTexts(reflect.ValueOf(o).Elem()) {
				lines = append(lines, fmt.Sprintf("%s %.12s %s", kind, o.ObjectID(), field))
			}
		}
	}
	return lines
}

// differences has the lines that only one of two lists has.
func differences(from, to []string) (lines []string) {
	for _, line := range from {
		if !slices.Contains(to, line) {
			lines = append(lines, "- "+line)
		}
	}
	for _, line := range to {
		if !slices.Contains(from, line) {
			lines = append(lines, "+ "+line)
		}
	}
	return lines
}

// meaningLines has the conclusions that depend on which release has stored the objects.
func meaningLines(snap *cluster.Snapshot) (lines []string) {
	for n := range snap.Nodes() {
		lines = append(lines, fmt.Sprintf("%s is %s; known to lack shop_db: %t; reports missing paths: %t",
			n.Description.Hostname, n.Status.State, n.LacksVolume("shop_db"), bindsource.Reports(n)))
	}
	for task := range snap.TasksOfService(snap.ServiceNamed("shop_notes").ID) {
		lines = append(lines, fmt.Sprintf("the anonymous volume of task %.12s outlasts it: %t",
			task.ID, replicadata.IsProtected(snap, task)))
	}
	plan := contents.Of(snap, contents.Facts{})
	for _, v := range slices.Concat(plan.Groups...) {
		lines = append(lines, "a full backup needs "+v.Title())
	}
	slices.Sort(lines)
	return lines
}

// fileLines has a line for each entry of a volume's archive.
func fileLines(t *testing.T, volume io.Reader) (lines []string) {
	t.Helper()
	for files := tar.NewReader(volume); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return lines
		}
		must(t, err)
		data, err := io.ReadAll(files)
		must(t, err)
		lines = append(lines,
			fmt.Sprintf("  %s %v %d:%d %s", h.Name, h.FileInfo().Mode(), h.Uid, h.Gid, shortened(string(data))))
	}
}
