package command

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// normalizedFlag rewrites the user's spelling of a value before pflag parses it. pflag alone reads 010 as 8, knows no
// days, and reports errors in Go's words.
type normalizedFlag struct {
	pflag.Value

	normalize func(string) (string, error)
}

// Set implements pflag.Value.
func (f normalizedFlag) Set(text string) error {
	text, err := f.normalize(strings.TrimSpace(text))
	if err != nil {
		return err
	}

	return f.Value.Set(text)
}

// normalizeFlags applies normalizedFlag to every duration, number and boolean flag of cmd and its subcommands.
func normalizeFlags(cmd *cobra.Command) {
	normalizers := map[string]func(string) (string, error){
		"duration": normalizeDuration, "bool": normalizeBool,
		"int": normalizeCount(31), "int32": normalizeCount(31), "int64": normalizeCount(63),
		"uint": normalizeCount(32), "uint32": normalizeCount(32), "uint64": normalizeCount(64),
	}

	wrap := func(flag *pflag.Flag) {
		normalize := normalizers[flag.Value.Type()]
		if _, done := flag.Value.(normalizedFlag); done || normalize == nil {
			return
		}

		flag.Value = normalizedFlag{flag.Value, normalize}
		if flag.DefValue == "0s" {
			flag.DefValue = "0" // the help omits this default
		}
	}

	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)

	for _, child := range cmd.Commands() {
		normalizeFlags(child)
	}
}

func normalizeBool(text string) (string, error) {
	switch strings.ToLower(text) {
	case "true", "t", "1", "yes", "on":
		return "true", nil
	case "false", "f", "0", "no", "off":
		return "false", nil
	}

	return "", errors.New("use true or false, or the flag alone")
}

var basePrefix = regexp.MustCompile(`^0[xXoObB]`)

// normalizeCount returns a function that accepts the numbers of at most that many bits. They are decimal unless they
// start with 0x, 0o or 0b.
func normalizeCount(bits int) func(string) (string, error) {
	return func(text string) (string, error) {
		digits, base := strings.ReplaceAll(strings.TrimPrefix(text, "+"), "_", ""), 10
		if basePrefix.MatchString(digits) {
			base = 0
		}

		number, err := strconv.ParseUint(digits, base, bits)

		switch {
		case errors.Is(err, strconv.ErrRange):
			return "", fmt.Errorf("the largest possible value is %d", number)
		case err != nil:
			return "", errors.New("use a whole number of digits only, such as 2 or 100000")
		}

		return strconv.FormatUint(number, 10), nil
	}
}

func normalizeDuration(text string) (string, error) {
	duration, err := parseDuration(text)

	return duration.String(), err
}

var durationPart = regexp.MustCompile(`^(\d+\.?\d*|\.\d+) *(\pL+) *`)

// durationUnit returns the length of a unit, or 0 if it is unknown. A year has 365 days.
func durationUnit(name string) time.Duration {
	const day = 24 * time.Hour

	// M could be minutes or months.
	if name == "M" {
		return 0
	}

	return map[string]time.Duration{
		"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond, "ms": time.Millisecond,
		"s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
		"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
		"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
		"d": day, "day": day, "days": day, "w": 7 * day, "week": 7 * day, "weeks": 7 * day,
		"y": 365 * day, "year": 365 * day, "years": 365 * day,
	}[strings.ToLower(name)]
}

// parseDuration parses a duration such as 90s, 1h30m, 7d or "2 weeks".
func parseDuration(text string) (time.Duration, error) {
	if text == "0" {
		return 0, nil
	}

	total := new(big.Rat)

	for rest := strings.TrimPrefix(text, "+"); ; {
		part := durationPart.FindStringSubmatch(rest)
		if part == nil || durationUnit(part[2]) == 0 {
			return 0, errors.New("use a positive number and a unit, such as 30s, 10m, 1h30m, 7d, 2w or 1y")
		}

		number, _ := new(big.Rat).SetString(part[1]) // the pattern admits only decimal numbers
		total.Add(total, number.Mul(number, big.NewRat(int64(durationUnit(part[2])), 1)))

		if rest = rest[len(part[0]):]; rest == "" {
			break
		}
	}

	nanoseconds := new(big.Int).Quo(total.Num(), total.Denom())
	if !nanoseconds.IsInt64() {
		return 0, errors.New("the longest possible duration is 292 years")
	}

	return time.Duration(nanoseconds.Int64()), nil
}
