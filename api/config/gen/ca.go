package gen

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"time"

	"antler/api/config"
)

// Certificate lifetimes. Client certificates have the shortest, because they are kept outside the cluster.
const (
	caLifetime     = 10 * 365 * 24 * time.Hour
	nodeLifetime   = 5 * 365 * 24 * time.Hour
	clientLifetime = 365 * 24 * time.Hour
)

// CA is a cluster's certificate authority.
type CA struct {
	cert *x509.Certificate
	key  crypto.Signer
	// Cert is the CA certificate, in PEM format.
	Cert string
	// Key is the CA's private key, in PEM format.
	Key string
}

// NewCA generates the CA of the named cluster.
func NewCA(name string, now time.Time) (*CA, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate the CA key: %w", err)
	}

	template, err := template(pkix.Name{CommonName: "antler " + name, Organization: []string{"antler:ca"}}, now.Add(caLifetime))
	if err != nil {
		return nil, err
	}

	template.IsCA = true
	template.BasicConstraintsValid = true
	// The CA signs leaf certificates only.
	template.MaxPathLenZero = true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign

	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create the CA certificate: %w", err)
	}

	keyPEM, err := encodeKey(key)
	if err != nil {
		return nil, err
	}

	return LoadCA(encodeCert(der), keyPEM)
}

// LoadCA parses a CA from its PEM certificate and key.
func LoadCA(certPEM, keyPEM string) (*CA, error) {
	certBlock, _ := pem.Decode([]byte(certPEM))
	keyBlock, _ := pem.Decode([]byte(keyPEM))

	if certBlock == nil || keyBlock == nil {
		return nil, errors.New("load CA: certificate or key is missing or is not PEM")
	}

	cert, err := x509.ParseCertificate(certBlock.Bytes)
	if err != nil {
		return nil, fmt.Errorf("load CA certificate: %w", err)
	}

	parsed, err := x509.ParsePKCS8PrivateKey(keyBlock.Bytes)
	if err != nil {
		return nil, fmt.Errorf("load CA key: %w", err)
	}

	key, ok := parsed.(*ecdsa.PrivateKey)
	if !ok || !key.PublicKey.Equal(cert.PublicKey) {
		return nil, errors.New("load CA: the key does not match the certificate")
	}

	return &CA{cert: cert, key: key, Cert: certPEM, Key: keyPEM}, nil
}

// IssueNode issues a member's certificate. It covers the member's name and address, localhost, and the floating
// addresses, on which any member may have to respond.
func (a *CA) IssueNode(member config.Member, cluster config.Cluster, now time.Time) (config.PKI, error) {
	template, err := template(pkix.Name{CommonName: member.Name, Organization: []string{config.OrganizationNode}}, now.Add(nodeLifetime))
	if err != nil {
		return config.PKI{}, err
	}

	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	template.DNSNames = []string{member.Name, "localhost"}
	template.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}

	if member.Address.IsValid() {
		template.IPAddresses = append(template.IPAddresses, member.Address.AsSlice())
	}

	for _, floating := range cluster.Floating {
		if floating.IsValid() {
			template.IPAddresses = append(template.IPAddresses, floating.Addr().AsSlice())
		}
	}

	return a.issue(template)
}

// IssueClient issues a client certificate for an API role, such as config.OrganizationAdmin. A lifetime of 0 means one
// year.
func (a *CA) IssueClient(name, organization string, now time.Time, lifetime time.Duration) (config.PKI, error) {
	if lifetime == 0 {
		lifetime = clientLifetime
	}

	template, err := template(pkix.Name{CommonName: name, Organization: []string{organization}}, now.Add(lifetime))
	if err != nil {
		return config.PKI{}, err
	}

	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}

	return a.issue(template)
}

func (a *CA) issue(template *x509.Certificate) (config.PKI, error) {
	name := template.Subject.CommonName

	// A certificate cannot be verified after its CA has expired.
	if template.NotAfter.After(a.cert.NotAfter) {
		template.NotAfter = a.cert.NotAfter
	}

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return config.PKI{}, fmt.Errorf("generate the key of %s: %w", name, err)
	}

	template.KeyUsage = x509.KeyUsageDigitalSignature

	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		return config.PKI{}, fmt.Errorf("issue the certificate of %s: %w", name, err)
	}

	keyPEM, err := encodeKey(key)
	if err != nil {
		return config.PKI{}, err
	}

	return config.PKI{CA: a.Cert, Cert: encodeCert(der), Key: keyPEM}, nil
}

func template(subject pkix.Name, notAfter time.Time) (*x509.Certificate, error) {
	// RFC 5280 requires a positive serial number of at most 20 octets; 127 bits satisfy that.
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, fmt.Errorf("generate a serial number: %w", err)
	}

	return &x509.Certificate{
		SerialNumber: serial,
		Subject:      subject,
		NotBefore:    config.CertificatesValidFrom(),
		NotAfter:     notAfter,
	}, nil
}

func encodeCert(der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func encodeKey(key crypto.Signer) (string, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return "", fmt.Errorf("encode key: %w", err)
	}

	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), nil
}
