package node

import (
	"context"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// Running is the result of Start. [Node] implements it, and documents the methods.
//
// It is an interface to keep builds short. A package compiles the methods of each generic type that it can reach
// through fields, and the fields of a Node reach those of the whole server.
type Running interface {
	HTTPAddr() string
	RegistryURL() string
	Connector(listener string) conn.ConnectFunc
	TLSValues() *configs.Values
	Image() *image.Image

	Ready(ctx context.Context) error
	InSync(ctx context.Context) error
	Failed() <-chan struct{}
	Err() error

	Reload()
	FitInto(memory int64)
	Stop() error
	StopWithCluster() error
	Kill()
}
