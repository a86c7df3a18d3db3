package node

// FitInto sizes the budgets of a running node for another amount of memory, in bytes. A budget that is exceeded then
// admits nothing new, but keeps what it holds.
func (n *Node) FitInto(memory int64) {
	cfg := *n.cfg
	cfg.SizeBudgets(memory)
	if n.controllers != nil {
		n.controllers.server.ResizeBudgets(cfg.RequestBytes, 0)
	}
	if n.broker != nil {
		n.listeners.server.ResizeBudgets(cfg.RequestBytes, cfg.ReplyBytes())
		n.broker.ResizeBudgets(cfg.SessionBytes, cfg.TableLimits)
	}
}
