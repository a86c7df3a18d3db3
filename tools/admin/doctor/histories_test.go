package doctor

import (
	"fmt"
	"github.com/gregorbroker/gregor/gregortest"
	"github.com/twmb/franz-go/pkg/kadm"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// oldControllerReturns puts an old copy of the controller's metadata back, and then follows the fix.
func oldControllerReturns(p *examined) {
	dir, backup := p.TempDir(), p.TempDir()
	p.start(gregortest.ClusterOptions{Nodes: 1, Controllers: 1, Dir: dir, Properties: map[string]string{"gregor.http.listener": "127.0.0.1:0"}})
	logs, err := filepath.Glob(filepath.Join(dir, "*", "*", "__cluster_metadata-0"))
	p.must(err)
	ofBroker, ofController := logs[0], logs[1]
	restartWithCopy := func(from, to string) {
		p.must(p.c.Stop(2))
		p.must(os.RemoveAll(to))
		p.must(os.CopyFS(to, os.DirFS(from)))
		p.must(p.c.Restart(2))
	}
	restartWithCopy(ofController, backup)
	_, err = kadm.NewClient(p.cl).CreateTopic(p.ctx, 1, 1, nil, "orders")
	p.must(err)
	p.produce(p.cl, "orders", 1)

	restartWithCopy(backup, ofController)
	p.eventually(func() error {
		resp, err := http.Get("http://" + p.c.HTTPAddr(1) + "/readyz")
		p.must(err)
		defer resp.Body.Close()
		if text, _ := io.ReadAll(resp.Body); resp.StatusCode == http.StatusOK || !strings.Contains(string(text), "another history") {
			return fmt.Errorf("/readyz: %s %s", resp.Status, text)
		}
		return nil
	})
	p.dialer.Timeout = time.Second // doctor waits so long for a controller
	p.has("broker 1: .* has another history of the metadata than node 1", HistoriesDiffer, NoController)
	p.address = p.c.ControllerAddr(2)
	p.has("node 1 has another history of the metadata than node 2", HistoriesDiffer, NoConnection)

	restartWithCopy(ofBroker, ofController)
	p.address, p.dialer.Timeout = p.c.Addr(1), time.Minute
	p.has("")
	p.produce(p.cl, "orders", 1)
}
