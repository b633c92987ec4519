// Package humanize formats values for messages: sizes, counts, lists, and the arguments of suggested commands.
package humanize
