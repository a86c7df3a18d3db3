package setup

import "fmt"

// cancelOnNodes writes the files of a last step that drops the new secret. No node uses that secret after the first
// step, so the files can be copied in any order, and no node needs to answer.
func (p *Plan) cancelOnNodes(step Step) error {
	switch {
	case step == Complete:
		p.IsIdle = true
		return nil
	case step != AcceptBoth:
		return fmt.Errorf("the rotation is at step %d, so nodes may use the new secret: continue it without --cancel", step)
	case p.request.Rotate == Authority:
		begun := p.Cluster.authorityChange
		p.Cluster.authorityChange = authorityChange{step: DropOld, from: begun.to, to: begun.from}
	default:
		l := &p.Cluster.nodeLogin
		l.second = ""
		l.step = DropOld
		l.revision += int(DropOld - AcceptBoth) // newestLogin derives the step from the revision
	}
	return p.refuseMissingFolders()
}

// withoutRotation returns the state that is stored after all other files of a cancellation.
func (c Cluster) withoutRotation(secret string) Cluster {
	switch secret {
	case Authority:
		c.authorityChange = authorityChange{}
	case NodePassword:
		c.nodeLogin.step = Complete
	}
	return c
}

// cancelPassword restores the old password in a user's files. Instances may already use the new password, so that one
// is revoked only with ClientsReady.
func (p *Plan) cancelPassword(users storedUsers, inFolder login) error {
	if hasSecond, _ := users.second(inFolder); !hasSecond && p.Cluster.oldPasswords[inFolder.user] == "" {
		return fmt.Errorf("%s has only one password, so there is no rotation to cancel", inFolder.user)
	}
	for _, old := range []login{inFolder, {inFolder.user, p.Cluster.oldPasswords[inFolder.user]}} {
		if !users.isFirst(old) {
			continue
		}
		p.handOut(old)
		if p.request.ClientsReady {
			p.keepOnly(old, users)
		}
		return nil
	}
	return fmt.Errorf("this directory is missing the old password of %s: continue the rotation without --cancel", inFolder.user)
}
