package console_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/gregortest"
)

// Package protocol/batch describes the 36 records.
func TestRecordsOfOldFormats(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	old, err := os.ReadFile("../../protocol/batch/testdata/legacy.segment")
	must(err)
	dir := t.TempDir()
	c, err := gregortest.StartCluster(t.Context(), gregortest.ClusterOptions{Nodes: 1, Dir: dir, Properties: map[string]string{"log.retention.ms": "-1"}})
	must(err)
	t.Cleanup(func() { c.Close() })
	cl := kafkaClient(t, c, "")
	_, err = kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, nil, "old")
	must(err)
	writeRecords(t, cl, "old", numberedRecords(1, 1)...)
	must(c.Stop(1))
	files, err := filepath.Glob(filepath.Join(dir, "node-1", "log-*", "old-0", "[0l]*"))
	for _, name := range files {
		err = errors.Join(err, os.Remove(name))
	}
	must(err)
	must(os.WriteFile(filepath.Join(filepath.Dir(files[0]), "00000000000000000000.log"), old, 0o600))
	must(c.Restart(1))

	b := open(t, c, "")
	b.records("/topics/old/records").hasValues(counting(35, 0)...)
	b.records("/topics/old/records?partition=0&from=7").hasValues(counting(7, 35)...)
}
