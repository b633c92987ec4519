package main

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// flood prints numbered lines, and then one line of the given length.
func flood(lines, length string) error {
	n, err := strconv.Atoi(lines)
	if err != nil {
		return err
	}
	size, err := strconv.Atoi(length)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(os.Stdout)
	for i := range n {
		fmt.Fprintln(out, "line", i)
	}
	fmt.Fprintln(out, strings.Repeat("a", size))
	return out.Flush()
}
