package gen

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/uuid"

	"antler/api/config"
)

// SecretsFile is the name of the file that holds a cluster's Secrets. It allows impersonating any node or client, so it
// must be stored securely and never on a node.
const SecretsFile = "ca.yaml"

// Secrets holds the values that are generated once per cluster and then kept.
type Secrets struct {
	// Cluster is the cluster's name.
	Cluster string `yaml:"cluster"`
	// ID is the cluster's UUID.
	ID string `yaml:"id"`
	// CACert is the CA certificate, in PEM format.
	CACert string `yaml:"caCert"`
	// CAKey is the CA's private key, in PEM format.
	CAKey string `yaml:"caKey"`
	// Password is copied to config.Cluster.Password.
	Password string `yaml:"password"`
	// AdminPassword is copied to config.Cluster.AdminPassword.
	AdminPassword string `yaml:"adminPassword"`
	// ChunkserverSecret is copied to config.Cluster.ChunkserverSecret.
	ChunkserverSecret string `yaml:"chunkserverSecret"`
	// Endpoints lists the cluster's endpoints as of the last generation, for client configurations that are issued
	// later.
	Endpoints []config.Endpoint `yaml:"endpoints"`
}

// NewSecrets generates the secrets of a new cluster.
func NewSecrets(cluster string, now time.Time) (*Secrets, error) {
	ca, err := NewCA(cluster, now)
	if err != nil {
		return nil, err
	}

	return &Secrets{
		Cluster: cluster,
		ID:      uuid.NewString(),
		CACert:  ca.Cert,
		CAKey:   ca.Key,
		// rand.Text returns 26 letters and digits, which hold 130 random bits.
		Password:          rand.Text(),
		AdminPassword:     rand.Text(),
		ChunkserverSecret: rand.Text(),
	}, nil
}

// LoadSecrets reads the secrets file at path and checks its CA. If the file is missing, the error wraps fs.ErrNotExist.
func LoadSecrets(path string) (*Secrets, error) {
	raw, err := config.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's secrets: %w: check the path, or restore the file from a backup", err)
	}

	secrets := &Secrets{}

	err = config.Decode(raw, secrets)
	if err == nil {
		_, err = LoadCA(secrets.CACert, secrets.CAKey)
	}

	if err == nil && secrets.endsInLastSecret(raw) {
		err = errors.New("it ends in the middle of chunkserverSecret")
	}

	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w: restore it from a backup", path, err)
	}

	return secrets, nil
}

// endsInLastSecret reports whether the file was truncated within its last secret, whose remainder may still be valid.
func (s *Secrets) endsInLastSecret(raw []byte) bool {
	return len(s.Endpoints) == 0 && len(s.ChunkserverSecret) < len(rand.Text()) &&
		bytes.HasSuffix(raw, []byte("chunkserverSecret: "+s.ChunkserverSecret))
}

// checkCopiedValues checks the values that node configurations copy, so that they are not blamed on the cluster file.
func (s *Secrets) checkCopiedValues() error {
	if s.Cluster == "" {
		return errors.New("cluster is missing: set it to the cluster's name")
	}

	problems := config.Cluster{
		ID: s.ID, Password: s.Password, AdminPassword: s.AdminPassword, ChunkserverSecret: s.ChunkserverSecret,
	}.SecretProblems()
	if len(problems) == 0 {
		return nil
	}

	first := problems[0]

	return errors.New(config.Problem{
		Path: strings.TrimPrefix(first.Path, "cluster."), Reason: first.Reason, Hint: "copy " + first.Path + " from a node's file",
	}.String())
}

// SecretsFor loads the named cluster's secrets from dir. It generates new ones if there are none or if renew is set,
// and rejects the secrets of another cluster.
func SecretsFor(dir, name string, renew bool, now time.Time) (*Secrets, error) {
	path := filepath.Join(dir, SecretsFile)

	secrets, err := LoadSecrets(path)
	if errors.Is(err, fs.ErrNotExist) || renew {
		return NewSecrets(name, now)
	}

	if err != nil {
		return nil, fmt.Errorf("%w, or start a new cluster with --force", err)
	}

	err = secrets.checkCopiedValues()
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w, restore it from a backup, or start a new cluster with --force", path, err)
	}

	if secrets.Cluster != name {
		return nil, fmt.Errorf("%s belongs to the cluster %q, but the cluster file describes %q: choose another directory with -o", path, secrets.Cluster, name)
	}

	return secrets, nil
}

// Client issues a client configuration. A lifetime of 0 means one year.
func (s *Secrets) Client(name, organization string, now time.Time, lifetime time.Duration) (*config.Client, error) {
	ca, err := LoadCA(s.CACert, s.CAKey)
	if err != nil {
		return nil, err
	}

	pki, err := ca.IssueClient(name, organization, now, lifetime)
	if err != nil {
		return nil, err
	}

	return &config.Client{Cluster: s.Cluster, Endpoints: s.Endpoints, CA: pki.CA, Cert: pki.Cert, Key: pki.Key}, nil
}
