package compose

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/docker/cli/cli/compose/types"
	"go.yaml.in/yaml/v4"
)

// reportBug ends the errors that no Compose file can cause.
const reportBug = "this is a bug in miniswarm, please report it"

// YAML returns the stack as a single Compose file that reads back the same. "stack config" prints this file.
func (s *Stack) YAML() ([]byte, error) { return encode(s.output()) }

// controlCharacter matches what JSON allows in a text and YAML does not.
var controlCharacter = regexp.MustCompile(`[\x{7f}-\x{9f}\x{fffe}\x{ffff}]`)

// JSON returns the same file as YAML, written in JSON.
func (s *Stack) JSON() ([]byte, error) {
	var value any
	if err := s.output().Decode(&value); err != nil {
		return nil, fmt.Errorf("cannot print the merged Compose files: %w; %s", err, reportBug)
	}
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	if err := enc.Encode(value); err != nil {
		return nil, fmt.Errorf("cannot print the merged Compose files: %w; %s", err, reportBug)
	}
	escape := func(c []byte) []byte { return fmt.Appendf(nil, `\u%04x`, bytes.Runes(c)[0]) }
	return controlCharacter.ReplaceAllFunc(buf.Bytes(), escape), nil
}

func (s *Stack) output() *yaml.Node {
	if s.opts.SkipInterpolation {
		return s.toNode(s.model)
	}
	root := s.toNode(s.dockerLayout())
	for _, svc := range entries(get(root, "services")) {
		conditions := make(map[string]any) // Docker's type has only the names
		for _, d := range s.Depends[svc.key] {
			conditions[d.Service] = map[string]any{"condition": d.Condition}
		}
		*get(svc.value, "depends_on") = *s.toNode(conditions)
		s.services[svc.key].completeOutput(svc.value)
	}
	return root
}

// completeOutput adds to the YAML of a service what Docker's types have no field for, or take for absent.
func (c *service) completeOutput(n *yaml.Node) {
	if slices.Equal(c.Entrypoint, noEntrypoint) {
		get(n, "entrypoint").Content = nil
	}
	if c.hasEmptyCommand() {
		getOrAdd(n, "command").Kind = yaml.SequenceNode
	}
	for i, item := range get(n, "ports").Content {
		if addr := c.Ports[i].HostIP; addr != "" {
			*getOrAdd(item, "host_ip") = *textNode(addr)
		}
		if protocol := c.Ports[i].AppProtocol; protocol != "" {
			*getOrAdd(item, "app_protocol") = *textNode(protocol)
		}
	}
	for i, item := range get(n, "volumes").Content {
		if recursive := orZero(c.Volumes[i].Bind).Recursive; recursive != "" {
			*getOrAdd(getOrAdd(item, "bind"), "recursive") = *textNode(recursive)
		}
		if mode := orZero(c.Volumes[i].Tmpfs).Mode; mode != 0 {
			octal := yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprintf("0%o", mode)}
			*getOrAdd(getOrAdd(item, "tmpfs"), "mode") = octal
		}
	}
}

// getOrAdd returns the value of a key. It adds a missing key, with an empty mapping.
func getOrAdd(n *yaml.Node, key string) *yaml.Node {
	if isNull(get(n, key)) {
		n.Content = append(n.Content, textNode(key), &yaml.Node{Kind: yaml.MappingNode})
	}
	return get(n, key)
}

