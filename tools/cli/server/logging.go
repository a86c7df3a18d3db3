package server

import (
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/pflag"
	"go.uber.org/zap"
	"go.uber.org/zap/buffer"
	"go.uber.org/zap/zapcore"

	"github.com/gregorbroker/gregor/node"
	"github.com/gregorbroker/gregor/tools/human"
)

// logOptions are the flags for the log of a node.
type logOptions struct{ format, level string }

func (o *logOptions) register(f *pflag.FlagSet) {
	f.StringVar(&o.format, "log-format", "text", "text or json")
	f.StringVar(&o.level, "log-level", "info", "debug, info, warn or error")
}

// oneLineEncoder quotes messages that contain line breaks or other control characters. Clients choose parts of some
// messages, for example why they join a group. Without quotes, they could write lines that look like lines
// of this node.
type oneLineEncoder struct{ zapcore.Encoder }

func (e oneLineEncoder) Clone() zapcore.Encoder { return oneLineEncoder{e.Encoder.Clone()} }

func (e oneLineEncoder) EncodeEntry(entry zapcore.Entry, fields []zapcore.Field) (*buffer.Buffer, error) {
	if strings.ContainsFunc(entry.Message, unicode.IsControl) {
		entry.Message = strconv.Quote(entry.Message)
	}
	return e.Encoder.EncodeEntry(entry, fields)
}

// logger returns a log that writes to w.
func (o logOptions) logger(w io.Writer) (node.Log, error) {
	core, level, err := o.core(w)
	if err != nil {
		return node.Log{}, err
	}
	return node.NewLog(core, level), nil
}

// core returns an output to w for all levels, and the level that the flags choose.
func (o logOptions) core(w io.Writer) (zapcore.Core, zapcore.Level, error) {
	level, err := zapcore.ParseLevel(o.level)
	if err != nil {
		return nil, 0, human.Usage("--log-level %q: write debug, info, warn or error", o.level)
	}
	cfg := zap.NewProductionEncoderConfig()
	cfg.EncodeTime = func(t time.Time, e zapcore.PrimitiveArrayEncoder) {
		e.AppendString(t.Format("2006-01-02T15:04:05.000Z07:00"))
	}
	var enc zapcore.Encoder
	switch o.format {
	case "text":
		cfg.EncodeLevel = zapcore.CapitalLevelEncoder
		cfg.ConsoleSeparator = " "
		enc = oneLineEncoder{zapcore.NewConsoleEncoder(cfg)}
	case "json":
		enc = zapcore.NewJSONEncoder(cfg)
	default:
		return nil, 0, human.Usage("--log-format %q: write text or json", o.format)
	}
	return zapcore.NewCore(enc, zapcore.Lock(zapcore.AddSync(human.LogWriter(w))), zapcore.DebugLevel), level, nil
}
