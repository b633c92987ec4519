package treecopy

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"os/user"
	"slices"
	"strconv"
	"strings"
)

// This file converts POSIX ACLs between the kernel's binary extended attributes and the text form in tar archives.

// aclRecords names the pax records in which tar programs keep ACLs as text.
var aclRecords = map[string]string{accessACL: "SCHILY.acl.access", defaultACL: "SCHILY.acl.default"}

// aclRule is the kernel's posix_acl_xattr_entry. An attribute is a version and the sorted rules.
type aclRule struct {
	Tag, Permissions uint16
	ID               uint32
}

// aclTags has the kernel's tags. A rule that names a user or group has twice the tag.
var aclTags = map[string]uint16{"user": 0x01, "group": 0x04, "mask": 0x10, "other": 0x20}

func aclRules(attribute string) []aclRule {
	rules := make([]aclRule, max(len(attribute)-4, 0)/8)
	binary.Decode([]byte(attribute[min(4, len(attribute)):]), binary.LittleEndian, rules)
	return rules
}

// takeModeFromACL sets the permissions that an access ACL implies. The group's bits are the mask, if there is one.
func (e *entry) takeModeFromACL() {
	for _, x := range e.xattrs {
		if x.name != accessACL {
			continue
		}
		shifts := map[uint16]int{aclTags["user"]: 6, aclTags["group"]: 3, aclTags["mask"]: 3, aclTags["other"]: 0}
		for _, r := range aclRules(x.value) {
			if shift, ok := shifts[r.Tag]; ok {
				e.mode = e.mode&^(7<<shift) | uint32(r.Permissions&7)<<shift
			}
		}
	}
}

func formatACL(attribute string) string {
	var lines []string
	for _, r := range aclRules(attribute) {
		permissions := []byte("rwx")
		for i := range permissions {
			if r.Permissions&(4>>i) == 0 {
				permissions[i] = '-'
			}
		}
		for word, tag := range aclTags {
			if r.Tag == tag {
				lines = append(lines, fmt.Sprintf("%s::%s", word, permissions))
			} else if r.Tag == 2*tag && tag < aclTags["mask"] {
				lines = append(lines, fmt.Sprintf("%s:%d:%s", word, r.ID, permissions))
			}
		}
	}
	return strings.Join(lines, ",")
}

// parseACL returns the attribute for an ACL's text.
func parseACL(text string) (attribute string, err error) {
	var rules []aclRule
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' }) {
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Split(strings.TrimPrefix(strings.TrimSpace(line), "default:"), ":")
		r := aclRule{Tag: aclTags[fields[0]], ID: math.MaxUint32}
		if r.Tag == 0 || len(fields) < 3 || fields[1] != "" && r.Tag >= aclTags["mask"] {
			return "", fmt.Errorf("the ACL has the rule %q", line)
		}
		for i, letter := range "rwx" {
			if strings.ContainsRune(fields[2], letter) {
				r.Permissions |= 4 >> i
			}
		}
		if name := fields[1]; name != "" {
			if len(fields) > 3 { // bsdtar adds the number
				name = fields[3]
			}
			if r.ID, err = lookupID(fields[0], name); err != nil {
				return "", err
			}
			r.Tag *= 2
		}
		rules = append(rules, r)
	}
	slices.SortFunc(rules, func(a, b aclRule) int { return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID)) })
	b, err := binary.Append([]byte{2, 0, 0, 0}, binary.LittleEndian, rules)
	return string(b), err
}

// lookupID takes a name for one of this machine, as GNU tar does.
func lookupID(kind, name string) (uint32, error) {
	id, err := strconv.ParseUint(name, 10, 32)
	if err == nil {
		return uint32(id), nil
	}
	if kind == "user" {
		if u, unknown := user.Lookup(name); unknown == nil {
			id, err = strconv.ParseUint(u.Uid, 10, 32)
		}
	} else if g, unknown := user.LookupGroup(name); unknown == nil {
		id, err = strconv.ParseUint(g.Gid, 10, 32)
	}
	if err != nil {
		return 0, fmt.Errorf("the ACL names the %s %q, which this node does not know; "+
			"make the archive with tar --xattrs", kind, name)
	}
	return uint32(id), nil
}
