// Package appliance integrates antlerd with the flashable image: boot configuration, A/B upgrades, the journal, the
// activity LED and k3s.
package appliance
