package slots

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"antler/image/layout"
)

// Files on the boot partition. A slot's entry is in a directory named after the slot.
const (
	StateFile  = "slots.env"
	ScriptFile = "boot.scr"

	Kernel = "vmlinuz"
	Initrd = "initrd.img"
	// EntryFile is written last and removed first. A slot without it is not bootable.
	EntryFile = "entry.env"
)

// Kernel arguments. The boot loader adds the first three to those of the entry.
const (
	// SlotArgument names the booted slot.
	SlotArgument = "antler.slot="
	// LoaderArgument indicates that the card's boot loader selected the slot.
	LoaderArgument = "antler.loader"
	// TrialArgument indicates a one-time trial boot.
	TrialArgument = "antler.trial"
	// K3sArgument names the system's k3s version. It is absent if the system has no k3s.
	K3sArgument = "antler.k3s="
	// BoardArgument names the board of a board-specific image variant.
	BoardArgument = "antler.board="
	// TrialTimeArgument in an entry shortens the trial timeout, for example to 1m.
	TrialTimeArgument = "antler.trialtime="
)

// GuardFile holds the PID of the trial guard, which resets the machine if a trial system does not commit itself. The
// guard covers the failures that the kernel and systemd do not turn into a rollback.
const GuardFile = "/run/trial-guard"

// StateSize is the size of StateFile: one sector, which a disk writes atomically.
const StateSize = layout.Sector

// none means "no slot", because U-Boot cannot distinguish an empty variable from an unset one.
const none = "none"

// State is the boot loader's persistent state.
type State struct {
	// Slot is the default slot. Try is the slot to boot once before it, or "".
	Slot, Try string
}

// Bytes returns the contents of StateFile.
func (s State) Bytes() []byte {
	try := s.Try
	if try == "" {
		try = none
	}

	out := make([]byte, StateSize)
	copy(out, "slot="+s.Slot+"\ntry="+try+"\n")

	return out
}

// ParseState parses StateFile as the boot loader does. Invalid values default to slot A and no trial.
func ParseState(data []byte) State {
	state := State{Slot: layout.SlotA}

	text, _, _ := strings.Cut(string(data), "\x00")
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")

		switch {
		case key == "slot" && value == layout.SlotB:
			state.Slot = value
		case key == "try" && (value == layout.SlotA || value == layout.SlotB):
			state.Try = value
		}
	}

	if state.Try == state.Slot {
		state.Try = ""
	}

	return state
}

// Other returns the opposite slot.
func Other(slot string) string {
	if slot == layout.SlotA {
		return layout.SlotB
	}

	return layout.SlotA
}

// Choice is the boot loader's decision for a State.
type Choice struct {
	// Order lists the slots to attempt. The first one with a complete entry is booted.
	Order []string
	// Trial is the slot that is booted as a trial, or "".
	Trial string
	// Next is the state that the boot loader writes before it boots.
	Next State
}

// Choose is the reference implementation of the decision in boot.cmd. qemu-tests/image compares the two for every
// possible state.
func Choose(state State) Choice {
	if state.Try == "" {
		return Choice{Order: []string{state.Slot, Other(state.Slot)}, Next: state}
	}

	return Choice{Order: []string{state.Try, state.Slot}, Trial: state.Try, Next: State{Slot: state.Slot}}
}

const entryPrefix = "arguments="

// Entry returns the contents of EntryFile for the given kernel arguments.
func Entry(arguments string) []byte { return []byte(entryPrefix + arguments + "\n") }

// maxEntry is well above the kernel's command line limit.
const maxEntry = 4096

// ParseEntry returns the kernel arguments in an EntryFile.
func ParseEntry(data []byte) (string, error) {
	arguments, found := strings.CutPrefix(string(data), entryPrefix)
	arguments, whole := strings.CutSuffix(arguments, "\n")

	if !found || !whole || len(data) > maxEntry || strings.ContainsAny(arguments, "\n\x00$;\"'\\") {
		return "", fmt.Errorf("%s is invalid: expected a single line of kernel arguments", EntryFile)
	}

	return arguments, nil
}

// HasK3s reports whether the system with these kernel arguments includes k3s.
func HasK3s(arguments string) bool { return K3sVersion(arguments) != "" }

// K3sVersion returns the k3s version of the system with these kernel arguments, or "" if it has no k3s.
func K3sVersion(arguments string) string {
	for word := range strings.FieldsSeq(arguments) {
		if version, found := strings.CutPrefix(word, K3sArgument); found && version != "" {
			return version
		}
	}

	return ""
}

// BootInfo describes how the system was booted, according to the kernel command line.
type BootInfo struct {
	// Slot is the running slot, or "" on a system without slots.
	Slot string
	// Loader is true if the card's boot loader selected the slot. Trial is true for a one-time trial boot.
	Loader, Trial bool
	// Board is the board of the image variant, or "" for the default image. A variant also runs on the default image's
	// boards.
	Board string
	// TrialTime is the trial timeout, or 0 for the default.
	TrialTime time.Duration
}

// ParseBootInfo parses a kernel command line.
func ParseBootInfo(cmdline string) BootInfo {
	words := strings.Fields(cmdline)
	started := BootInfo{Loader: slices.Contains(words, LoaderArgument), Trial: slices.Contains(words, TrialArgument)}

	for _, word := range words {
		if text, ok := strings.CutPrefix(word, TrialTimeArgument); ok {
			started.TrialTime, _ = time.ParseDuration(text)
		}

		if board, ok := strings.CutPrefix(word, BoardArgument); ok {
			started.Board = board
		}

		if slot, ok := strings.CutPrefix(word, SlotArgument); ok && (slot == layout.SlotA || slot == layout.SlotB) {
			started.Slot = slot
		}
	}

	return started
}
