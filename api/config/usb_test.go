package config_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/config"
)

func TestUSBQuirksParameter(t *testing.T) {
	parameter, err := config.USB{StorageQuirks: []string{"152d:0578:u", "0x174C:0x55AA:UF"}}.QuirksParameter()
	require.NoError(t, err)
	require.Equal(t, "152d:0578:u,174c:55aa:uf", parameter)
}

func TestUSBQuirksValidation(t *testing.T) {
	var many []string
	for i := range 11 {
		many = append(many, fmt.Sprintf("152d:%04x:u", i))
	}

	for _, tc := range []struct {
		quirks []string
		want   string
	}{
		{[]string{"152d:0578"}, `node.usb.storageQuirks[0]: "152d:0578" is not of the form VENDOR:PRODUCT:FLAGS`},
		{[]string{"152d:578:u"}, "is not of the form"},
		{[]string{"152d:0578:u,174c:55aa:u"}, "use one entry per adapter"},
		{[]string{"152d:0578:u delay_use=9"}, "is not of the form"},
		{[]string{"152d:0578:u\n"}, "is not of the form"},
		{[]string{"152d:0578:uxf"}, `"x" is not a flag of usb-storage.quirks`},
		{[]string{"152d:0578:u", "152D:0578:f"}, "node.usb.storageQuirks[1]: 152d:0578 is listed twice"},
		{many, "takes 131 characters, and the kernel accepts 127"},
	} {
		cfg := node(t)
		cfg.Node.USB.StorageQuirks = tc.quirks
		require.ErrorContains(t, cfg.Validate(now()), tc.want)

		parameter, err := cfg.Node.USB.QuirksParameter()
		require.ErrorContains(t, err, tc.want)
		require.Empty(t, parameter)
	}
}

// TestUnsetUSBIsOmitted protects rolling upgrades: the previous release rejects the key.
func TestUnsetUSBIsOmitted(t *testing.T) {
	text, err := yaml.Marshal(config.Node{Name: "n1", USB: config.USB{StorageQuirks: []string{}}})
	require.NoError(t, err)
	require.Equal(t, "name: n1\n", string(text))
}
