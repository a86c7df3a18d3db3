package setup

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// Rotation is an unfinished rotation.
type Rotation struct {
	Secret string
	User   string // of a password
	Step   Step
	// IsCancelled means that the user's files contain the old password again, while the new one still works.
	IsCancelled bool
	// Obstacle names the nodes that prevent the next step, or is nil.
	Obstacle error
}

// Rotations returns the unfinished rotations of a folder. Only the running cluster knows those of users. If the cluster
// does not answer, the others are returned with the error.
func Rotations(r Request) ([]Rotation, error) {
	p, err := openFolder(Request{Folder: r.Folder, Now: r.Now, Connect: r.Connect, Rotate: Authority})
	if err != nil {
		return nil, err
	}
	ofUsers, err := p.rotationsOfUsers()
	isCurrent := map[string]func(Node, extensions.Credentials) error{Authority: p.usesStores, NodePassword: p.usesLogin}
	var ofNodes []Rotation
	for _, secret := range secretsOfNodes {
		rotation := Rotation{Secret: secret, Step: p.Cluster.steps()[secret]}
		if rotation.Step == Complete {
			continue
		}
		if err == nil {
			rotation.Obstacle = p.checkNodes(isCurrent[secret])
		}
		ofNodes = append(ofNodes, rotation)
	}
	return append(ofNodes, ofUsers...), err
}

func (p *Plan) rotationsOfUsers() (rotations []Rotation, _ error) {
	var users storedUsers
	err := p.ask(func(c *runningCluster) (err error) {
		users, err = c.users()
		return err
	})
	for _, name := range slices.Sorted(maps.Keys(users)) {
		if hasSecond, _ := users.second(login{user: name}); !hasSecond {
			continue
		}
		password, _ := p.storedPassword(name) // the next step reports an unreadable file
		isCancelled := password != "" && password == p.Cluster.oldPasswords[name]
		rotation := Rotation{Secret: ClientPassword, User: name, Step: AcceptBoth, IsCancelled: isCancelled}
		if name == adminUser {
			rotation.Secret = AdminPassword
		}
		rotations = append(rotations, rotation)
	}
	return rotations, err
}
