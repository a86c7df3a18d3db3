package sasl

import (
	"maps"
	"strings"
	"testing"
)

// The results are those of Kafka's own parser.
func TestParseJAAS(t *testing.T) {
	const class = "org.apache.kafka.common.security.plain.PlainLoginModule"
	for text, want := range map[string]map[string]string{
		class + ` required username="admin" password="admin-secret" user_admin="admin-secret";`: {"username": "admin", "password": "admin-secret", "user_admin": "admin-secret"},
		class + " required\n  user_a=1\n  user_b='2 3' ;\n ":                                    {"user_a": "1", "user_b": "2 3"},
		class + ` Required user_a="x\"y\\z\101\t=;/" ;`:                                         {"user_a": "x\"y\\zA\t=;/"},
		class + ` required /* user_b=2 */ user_a=1 // end` + "\n;":                              {"user_a": "1"},
		class + ` required user_ä="ö" ;`:                                                        {"user_ä": "ö"},
		class + ` required user_a = "" ;`:                                                       {"user_a": ""},
		class + ` required;`:                                                                    {},
	} {
		m, err := ParseJAAS(text)
		if err != nil || m.Class != class || !maps.Equal(m.Options, want) {
			t.Errorf("%s\n%q, %v", text, m, err)
		}
	}
	for text, want := range map[string]string{
		"":                               "Login module not specified",
		class:                            "control flag not specified",
		class + " secret a=b;":           "Invalid login module control flag",
		class + " required a=secret":     "not terminated by semi-colon",
		class + " required a secret;":    "Value not specified for key 'a'",
		class + " required a=;":          "Value not specified for key 'a'",
		class + " required a=/secret;":   "Value not specified for key 'a'",
		class + " required; x required;": "more than one login module",
	} {
		if _, err := ParseJAAS(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestParseJAASFile(t *testing.T) {
	sections, err := ParseJAASFile(`
		// the brokers
		KafkaServer {
			a.Plain required user_a="1};" user_b="2";
			a.Scram required;
		};
		clients.KafkaServer{a.Plain required;};
		Empty { };`)
	if err != nil || len(sections) != 3 || len(sections["KafkaServer"]) != 2 || sections["KafkaServer"][0].Options["user_a"] != "1};" ||
		sections["KafkaServer"][1].Class != "a.Scram" || len(sections["clients.KafkaServer"]) != 1 {
		t.Errorf("%v, %v", sections, err)
	}
	for text, want := range map[string]string{
		"KafkaServer":                            "begins with its name",
		"{ a.Plain required; };":                 "begins with its name",
		"KafkaServer { a.Plain required;":        "section KafkaServer: Login module not specified",
		"KafkaServer { a.Plain required; }":      "ends with };",
		"KafkaServer { a.Plain required a=x };":  "Value not specified for key '}'",
		"KafkaServer { a.Plain secret a=x; };":   "Invalid login module control flag",
		"KafkaServer { a.Plain required; }; x y": "begins with its name",
	} {
		if _, err := ParseJAASFile(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func FuzzParseJAAS(f *testing.F) {
	f.Add(`a.B required user_a="x\101" /* */ b='c' ;`)
	f.Add("a required // x\n;")
	f.Add("KafkaServer { a required b=c; };")
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = ParseJAAS(text)
		_, _ = ParseJAASFile(text)
	})
}

func TestQuoteInAPasswordShowsNothingOfIt(t *testing.T) {
	if _, err := ParseJAAS(`Module required password="ab"hidden";`); err == nil || strings.Contains(err.Error(), "hidden") {
		t.Error(err)
	}
}
