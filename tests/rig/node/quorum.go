package node

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"
)

// quorum contains the first controllers of a cluster.
type quorum struct {
	voters      []*Server
	directories []string // directory ids of the voters, if there are several
}

// directoryID returns a random directory id in Kafka's form. The id never begins with '-', because
// tools would read such an id as an option.
func directoryID() string {
	for {
		var b [16]byte
		rand.Read(b[:])
		b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
		if s := base64.RawURLEncoding.EncodeToString(b[:]); s[0] != '-' {
			return s
		}
	}
}

// voters returns the arguments that define the first voters when this node is formatted.
func (s *Server) voters() []string {
	switch {
	case s.place.Static || !s.place.controller():
		return nil
	case s.place.Joins:
		return []string{"--no-initial-controllers"}
	case len(s.first.voters) == 1:
		return []string{"--standalone"}
	}
	var list []string
	for i, v := range s.first.voters {
		list = append(list, fmt.Sprintf("%d@%s:%s", v.place.ID, v.Controller(), s.first.directories[i]))
	}
	return []string{"--initial-controllers", strings.Join(list, ",")}
}

// static returns the value of controller.quorum.voters.
func (q *quorum) static() string {
	var list []string
	for _, v := range q.voters {
		list = append(list, fmt.Sprintf("%d@%s", v.place.ID, v.Controller()))
	}
	return strings.Join(list, ",")
}

// bootstrap returns the value of controller.quorum.bootstrap.servers.
func (q *quorum) bootstrap() string {
	var list []string
	for _, v := range q.voters {
		list = append(list, v.Controller())
	}
	return strings.Join(list, ",")
}

// ID returns the node id.
func (s *Server) ID() int { return s.place.ID }
