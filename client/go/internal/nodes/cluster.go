// Package nodes connects to the nodes of a cluster, and notices when one of them has gone silent.
package nodes

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"
)

// Config has the settings of a program. The environment fills those that are empty.
type Config struct {
	Endpoints []string
	Token     string
	TokenFile string
	CA        string
}

// Cluster has the addresses of the nodes, and the credentials for them.
type Cluster struct {
	nodes     []address
	token     string
	tokenFile string
	ca        string
}

type address struct {
	hostPort  string
	isSecured bool
}

// Cluster reads the environment, and checks the addresses and the token.
func (c Config) Cluster() (*Cluster, error) {
	if c.Token == "" && c.TokenFile == "" {
		c.Token, c.TokenFile = os.Getenv("BELFRY_TOKEN"), os.Getenv("BELFRY_TOKEN_FILE")
	}
	hasToken := c.Token != "" || c.TokenFile != ""
	if !hasToken && os.Getenv("BELFRY_KEY_FILE") != "" {
		return nil, errors.New("BELFRY_KEY_FILE is not supported: make a token with `belfry account token`")
	}
	cluster := &Cluster{token: c.Token, tokenFile: c.TokenFile, ca: cmp.Or(c.CA, os.Getenv("BELFRY_CA"))}
	endpoints := cmp.Or(strings.Join(c.Endpoints, ","), os.Getenv("BELFRY_ENDPOINT"), "127.0.0.1:7400")
	for text := range strings.SplitSeq(endpoints, ",") {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		node, err := parseAddress(text, hasToken)
		if err != nil {
			return nil, fmt.Errorf("endpoint %q: %w", text, err)
		}
		cluster.nodes = append(cluster.nodes, node)
	}
	if len(cluster.nodes) == 0 {
		return nil, errors.New("the list of endpoints is empty: name at least one node, as host:port")
	}
	if _, err := cluster.proof(); err != nil {
		return nil, err
	}
	return cluster, nil
}

// Size is the number of addresses.
func (c *Cluster) Size() int { return len(c.nodes) }

// Backoff is the wait after so many failed tries in a row: none within a round over the nodes, and longer after each round.
func (c *Cluster) Backoff(failures int, longest time.Duration) time.Duration {
	if failures%c.Size() != 0 {
		return 0
	}
	// Ten doublings of the first wait exceed each caller's longest one.
	wait := min(25*time.Millisecond<<min(failures/c.Size(), 10), longest)
	return wait - rand.N(wait/2)
}

func parseAddress(text string, hasToken bool) (address, error) {
	node := address{isSecured: hasToken}
	text = strings.TrimSuffix(strings.ToLower(text), "/")
	if rest, ok := strings.CutPrefix(text, "https://"); ok {
		text, node.isSecured = rest, true
	} else if rest, ok := strings.CutPrefix(text, "http://"); ok {
		text, node.isSecured = rest, false
	}
	host, port, err := net.SplitHostPort(text)
	if _, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil || host == "" || strings.ContainsAny(host, "/@ ") {
		return node, errors.New("not the address of a node: write host:port")
	}
	if node.isSecured && !hasToken {
		return node, errors.New("https needs a token, which says which nodes to trust")
	}
	if ip, _ := netip.ParseAddr(host); hasToken && !node.isSecured && host != "localhost" && !ip.IsLoopback() {
		return node, errors.New("a token is never sent to another host unencrypted: leave out http://")
	}
	node.hostPort = text
	return node, nil
}
