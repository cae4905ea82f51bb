package config

import (
	"math/big"
	"regexp"
	"strings"
	"time"
)

// maxNumberLength bounds the cost of exact arithmetic.
const maxNumberLength = 64

var (
	decimal = regexp.MustCompile(`^[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d{1,3})?$`)
	// otherNotation matches hexadecimal, octal, binary and scientific notation.
	otherNotation = regexp.MustCompile(`(?i)^[-+]?(0x[\da-f_]+|0o[0-7_]+|0b[01_]+|[\d._]+e[-+]?\d+)$`)
	// leadingZero matches the numbers that have different values in octal (YAML 1.1) and in decimal (YAML 1.2).
	leadingZero = regexp.MustCompile(`^[-+]?0+[1-9]\d+$`)
	// grouped matches digits with a separator that means thousands in some countries and a fraction in others.
	grouped = regexp.MustCompile(`^[-+]?[1-9]\d{0,2}([.,' ]\d{3})+$`)
)

// parseInteger reads a whole number exactly. It never rounds, wraps or guesses.
func parseInteger(text string) (int64, *valueError) {
	digits := strings.ReplaceAll(text, "_", "")
	value, valid := new(big.Rat), false

	switch {
	case len(text) > maxNumberLength:
	case leadingZero.MatchString(digits):
		return 0, invalid(text, "has a leading zero, so it could be octal or decimal", "write the decimal number without the zero")
	case grouped.MatchString(digits):
		return 0, invalid(text, "has a separator that could mean thousands or a fraction", "write digits only")
	case decimal.MatchString(digits):
		_, valid = value.SetString(digits)
	default:
		if integer, ok := new(big.Int).SetString(digits, 0); ok {
			value, valid = value.SetInt(integer), true
		}
	}

	switch {
	case !valid || !value.IsInt():
		return 0, invalid(text, "is not a whole number", "write digits only, such as 2")
	case !value.Num().IsInt64():
		return 0, invalid(text, "is out of range", referenceHint)
	}

	return value.Num().Int64(), nil
}

// parseSeconds reads a number of seconds, or a duration with a unit.
func parseSeconds(text string) (int64, *valueError) {
	if decimal.MatchString(strings.ReplaceAll(text, "_", "")) || grouped.MatchString(text) || otherNotation.MatchString(text) {
		return parseInteger(text)
	}

	duration, err := parseDuration(text)
	if err == nil && duration%time.Second != 0 {
		err = invalid(text, "is not a whole number of seconds", durationHint)
	}

	return int64(duration / time.Second), err
}
