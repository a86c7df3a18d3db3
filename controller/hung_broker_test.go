package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func (n *node) applyToBroker(_ *image.Delta, img *image.Image) {
	n.disk.Lock()
	defer n.disk.Unlock()
	n.brokerImage = img
}

func TestControllerGoesOnWhileItsBrokerHangs(t *testing.T) {
	t.Parallel()
	n := open(t, vfs.NewMem(), "/data", nil)
	n.join(1)
	n.disk.Lock()
	n.joinBroker(2, 2)
	for i := range 3 {
		if code := do[*kmsg.CreateTopicsResponse](n, createRequest(i, 1, 1)).Topics[0].ErrorCode; code != 0 {
			t.Errorf("topic %d: error %d", i, code)
		}
	}
	n.disk.Unlock()
	n.close()
	if got := n.brokerImage.Topics.Len(); got != 3 {
		t.Errorf("the broker has learned of %d topics", got)
	}
}
