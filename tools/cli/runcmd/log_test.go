package runcmd

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestALogThatNobodyReadsBlocksNoNodeAndKeepsItsEnd(t *testing.T) {
	reader, pipe := io.Pipe()
	log := newLossyWriter(pipe)
	for i := range 5000 {
		fmt.Fprintln(log, i)
	}
	go func() {
		log.close()
		<-log.done
		pipe.Close()
	}()
	text, err := io.ReadAll(reader)
	if err != nil || !strings.Contains(string(text), "dropped") || !strings.HasSuffix(string(text), "4998\n4999\n") {
		t.Errorf("want a notice and the last lines, got %v:\n%s", err, text)
	}
}
