package consensus

import (
	"errors"
	"fmt"
	"io"
	"log"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// Logger is an hclog.Logger that writes to zap, with each level lowered by one. Raft's info messages are useful only
// for debugging Raft, and its warnings about an unreachable peer repeat several times a second.
type Logger struct {
	zap  *zap.Logger
	name string
	args []any
}

var _ hclog.Logger = (*Logger)(nil)

// maxRepeats is the number of times per minute that the same message is logged. Raft reports an unreachable node every
// second, which would soon push the cause out of the console and the journal.
const maxRepeats = 3

// NewLogger returns a rate-limited Logger that writes to logger.
func NewLogger(logger *zap.Logger) *Logger {
	sampled := zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return zapcore.NewSamplerWithOptions(core, time.Minute, maxRepeats, 0)
	})

	return &Logger{zap: logger.WithOptions(sampled), name: "raft"}
}

// Log implements hclog.Logger.
func (l *Logger) Log(level hclog.Level, msg string, args ...any) {
	mapped := zapLevel(level)
	if slices.ContainsFunc(args, isTermEnded) {
		mapped = zapcore.DebugLevel // a heartbeat that was deliberately not sent
	}

	if entry := l.zap.Check(mapped, msg); entry != nil {
		entry.Write(append(fields(l.args), fields(args)...)...)
	}
}

func isTermEnded(arg any) bool {
	err, ok := arg.(error)

	return ok && errors.Is(err, ErrTermEnded)
}

func zapLevel(level hclog.Level) zapcore.Level {
	switch level {
	case hclog.Error:
		return zapcore.WarnLevel
	case hclog.Warn:
		return zapcore.InfoLevel
	default:
		return zapcore.DebugLevel
	}
}

func fields(args []any) []zap.Field {
	out := make([]zap.Field, 0, len(args)/2)
	for i := 0; i+1 < len(args); i += 2 {
		out = append(out, zap.Any(fmt.Sprint(args[i]), args[i+1]))
	}

	return out
}

// Trace and its like implement hclog.Logger.
func (l *Logger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }

// Debug implements hclog.Logger.
func (l *Logger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }

// Info implements hclog.Logger.
func (l *Logger) Info(msg string, args ...any) { l.Log(hclog.Info, msg, args...) }

// Warn implements hclog.Logger.
func (l *Logger) Warn(msg string, args ...any) { l.Log(hclog.Warn, msg, args...) }

// Error implements hclog.Logger.
func (l *Logger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l *Logger) enabled(level hclog.Level) bool { return l.zap.Core().Enabled(zapLevel(level)) }

// IsTrace implements hclog.Logger.
func (l *Logger) IsTrace() bool { return l.enabled(hclog.Trace) }

// IsDebug implements hclog.Logger.
func (l *Logger) IsDebug() bool { return l.enabled(hclog.Debug) }

// IsInfo implements hclog.Logger.
func (l *Logger) IsInfo() bool { return l.enabled(hclog.Info) }

// IsWarn implements hclog.Logger.
func (l *Logger) IsWarn() bool { return l.enabled(hclog.Warn) }

// IsError implements hclog.Logger.
func (l *Logger) IsError() bool { return l.enabled(hclog.Error) }

// ImpliedArgs implements hclog.Logger.
func (l *Logger) ImpliedArgs() []any { return l.args }

// With implements hclog.Logger.
func (l *Logger) With(args ...any) hclog.Logger {
	return &Logger{l.zap, l.name, append(append([]any(nil), l.args...), args...)}
}

// Name implements hclog.Logger.
func (l *Logger) Name() string { return l.name }

// Named implements hclog.Logger.
func (l *Logger) Named(name string) hclog.Logger {
	return &Logger{l.zap.Named(name), l.name + "." + name, l.args}
}

// ResetNamed implements hclog.Logger.
func (l *Logger) ResetNamed(name string) hclog.Logger { return l.Named(name) }

// SetLevel implements hclog.Logger; zap's level decides.
func (l *Logger) SetLevel(hclog.Level) {}

// GetLevel implements hclog.Logger.
func (l *Logger) GetLevel() hclog.Level { return hclog.Info }

// StandardLogger implements hclog.Logger.
func (l *Logger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return zap.NewStdLog(l.zap)
}

// StandardWriter implements hclog.Logger.
func (l *Logger) StandardWriter(*hclog.StandardLoggerOptions) io.Writer {
	return zap.NewStdLog(l.zap).Writer()
}
