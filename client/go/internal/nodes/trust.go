package nodes

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/grpc/metadata"
)

// ErrOtherCluster says that a node lacks the key which the token names. The node has not seen the token.
var ErrOtherCluster = errors.New("the node belongs to a different cluster than the token")

var (
	ownToken     = regexp.MustCompile(`^belfry_[0-9a-z]{26}_([0-9a-z]{26})$`)
	webToken     = regexp.MustCompile(`^[\w-]+\.[\w-]+\.[\w-]+$`)
	fingerprints = regexp.MustCompile(`^\s*[0-9a-z]{26}(\s*,\s*[0-9a-z]{26})*\s*$`)
	// A JSON Web Token begins with `{"` in Base64.
	anyToken = regexp.MustCompile(`belfry_[0-9a-z]{26}_|\beyJ[\w-]+\.`)
)

// proof has the credentials of one try.
type proof struct {
	token string
	// keys has the fingerprints of the cluster keys to trust, newest first.
	keys []string
}

// proof reads the credentials as they are now (TOKEN-3).
func (c *Cluster) proof() (proof, error) {
	if c.token == "" && c.tokenFile == "" {
		return proof{}, nil
	}
	token := c.token
	if c.tokenFile != "" {
		text, err := readFile("token file", c.tokenFile)
		if err != nil {
			return proof{}, err
		}
		token = string(text)
	}
	token = strings.TrimSpace(token)
	if match := ownToken.FindStringSubmatch(token); match != nil {
		return proof{token, match[1:]}, nil
	}
	if !webToken.MatchString(token) {
		return proof{}, errors.New("the token is not valid: copy all 60 characters, from belfry_ on")
	}
	keys, err := keysIn(c.ca)
	return proof{token, keys}, err
}

// sign adds the token to the calls of a context.
func (p proof) sign(ctx context.Context) context.Context {
	if p.token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+p.token)
}

// tlsConfig accepts only a node whose certificate one of the keys has signed (TOKEN-2).
func (p proof) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{"h2"},
		// A node without the oldest key answers with its own oldest one (TRUST-3).
		ServerName: p.keys[len(p.keys)-1] + ".belfry.internal",
		// VerifyConnection replaces the check against the authorities of the system.
		InsecureSkipVerify: true,
		VerifyConnection:   func(state tls.ConnectionState) error { return p.verify(state.PeerCertificates) },
	}
}

// verify checks no name, because only nodes have certificates of the key (TRUST-1).
func (p proof) verify(chain []*x509.Certificate) error {
	for _, authority := range chain[1:] {
		isTrusted := slices.Contains(p.keys, fingerprint(authority))
		if isTrusted && chain[0].CheckSignatureFrom(authority) == nil {
			return nil
		}
	}
	return ErrOtherCluster
}

// fingerprint writes the first 128 bits of the SHA-256 of the public key as a ULID.
func fingerprint(certificate *x509.Certificate) string {
	const digits = "0123456789abcdefghjkmnpqrstvwxyz"
	hash := sha256.Sum256(certificate.RawSubjectPublicKeyInfo)
	number := new(big.Int).SetBytes(hash[:16])
	text := make([]byte, 26)
	for i := range slices.Backward(text) {
		text[i] = digits[new(big.Int).And(number, big.NewInt(31)).Int64()]
		number.Rsh(number, 5)
	}
	return string(text)
}

func keysIn(ca string) ([]string, error) {
	if ca == "" {
		return nil, errors.New("a JSON Web Token needs the fingerprint of the cluster key: use WithCA or BELFRY_CA")
	}
	if fingerprints.MatchString(ca) {
		return strings.Fields(strings.ReplaceAll(ca, ",", " ")), nil
	}
	text, err := readFile("CA file", ca)
	if err != nil {
		return nil, err
	}
	var keys []string
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			keys = append(keys, fingerprint(certificate))
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("the CA file has no certificate: `belfry key ca` prints them")
	}
	return keys, nil
}

func readFile(role, name string) ([]byte, error) {
	text, err := os.ReadFile(name)
	if err == nil {
		return text, nil
	}
	// The error repeats the name.
	if anyToken.MatchString(name) {
		return nil, fmt.Errorf("the name of the %s is a token: use WithToken or BELFRY_TOKEN", role)
	}
	return nil, fmt.Errorf("cannot read the %s: %w", role, err)
}
