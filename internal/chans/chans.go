// Package chans examines channels that signal an event by being closed.
package chans

// IsClosed reports whether c is closed, without waiting. Nothing may ever be sent on c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
