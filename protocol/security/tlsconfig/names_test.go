package tlsconfig

import (
	"encoding/hex"
	"testing"
)

// Java's X500Principal.getName has written these texts.
func TestDistinguishedNamesAreThoseOfJava(t *testing.T) {
	for _, c := range []struct{ der, want string }{
		{"306a310b3009060355040613024445310f300d06035504080c0642617965726e3111300f06035504070c084dc3bc6e6368656e310f300d060355040a0c06677265676f7231163014060355040b0c0d53657276696365205573657273310e300c06035504030c05616c696365",
			`CN=alice,OU=Service Users,O=gregor,L=München,ST=Bayern,C=DE`},
		{"3020311e301c06035504030c1520612c623d632b643c653e6623673b6822695c6a20",
			`CN=\ a\,b\=c\+d\<e\>f\#g\;h\"i\\j\ `},
		{"3029311730150603550403130e202074776f207370616365732020310e300c060355040a0c052368617368",
			`O=\#hash,CN=\ \ two spaces\ \ `},
		{"305731133011060a0992268993f22c6401191603636f6d31173015060a0992268993f22c64011916076578616d706c6531123010060a0992268993f22c6401010c0275313113301106035504090c0a4d61696e2053742e2031",
			`STREET=Main St. 1,UID=u1,DC=example,DC=com`},
		{"303c3114301206092a864886f70d01090116056140622e63310b3009060355040513023432310b3009060355040c0c024472310a300806035504030c0178",
			`CN=x,2.5.4.12=#0c024472,2.5.4.5=#13023432,1.2.840.113549.1.9.1=#16056140622e63`},
		{"302b311d300c06035504030c056d756c7469300d060355040b0c0676616c756564310a3008060355040a0c017a",
			`O=z,CN=multi+OU=valued`},
		{"30223111300f06035504031e080042004d005020ac310d300b060355040a1404543631e4",
			`O=T61�,CN=\00B\00M\00P �`},
		{"30173109300706035504030c00310a3008060355040a0c0120",
			`O=\ ,CN=`},
		{"3000",
			``},
	} {
		der, err := hex.DecodeString(c.der)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := distinguishedName(der); got != c.want || err != nil {
			t.Errorf("%s: %q, %v; want %q", c.der, got, err, c.want)
		}
	}
}

// Kafka's SslPrincipalMapper has returned these users.
func TestMappingRulesAreThoseOfKafka(t *testing.T) {
	const name = "CN=Duke,OU=ServiceUsers,O=Org,C=US"
	for rules, want := range map[string]string{
		"DEFAULT":                               name,
		`RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/`: "Duke",
		`RULE:^CN=(.*?),OU=(.*?),O=(.*?),C=(.*?)$/$1@$2/L, DEFAULT`:            "duke@serviceusers",
		`RULE:^CN=(.*?),.*$/$1/U`:                                              "DUKE",
		`RULE:^CN=Nobody$/x/,RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L,DEFAULT`: "duke",
		`RULE:^CN=Nobody$/x/`:                                                  "",
		`RULE:CN=(.*?),OU=.*?/$1/`:                                             "DukeServiceUsers,O=Org,C=US",
		`RULE:^CN=(.*?),OU=(.*)$/$1@$4/`:                                       "Duke@$4",
		`RULE:^CN=(.*?),.*$/$12/`:                                              "Duke2",
		`RULE:^CN=(.*?),.*$/a\/b\$1/`:                                          "a/b$1",
		`RULE:^CN=(.*?),.*$/$0/`:                                               name,
		``:                                                                     "",
		` , DEFAULT`:                                                           name,
		`RULE:^CN=([^,]+),.*$/{$1}x/`:                                          "{Duke}x",
		`RULE:^CN=(?!Duke)(.*?),.*$/$1/,RULE:^CN=(\p{Alpha}++),.*$/x$1/`: "xDuke",
		`RULE:^CN=(?<user>[^,]+),.*$/${user}/`:                           "Duke",
		`RULE:(.*)/$1/`:                                                  name,
	} {
		parsed, err := parseMappingRules(rules)
		if err != nil {
			t.Errorf("%s: %v", rules, err)
			continue
		}
		if got, err := mapName(parsed, name); got != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v; want %q", rules, got, err, want)
		}
	}
	for _, wrong := range []string{"RULE:a", "RULE:a/b", "RULE:(/b/", "default"} {
		if _, err := parseMappingRules(wrong); err == nil {
			t.Errorf("%s was accepted", wrong)
		}
	}
}

// The name comes from the certificate of a client and may contain any bytes.
func FuzzDistinguishedName(f *testing.F) {
	for _, seed := range []string{"3000", "30173109300706035504030c00310a3008060355040a0c0120"} {
		der, _ := hex.DecodeString(seed)
		f.Add(der)
	}
	f.Fuzz(func(t *testing.T, der []byte) {
		if name, err := distinguishedName(der); err == nil && len(name) > 8*len(der)+8 {
			t.Errorf("%d bytes became a name of %d", len(der), len(name))
		}
	})
}

// The rules come from the operator, and the name comes from a client.
func FuzzMappingRules(f *testing.F) {
	f.Add("RULE:^CN=(.*?),.*$/$1/L,DEFAULT", "CN=Alice,O=x")
	f.Add("RULE:(a)(b)?/$2$1$3/U", "ab")
	f.Fuzz(func(t *testing.T, rules, name string) {
		if parsed, err := parseMappingRules(rules); err == nil {
			_, _ = mapName(parsed, name)
		}
	})
}
