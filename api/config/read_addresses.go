package config

import (
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
)

var (
	paddedIPv4 = regexp.MustCompile(`^(\d+\.)*0\d+(\.\d+)*(/.*)?$`)
	// zone matches the interface of a link-local address. Package netip accepts any text there.
	zone = regexp.MustCompile(`^[\w.-]*$`)
	// prefixSeparator matches what stands between an address and its prefix length or netmask.
	prefixSeparator = regexp.MustCompile(`\s*/\s*|\s+`)
	macGroups       = regexp.MustCompile(`^[[:xdigit:]]{1,2}([:. -][[:xdigit:]]{1,2}){5}$`)
)

// parseAddress reads an IP address. Empty text is an unset address.
func parseAddress(text string) (netip.Addr, *valueError) {
	address, err := netip.ParseAddr(text)
	if text == "" || err == nil && zone.MatchString(address.Zone()) {
		return address, nil
	}

	if prefix, err := netip.ParsePrefix(text); err == nil {
		return netip.Addr{}, invalid(text, "must not have a prefix length", "write "+prefix.Addr().String())
	}

	if endpoint, err := netip.ParseAddrPort(text); err == nil {
		return netip.Addr{}, invalid(text, "must not have a port", "write "+endpoint.Addr().String())
	}

	if paddedIPv4.MatchString(text) {
		return netip.Addr{}, invalid(text, "has a number with a leading zero, which could be octal or decimal", "remove the zero")
	}

	return netip.Addr{}, invalid(text, "is not an IP address", "write four numbers from 0 to 255, such as 192.168.1.11; host names are not supported")
}

// parsePrefix reads an address with a prefix length or a netmask. Empty text is an unset prefix.
func parsePrefix(text string) (netip.Prefix, *valueError) {
	if text == "" {
		return netip.Prefix{}, nil
	}

	parts := prefixSeparator.Split(text, 2)

	address, addressErr := parseAddress(parts[0])
	if addressErr != nil || !address.IsValid() {
		if paddedIPv4.MatchString(text) {
			return netip.Prefix{}, addressErr
		}

		return netip.Prefix{}, invalid(text, "is not an IP address with a prefix length", "write, for example, 192.168.1.11/24")
	}

	usual := netip.PrefixFrom(address, 24)
	if address.Is6() {
		usual = netip.PrefixFrom(address, 64)
	}

	if len(parts) == 1 {
		return netip.Prefix{}, invalid(text, "has no prefix length", "add that of its network, for example "+usual.String())
	}

	if mask, err := netip.ParseAddr(parts[1]); err == nil && mask.Is4() && address.Is4() {
		if ones, bits := net.IPMask(mask.AsSlice()).Size(); bits != 0 {
			return netip.PrefixFrom(address, ones), nil
		}
	}

	prefix, err := netip.ParsePrefix(parts[0] + "/" + parts[1])
	if err != nil {
		return prefix, invalid(text, "has an invalid prefix length", fmt.Sprintf("write a number up to %d, for example %s", address.BitLen(), usual))
	}

	return prefix, nil
}

// parseMAC reads a MAC address as Linux, Windows, macOS, switches and labels print it.
func parseMAC(text string) (string, *valueError) {
	if text == "" {
		return "", nil
	}

	groups := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(":.- ", r) })

	for i, group := range groups {
		if len(group) == 1 && macGroups.MatchString(text) {
			groups[i] = "0" + group
		}
	}

	mac, err := hex.DecodeString(strings.Join(groups, ""))
	if err != nil || len(mac) != 6 {
		return "", invalid(text, "is not a MAC address", "write six pairs of hexadecimal digits, such as 52:54:00:12:34:56")
	}

	return net.HardwareAddr(mac).String(), nil
}
