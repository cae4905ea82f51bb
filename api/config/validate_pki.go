package config

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"
)

const renewHint = "run `antlerctl gen config` again with the cluster's ca.yaml and apply the node's new file"

func (c *Config) validatePKI(p *Problems, now time.Time) {
	ca, err := parseCertificate(c.PKI.CA)
	if err != nil {
		p.add("pki.ca", err.Error(), genHint)
	} else if !ca.IsCA {
		p.add("pki.ca", fmt.Sprintf("the certificate of %q is not a CA certificate", ca.Subject.CommonName), genHint)
	}

	cert, err := parseCertificate(c.PKI.Cert)
	if err != nil {
		p.add("pki.cert", err.Error(), genHint)

		return
	}

	c.validateKey(p, cert)
	c.validateSubject(p, cert)
	validateTime(p, "pki.cert", cert, now)

	if ca == nil {
		return
	}

	validateTime(p, "pki.ca", ca, now)

	// Verify would report the validity period again, or instead of a bad signature.
	if cert.CheckSignatureFrom(ca) != nil {
		p.add("pki.cert", fmt.Sprintf("was not signed by this cluster's CA %q; its issuer is %q", ca.Subject.CommonName, cert.Issuer.CommonName), renewHint)
	}
}

func (c *Config) validateKey(p *Problems, cert *x509.Certificate) {
	_, err := tls.X509KeyPair([]byte(c.PKI.Cert), []byte(c.PKI.Key))
	if err == nil {
		return
	}

	if block, _ := pem.Decode([]byte(c.PKI.Key)); block == nil {
		p.add("pki.key", "is missing or is not PEM", genHint)

		return
	}

	p.add("pki.key", fmt.Sprintf("does not match the certificate of %q", cert.Subject.CommonName), genHint)
}

func (c *Config) validateSubject(p *Problems, cert *x509.Certificate) {
	if cert.Subject.CommonName != c.Node.Name {
		p.add("pki.cert", fmt.Sprintf("belongs to %q, but this node is %q", cert.Subject.CommonName, c.Node.Name), "use this node's own file")

		return
	}

	if !slices.Contains(cert.Subject.Organization, OrganizationNode) {
		p.add("pki.cert", fmt.Sprintf("is for %v, not for a node", cert.Subject.Organization), renewHint)
	}

	names := []string{c.Node.Name}
	if address := c.Self().Address; address.IsValid() {
		names = append(names, address.String())
	}

	for _, name := range names {
		if cert.VerifyHostname(name) != nil {
			p.add("pki.cert", fmt.Sprintf("does not cover %s, so other nodes would reject it", name), renewHint)
		}
	}
}

func validateTime(p *Problems, path string, cert *x509.Certificate, now time.Time) {
	const day = time.DateOnly

	switch {
	case now.After(cert.NotAfter):
		p.add(path, "expired on "+cert.NotAfter.UTC().Format(day), renewHint)
	case now.Before(cert.NotBefore):
		p.add(path, fmt.Sprintf("is not valid before %s, but this node's date is %s", cert.NotBefore.UTC().Format(day), now.UTC().Format(day)), "set the clock")
	}
}

func parseCertificate(text string) (*x509.Certificate, error) {
	block, _ := pem.Decode([]byte(text))
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, errors.New("is missing or is not PEM")
	}

	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, errors.New("is not a valid X.509 certificate")
	}

	return cert, nil
}

// TLSCertificate returns the node's key pair, and a pool that contains only the cluster's CA.
func (k PKI) TLSCertificate() (tls.Certificate, *x509.CertPool, error) {
	pair, err := tls.X509KeyPair([]byte(k.Cert), []byte(k.Key))
	if err != nil {
		return tls.Certificate{}, nil, fmt.Errorf("load certificate: %w", err)
	}

	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(k.CA)) {
		return tls.Certificate{}, nil, errors.New("load CA certificate: it is missing or is not PEM")
	}

	return pair, pool, nil
}

// Expires returns the expiry of the node's certificate or of the CA's, whichever is earlier.
func (p PKI) Expires() (time.Time, error) {
	ca, err := parseCertificate(p.CA)
	if err != nil {
		return time.Time{}, fmt.Errorf("read pki.ca: %w", err)
	}

	cert, err := parseCertificate(p.Cert)
	if err != nil {
		return time.Time{}, fmt.Errorf("read pki.cert: %w", err)
	}

	if ca.NotAfter.Before(cert.NotAfter) {
		return ca.NotAfter, nil
	}

	return cert.NotAfter, nil
}
