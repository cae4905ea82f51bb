package command

import (
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// sizeHelp explains the size syntax.
const sizeHelp = "10GiB (or 10Gi) is 10 * 2^30 bytes, 10GB (or 10G) is 10 * 10^9"

// The numbers in a size. A hexadecimal one needs its exponent, as in 0x1p20, because b and e are also units.
const (
	decimalNumber     = `(?:\d+\.?\d*|\.\d+)(?:e[+-]?0*\d{1,3})?`
	hexadecimalNumber = `0x(?:[\da-f]+\.?[\da-f]*|\.[\da-f]+)p[+-]?0*\d{1,3}`
)

// sizePattern matches a number, an optional unit prefix, and the i of a binary prefix.
var sizePattern = regexp.MustCompile(`^\+?(` + decimalNumber + `|` + hexadecimalNumber + `)\s*(?:([kmgtpe])(i)?)?b?$`)

// groupedThousands matches a number whose point may separate thousands.
var groupedThousands = regexp.MustCompile(`^[1-9]\d{0,2}\.000$`)

// parseSize parses a size such as 10GiB, 1.5T or 1048576. It computes exactly, and rounds down to whole bytes.
func parseSize(text string) (uint64, error) {
	invalid := fmt.Errorf("%q is not a size: %s", text, sizeHelp)

	match := sizePattern.FindStringSubmatch(strings.ReplaceAll(strings.ToLower(strings.TrimSpace(text)), "_", ""))
	if match == nil {
		return 0, invalid
	}

	number, prefix, base := match[1], match[2], big.NewRat(1000, 1)
	if match[3] != "" {
		base = big.NewRat(1024, 1)
	}

	value, _ := new(big.Rat).SetString(number) // the pattern admits only valid numbers

	// Without a unit, 1.5 lacks the unit and 1.000 may mean a thousand. A larger fraction, such as 858993459.2, is a
	// number of bytes that a script has computed.
	if prefix == "" && value.Cmp(base) < 0 && (!value.IsInt() || groupedThousands.MatchString(number)) {
		return 0, fmt.Errorf("%q is not a size without a unit: %s", text, sizeHelp)
	}

	if prefix != "" {
		for range strings.Index("kmgtpe", prefix) + 1 {
			value.Mul(value, base)
		}
	}

	// A size below one byte would become 0, which means unlimited or unset.
	bytes := new(big.Int).Quo(value.Num(), value.Denom())
	if !bytes.IsInt64() || bytes.Sign() != value.Sign() {
		return 0, invalid
	}

	return bytes.Uint64(), nil
}

// formatSize formats a size in binary units, such as 1.5 TiB.
func formatSize(bytes uint64) string {
	if bytes < 1024 {
		return fmt.Sprintf("%d B", bytes)
	}

	value, unit := float64(bytes), 0
	for value >= 1024 && unit < 6 {
		value /= 1024
		unit++
	}

	text := strconv.FormatFloat(value, 'f', 1, 64)

	return strings.TrimSuffix(text, ".0") + " " + "KMGTPE"[unit-1:unit] + "iB"
}

// sizeFlag is a flag that holds a size in bytes.
type sizeFlag uint64

// String implements pflag.Value.
func (s *sizeFlag) String() string {
	if *s == 0 {
		return ""
	}

	return formatSize(uint64(*s))
}

// Set implements pflag.Value.
func (s *sizeFlag) Set(text string) error {
	size, err := parseSize(text)
	*s = sizeFlag(size)

	return err
}

// Type implements pflag.Value.
func (*sizeFlag) Type() string { return "size" }
