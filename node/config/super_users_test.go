package config

import "testing"

func TestCommaBetweenSuperUsersGetsAWarning(t *testing.T) {
	for list, want := range map[string]int{"User:admin,User:node": 1, "User:a, Group:b": 1, "User:CN=a,O=b;User:node": 0} {
		if got := checkSuperUsers(map[string]string{"super.users": list}); len(got) != want {
			t.Errorf("%s: want %d warnings, got %v", list, want, got)
		}
	}
}
