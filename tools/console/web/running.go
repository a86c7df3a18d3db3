package web

// HasRunningJob reports whether Close would cancel an action.
func (u *User) HasRunningJob() bool { return len(u.runningJobs()) > 0 }
