package setup

import (
	"slices"
	"time"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/human"
)

// Request says how the folder of a cluster should change.
type Request struct {
	Folder                         string
	Controllers, Brokers, Combined []string          // HOST or HOST:PORT
	Racks, External                map[string]string // by the same names
	Remove                         []string
	Clients                        []string
	DataDirs                       []string // log.dirs of the new nodes
	Insecure                       bool
	Certificates                   string // the folder with the operator's certificates, or ""
	AuthorityKey                   string // the path of ca.key, if it has left the cluster's folder
	Renew                          bool
	Rotate                         string // the secret whose rotation takes its next step, or ""
	ClientsReady                   bool   // the applications use the files of the rotation's first step
	Finish                         bool   // take only the last step of the rotation
	Cancel                         bool   // undo the first step of the rotation
	Recover                        bool   // the folder has only the files of the nodes
	Force                          bool   // skip the checks of the running cluster
	Now                            time.Time
	Connect                        conn.ConnectFunc // nil = TCP
}

func (r Request) namesNodes() bool { return len(r.Controllers)+len(r.Brokers)+len(r.Combined) > 0 }

func (r Request) check() error {
	namesClients := len(r.Clients) > 0
	addsClients := namesClients && r.Rotate != ClientPassword
	changesNodes := r.namesNodes() || r.Renew || len(r.External) > 0
	rotates, removes := r.Rotate != "", len(r.Remove) > 0
	waitsForClients := rotates && r.Rotate != NodePassword
	asksCluster := rotates || removes || r.Recover
	tasks := 0
	for _, isRequested := range []bool{changesNodes || addsClients, rotates, removes, r.Recover} {
		if isRequested {
			tasks++
		}
	}
	switch {
	case tasks > 1:
		return human.Usage("--rotate, --remove and --recover each need a run of their own; "+
			"only --rotate %s takes --client", ClientPassword)
	case r.Rotate == ClientPassword && !namesClients:
		return human.Usage("--rotate %s: name the application with --client", ClientPassword)
	case r.ClientsReady && !waitsForClients:
		return human.Usage("--clients-ready belongs to --rotate %s, %s or %s", Authority, AdminPassword, ClientPassword)
	case r.Cancel && (!rotates || r.Finish):
		return human.Usage("--cancel needs --rotate with the secret, and no --finish")
	case r.Finish && !slices.Contains(secretsOfNodes, r.Rotate):
		return human.Usage("--finish belongs to --rotate %s or %s", Authority, NodePassword)
	case r.Force && !asksCluster:
		return human.Usage("--force belongs to --rotate, --remove or --recover")
	}
	for _, name := range r.Clients {
		if err := checkClientName(name); err != nil {
			return err
		}
	}
	return nil
}

var clientName = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,99}$`)

func checkClientName(name string) error {
	if !clientName.MatchString(name) {
		return human.Usage("--client %q: write a name of at most 100 letters, digits, dots, dashes, _ and @", name)
	}
	if name == adminUser || name == nodeUser {
		return human.Usage("--client %s: that is the name of a super user; choose another", name)
	}
	return nil
}
