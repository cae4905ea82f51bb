// Package events defines the kinds of events that antlerd emits. Programs may match on a kind; the message of an
// event is for operators and can change between releases.
package events

// Kind identifies what happened, as "subsystem.action". A released kind is never renamed or removed.
type Kind string

// Info describes an event kind.
type Info struct {
	Kind Kind
	// Description states when the event is emitted.
	Description string
}

// Emitter records events. Emit must not block, because it is called during a failover.
type Emitter interface {
	// Emit records an event. The epoch is 0 if the event does not belong to one.
	Emit(kind Kind, epoch uint64, message string)
}
