package login

import (
	"fmt"

	"go.uber.org/zap"
)

// warnOnce logs a warning, unless the builder has logged the same one before. A node creates its SASL
// settings again after each change of its configuration.
func (b *Builder) warnOnce(message string, fields ...zap.Field) {
	id := fmt.Sprint(message, fields)
	if b.warned[id] {
		return
	}
	if b.warned == nil {
		b.warned = map[string]bool{}
	}
	b.warned[id] = true
	b.Logger.Warn(message, fields...)
}
