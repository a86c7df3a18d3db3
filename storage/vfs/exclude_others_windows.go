package vfs

// ExcludeOthers does nothing, because files on Windows inherit the access list of their directory.
func ExcludeOthers(string) (changed bool, _ error) { return false, nil }
