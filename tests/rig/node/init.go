package node

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// portsPerNode is the number of consecutive ports that gregor init gives a node.
const portsPerNode = 5

// Init lets the program gregor write the files of a secured cluster into dir, and appends its n nodes to c. It does not
// start them. The result trusts their certificates. The caller must close c, also after an error.
// Each node is in a zone of its own.
func (c *Cluster) Init(gregor, dir string, n int, sw Software, flags ...string) (*tls.Config, error) {
	var ports []int
	var hosts, racks []string
	for i := range n {
		port, err := FreePortRange(portsPerNode)
		if err != nil {
			return nil, err
		}
		ports = append(ports, port)
		hosts = append(hosts, fmt.Sprint("127.0.0.1:", port))
		racks = append(racks, fmt.Sprintf("%s=zone-%d", hosts[i], i+1))
	}
	args := []string{"init", dir, "--nodes", strings.Join(hosts, ","), "--racks", strings.Join(racks, ",")}
	if out, err := exec.Command(gregor, append(args, flags...)...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("gregor init: %w\n%s", err, out)
	}
	authority, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	if err != nil {
		return nil, err
	}
	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	trust.RootCAs.AppendCertsFromPEM(authority)
	q := &quorum{}
	for i, port := range ports {
		folder := filepath.Join(dir, strings.ReplaceAll(hosts[i], ":", "_"))
		s, err := newServer(sw, Place{ID: i + 1, TLS: trust}, folder, port, port+1)
		if err != nil {
			return nil, err
		}
		s.first = q
		q.voters = append(q.voters, s)
		q.directories = append(q.directories, directoryID())
		*c = append(*c, s)
	}
	return trust, nil
}

// FormatAfterInit prepares a node of Init for Apache Kafka, which neither formats its folder at the first start nor
// looks for files beside its configuration. The argument is the first user, in the form of --add-scram.
func (s *Server) FormatAfterInit(user string) error {
	text, err := os.ReadFile(s.Config())
	if err != nil {
		return err
	}
	absolute := strings.NewReplacer(".location=", ".location="+s.dir+"/", "log.dirs=", "log.dirs="+s.dir+"/")
	if err := os.WriteFile(s.Config(), []byte(absolute.Replace(string(text))), 0o600); err != nil {
		return err
	}
	return s.Format(append(s.voters(), "--add-scram", user)...)
}
