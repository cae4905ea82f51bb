package eventlog

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	antlerv1 "antler/api/antler/v1"
	"antler/api/events"
)

// Proto converts the event to its API message.
func (e Event) Proto() *antlerv1.Event {
	return &antlerv1.Event{
		Time: timestamppb.New(e.Time), Node: e.Node, Sequence: e.Sequence, Kind: string(e.Kind), Epoch: e.Epoch, Message: e.Message,
	}
}

// FromProto converts an API message to an Event.
func FromProto(e *antlerv1.Event) Event {
	return Event{
		Time: e.GetTime().AsTime(), Node: e.GetNode(), Sequence: e.GetSequence(),
		Kind: events.Kind(e.GetKind()), Epoch: e.GetEpoch(), Message: e.GetMessage(),
	}
}
