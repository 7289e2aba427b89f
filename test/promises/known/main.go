// Known reads the test logs named in its arguments, and prints how often each known fault occurred.
package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

func main() {
	var log strings.Builder
	for _, path := range os.Args[1:] {
		text, err := os.ReadFile(path)
		if err != nil {
			fmt.Fprintln(os.Stderr, "known:", err)
			os.Exit(1)
		}
		log.Write(text)
	}
	fmt.Print(promises.Report(promises.Faults(), log.String()))
}
