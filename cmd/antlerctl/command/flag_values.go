package command

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"antler/api/config"
)

// normalizedFlag rewrites the user's spelling of a value before pflag parses it. pflag alone reads 010 as 8, knows no
// days, and reports errors in Go's words.
type normalizedFlag struct {
	pflag.Value

	normalize func(string) (string, error)
	// warn is called for a number that release 3c1fa3d read as octal.
	warn func(written, read string)
}

// Set implements pflag.Value.
func (f normalizedFlag) Set(text string) error {
	value, err := f.normalize(strings.TrimSpace(text))
	if err != nil {
		return err
	}

	if looksOctal.MatchString(text) {
		f.warn(text, value)
	}

	return f.Value.Set(value)
}

// looksOctal matches the numbers that have one value in octal and another in decimal.
var looksOctal = regexp.MustCompile(`^0+[1-7][0-7]+$`)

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

		flag.Value = normalizedFlag{flag.Value, normalize, func(written, read string) {
			cmd.PrintErrf("Warning: --%s %s is read as decimal %s; an octal number starts with 0o\n", flag.Name, written, read)
		}}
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

// parseDuration parses a duration that is not negative.
func parseDuration(text string) (time.Duration, error) {
	duration, err := config.ParseDuration(text)
	if duration < 0 {
		return 0, errors.New("a duration cannot be negative")
	}

	return duration, err
}
