package config

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

const (
	durationHint = "write a number with the unit s, m, h, d, w or y, such as 90s, 1h30m or 7d"
	day          = 24 * time.Hour
	year         = 365 * day
)

var (
	durationPart  = regexp.MustCompile(`^(\d+\.?\d*|\.\d+) *(\pL+) *`)
	durationWords = map[string]time.Duration{"hourly": time.Hour, "daily": day, "weekly": 7 * day}
	durationUnits = map[string]time.Duration{
		"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond, "ms": time.Millisecond,
		"s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
		"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
		"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
		"d": day, "day": day, "days": day,
		"w": 7 * day, "week": 7 * day, "weeks": 7 * day,
		"y": year, "year": year, "years": year,
	}
)

// ParseDuration reads a duration as files and antlerctl's flags write it: in Go's syntax, or with days, weeks, years
// of 365 days, spaces and units in words. Only Go's syntax can be negative.
func ParseDuration(text string) (time.Duration, error) {
	duration, err := parseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("%s: %s", err.reason, err.hint)
	}

	return duration, nil
}

func parseDuration(text string) (time.Duration, *valueError) {
	if duration, err := time.ParseDuration(text); err == nil {
		return duration, nil
	}

	if duration, known := durationWords[strings.ToLower(text)]; known {
		return duration, nil
	}

	rest := strings.TrimPrefix(text, "+")
	if rest == "" || len(text) > maxNumberLength {
		return 0, invalid(text, "is not a duration", durationHint)
	}

	if decimal.MatchString(text) {
		return 0, invalid(text, "has no unit", fmt.Sprintf("write, for example, %[1]ss, %[1]sm or %[1]sh", text))
	}

	total := new(big.Rat)

	for rest != "" {
		part := durationPart.FindStringSubmatch(rest)

		switch {
		case part == nil || durationUnits[strings.ToLower(part[2])] == 0 || grouped.MatchString(part[1]):
			return 0, invalid(text, "is not a duration", durationHint)
		case part[2] == "M":
			return 0, invalid(text, "could mean minutes or months", "write m for minutes, or a number of days, such as 30d")
		}

		count, _ := new(big.Rat).SetString(part[1]) // the pattern admits only decimal numbers
		total.Add(total, count.Mul(count, big.NewRat(int64(durationUnits[strings.ToLower(part[2])]), 1)))

		rest = rest[len(part[0]):]
	}

	if !total.IsInt() || !total.Num().IsInt64() {
		return 0, invalid(text, "is out of range", "use whole nanoseconds, and at most 292 years")
	}

	return time.Duration(total.Num().Int64()), nil
}
