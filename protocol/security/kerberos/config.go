package kerberos

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/config"

	"github.com/gregorbroker/gregor/internal/textfile"
)

// Config has the settings of krb5.conf that gregor uses. The zero value has the defaults.
//
// The reader of gokrb5 is not used: it ignores included files, and refuses the krb5.conf of Fedora and RHEL.
type Config struct {
	defaults map[string]string   // the section libdefaults
	domains  map[string]string   // the section domain_realm
	kdcs     map[string][]string // host:port, by realm
}

// maxIncludeDepth ends files that include each other.
const maxIncludeDepth = 8

// ReadConfig reads a krb5.conf and the files that it includes. If a key occurs twice, the first value counts.
func ReadConfig(path string) (*Config, error) {
	c := &Config{defaults: map[string]string{}, domains: map[string]string{}, kdcs: map[string][]string{}}
	return c, c.readFile(path, 0)
}

// ConfigOfRealm returns the settings for one realm without a krb5.conf. Each KDC is a host, or host:port.
func ConfigOfRealm(realm string, kdcs []string) *Config {
	c := &Config{defaults: map[string]string{"default_realm": realm}, kdcs: map[string][]string{}}
	for _, kdc := range kdcs {
		c.addKDC(realm, kdc)
	}
	return c
}

func (c *Config) readFile(path string, depth int) error {
	if depth > maxIncludeDepth {
		return fmt.Errorf("%s includes itself: remove the line", path)
	}
	text, err := textfile.ReadBytes(path, textfile.MaxSettingsBytes)
	if err != nil {
		return err
	}
	return c.parse(string(text), depth)
}

func (c *Config) parse(text string, depth int) (err error) {
	var place []string // the section, and the keys whose braces are open
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		key, value, assigned := strings.Cut(line, "=")
		key, value = strings.TrimSpace(key), strings.Trim(value, " \t\"")
		switch directive, argument, _ := strings.Cut(line, " "); {
		case line == "" || line[0] == '#' || line[0] == ';':
		case directive == "include":
			err = c.readFile(strings.TrimSpace(argument), depth+1)
		case directive == "includedir":
			err = c.readFolder(strings.TrimSpace(argument), depth+1)
		case line[0] == '[':
			place = []string{strings.ToLower(strings.Trim(line, "[]* "))}
		case line[0] == '}' && len(place) > 1:
			place = place[:len(place)-1]
		case assigned && (value == "{" || value == ""): // the brace may be in the next line
			if value == "{" || slices.Equal(place, []string{"realms"}) {
				place = append(place, key)
			}
		case assigned:
			c.set(place, key, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readFolder reads the files of a folder, except for those that editors and package managers leave there.
func (c *Config) readFolder(path string, depth int) error {
	files, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	included := regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)
	for _, f := range files {
		if f.IsDir() || !included.MatchString(f.Name()) {
			continue
		}
		if err := c.readFile(filepath.Join(path, f.Name()), depth); err != nil {
			return err
		}
	}
	return nil
}

func (c *Config) set(place []string, key, value string) {
	switch {
	case slices.Equal(place, []string{"libdefaults"}):
		c.defaults[key] = cmp.Or(c.defaults[key], value)
	case slices.Equal(place, []string{"domain_realm"}):
		key = strings.ToLower(key)
		c.domains[key] = cmp.Or(c.domains[key], value)
	case len(place) == 2 && place[0] == "realms" && key == "kdc":
		for _, kdc := range strings.Fields(value) {
			c.addKDC(place[1], kdc)
		}
	}
}

func (c *Config) addKDC(realm, address string) {
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), "88")
	}
	c.kdcs[realm] = append(c.kdcs[realm], address)
}

// DefaultRealm returns the realm of names that have none; "" if krb5.conf names none.
func (c *Config) DefaultRealm() string { return c.defaults["default_realm"] }

// realmsOf returns the realms in which a client of the realm `own` looks for the services of a host, in this order.
func (c *Config) realmsOf(host, own string) []string {
	for domain := host; domain != ""; _, domain, _ = strings.Cut(domain, ".") {
		if realm := c.domains["."+domain]; realm != "" && domain != host {
			return []string{realm}
		}
		if realm := c.domains[domain]; realm != "" {
			return []string{realm}
		}
	}
	return slices.Compact([]string{own, cmp.Or(c.DefaultRealm(), own)})
}

// DefaultKeytab returns the path of the keytab for login modules that name none.
func (c *Config) DefaultKeytab() string {
	return cmp.Or(strings.TrimPrefix(c.defaults["default_keytab_name"], "FILE:"), "/etc/krb5.keytab")
}

// clockSkew returns by how much the clocks of a client, the KDC and this node may differ.
func (c *Config) clockSkew() time.Duration {
	if seconds, err := strconv.Atoi(c.defaults["clockskew"]); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if d, err := time.ParseDuration(c.defaults["clockskew"]); err == nil {
		return d
	}
	return 5 * time.Minute
}

// isOff reports whether a setting that is on by default is switched off.
func (c *Config) isOff(key string) bool {
	return slices.Contains([]string{"false", "no"}, strings.ToLower(c.defaults[key]))
}

// forLibrary returns the settings with which gokrb5 talks to the KDC.
func (c *Config) forLibrary() *config.Config {
	out := config.New()
	for realm, kdcs := range c.kdcs {
		out.Realms = append(out.Realms, config.Realm{Realm: realm, KDC: slices.Clone(kdcs)})
	}
	d := &out.LibDefaults
	d.DefaultRealm, d.Clockskew, d.DNSLookupKDC = c.DefaultRealm(), c.clockSkew(), !c.isOff("dns_lookup_kdc")
	d.DefaultTktEnctypeIDs, d.DefaultTGSEnctypeIDs = aesTypes, aesTypes
	if limit, err := strconv.Atoi(c.defaults["udp_preference_limit"]); err == nil {
		d.UDPPreferenceLimit = limit
	}
	return out
}
