package guide

// gregor init writes its hosts into certificates and folder names, where the test cannot replace them afterwards.
// So it gets each host as 127.0.0.1:PORT, and its files are used unchanged.

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// scpScript replaces `scp OPTIONS FILE HOST:PATH`.
const scpScript = `#!/bin/sh
exec cp "$1" "$2" "$HOME/${3%%:*}/${3#*:}"
`

var (
	hostsOfInit = regexp.MustCompile(`--(controllers|brokers|nodes|racks) [a-z]\S*`)
	hostAndPort = regexp.MustCompile(`\b[a-z]+\d+(:\d+)?\b`)
	// initPorts are the usual ports of a node, in the order in which HOST:PORT numbers them.
	initPorts = []string{"9092", "9093", "9094", "9404", "9080"}
)

// localizeInit replaces the hosts in the flags of gregor init, and the later uses of these hosts.
func (s *site) localizeInit(text string) string {
	text = hostsOfInit.ReplaceAllStringFunc(text, func(flag string) string {
		return hostAndPort.ReplaceAllStringFunc(flag, func(host string) string {
			if s.initHosts[host] == 0 {
				s.initHosts[host] = s.consecutivePorts(len(initPorts))
				s.home(host) // scp needs the folder
			}
			return fmt.Sprint("127.0.0.1:", s.initHosts[host])
		})
	})
	return hostAndPort.ReplaceAllStringFunc(text, func(word string) string {
		host, port, hasPort := strings.Cut(word, ":")
		if !hasPort {
			return s.folderName(host)
		}
		if i := slices.Index(initPorts, port); i >= 0 && s.initHosts[host] != 0 {
			return fmt.Sprint("127.0.0.1:", s.initHosts[host]+i)
		}
		return word
	})
}

// folderName returns the name of a host's folder. A host of gregor init has the name that this command chooses.
func (s *site) folderName(host string) string {
	if port := s.initHosts[host]; port != 0 {
		return fmt.Sprint("127.0.0.1_", port)
	}
	return host
}
