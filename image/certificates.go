package main

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"

	"golang.org/x/crypto/x509roots/fallback/bundle"

	"antler/image/sbom"
)

// publicCAsNotice names the source and the licence of the certificates.
const publicCAsNotice = "The CA certificates of Mozilla's NSS (MPL-2.0), from golang.org/x/crypto/x509roots/fallback."

// publicCAs returns Mozilla's CA certificates in PEM format. go.mod pins them, so the image does not depend on what the
// build host trusts. CAs that Mozilla distrusts after some date are omitted, because PEM cannot express that.
func publicCAs() []byte {
	text := []byte("# " + publicCAsNotice + "\n")
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}

// publicCAsEntry describes publicCAs in the SBOM.
func publicCAsEntry() sbom.Prebuilt {
	sum := fmt.Sprintf("%x", sha256.Sum256(publicCAs()))
	return sbom.Prebuilt{Name: "ca-certificates", Version: sum[:12], License: "MPL-2.0", SHA256: sum, Comment: publicCAsNotice}
}