// toNode returns a value as YAML. Unlike the library's encoder, it escapes $, and keeps the spaces that begin a text.
func (s *Stack) toNode(value any) *yaml.Node {
	switch v := value.(type) {
	case time.Time:
		value = v.Format(time.RFC3339Nano)
	case *types.UlimitsConfig: // its own method leaves out a limit of 0
		if value = v.Single; v.Single == 0 {
			value = map[string]int{"soft": v.Soft, "hard": v.Hard}
		}
	case yaml.Marshaler:
		value, _ = v.MarshalYAML() // Docker's types return no errors
	}
	n := &yaml.Node{Kind: yaml.MappingNode}
	add := func(key string, v reflect.Value) {
		n.Content = append(n.Content, textNode(key), s.toNode(v.Interface()))
	}
	switch v := reflect.Indirect(reflect.ValueOf(value)); v.Kind() {
	case reflect.Invalid:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
	case reflect.String:
		if s.opts.SkipInterpolation {
			return textNode(v.String())
		}
		return textNode(strings.ReplaceAll(v.String(), "$", "$$"))
	case reflect.Slice:
		n.Kind = yaml.SequenceNode
		for _, item := range v.Seq2() {
			n.Content = append(n.Content, s.toNode(item.Interface()))
		}
	case reflect.Map:
		byText := func(a, b reflect.Value) int { return cmp.Compare(a.String(), b.String()) }
		for _, key := range slices.SortedFunc(v.Seq(), byText) {
			if !strings.HasPrefix(key.String(), "x-#") { // compose-go keeps the value of a secret there
				add(key.String(), v.MapIndex(key))
			}
		}
	case reflect.Struct:
		for field, f := range v.Fields() {
			switch key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); {
			case key == "-", isEmpty(f):
			case field.Name == "File" && f.String() == os.DevNull && v.FieldByName("Extras").IsValid():
			case field.Name == "Extras":
				n.Content = append(n.Content, s.toNode(f.Interface()).Content...)
			case field.Name == "OomScoreAdj":
				add("oom_score_adj", f)
			default:
				add(cmp.Or(key, strings.ToLower(field.Name)), f)
			}
		}
	default:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(v)}
	}
	return n
}

func isEmpty(v reflect.Value) bool {
	if v.Kind() == reflect.Struct {
		for _, f := range v.Fields() {
			if !isEmpty(f) {
				return false
			}
		}
		return true
	}
	return v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0
}

func textNode(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

// encode returns the text of YAML documents.
func encode(roots ...*yaml.Node) ([]byte, error) {
	var buf bytes.Buffer
	enc := yaml.NewEncoder(&buf)
	enc.SetIndent(2)
	for _, root := range roots {
		prepare(root)
		if err := enc.Encode(root); err != nil {
			if path := findInvalidText(root); path != nil {
				err = fmt.Errorf("%s: %w; use only UTF-8 in this value, and in the variables and paths it is made of",
					strings.Join(path, "."), err)
			}
			return nil, fmt.Errorf("cannot process the Compose files: %w", err)
		}
	}
	err := enc.Close()
	return buf.Bytes(), err
}

// findInvalidText returns the path of the first key or value that is not UTF-8, or nil.
func findInvalidText(n *yaml.Node) []string {
	for _, e := range entries(n) {
		if !utf8.ValidString(e.key) || !utf8.ValidString(e.value.Value) {
			return []string{e.key}
		}
		if path := findInvalidText(e.value); path != nil {
			return append([]string{e.key}, path...)
		}
	}
	return nil
}

// ambiguous matches texts that the encoder changes without quotes, or that readers of YAML 1.1 take for another type.
var ambiguous = regexp.MustCompile(`^\s|[\x{85}\x{2028}\x{2029}]|^(?i:y|n|yes|no|on|off|<<|\d+(:\d+)+)$`)

// prepare quotes ambiguous texts. It also expands aliases, because the value with the anchor may have been replaced.
func prepare(n *yaml.Node) {
	n.Anchor = ""
	if n.Style&yaml.FoldedStyle != 0 || n.Tag == "!!str" && ambiguous.MatchString(n.Value) {
		n.Style = yaml.DoubleQuotedStyle
	}
	if n.Tag == "!!null" {
		n.Value = "null"
	}
	for i, child := range n.Content {
		n.Content[i] = followAlias(child)
		prepare(n.Content[i])
	}
}
