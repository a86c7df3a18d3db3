package login

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// verificationKey is librdkafka's switch for the check of a server's certificate. Java has none.
const verificationKey = "enable.ssl.certificate.verification"

// javaNames has the keys of librdkafka that differ from Java's or gregor's only in their names.
var javaNames = map[string]string{
	"metadata.broker.list":                         "bootstrap.servers",
	"ssl.crl.location":                             "gregor.ssl.crl.location",
	"sasl.mechanisms":                              "sasl.mechanism",
	"sasl.oauthbearer.client.id":                   "sasl.oauthbearer.client.credentials.client.id",
	"sasl.oauthbearer.client.secret":               "sasl.oauthbearer.client.credentials.client.secret",
	"sasl.oauthbearer.assertion.jwt.template.file": "sasl.oauthbearer.assertion.template.file",
}

// LibrdkafkaKeys returns the keys of librdkafka that have an effect, and that Java lacks.
func LibrdkafkaKeys() []string {
	keys := strings.Fields(`https.ca.location https.ca.pem sasl.kerberos.keytab sasl.kerberos.principal sasl.oauthbearer.extensions
		sasl.oauthbearer.grant.type sasl.oauthbearer.method sasl.password sasl.username ssl.ca.location ssl.ca.pem
		ssl.certificate.location ssl.certificate.pem ssl.key.location ssl.key.pem ` + verificationKey)
	return append(keys, slices.Sorted(maps.Keys(javaNames))...)
}

// AddJavaKeys adds the keys of a Java client that mean the same as the keys of librdkafka in props. A setting that props
// has in both spellings keeps Java's value. It reads the files with certificates and keys.
func AddJavaKeys(props map[string]string) error {
	p := clientProperties(props)
	for name, javaName := range javaNames {
		p.add(javaName, p[name])
	}
	protocol := strings.ToUpper(p["security.protocol"])
	if strings.HasSuffix(protocol, "SSL") {
		if err := cmp.Or(p.addTrustStore(p, "ssl"), p.addKeyStore()); err != nil {
			return err
		}
	}
	if key := "ssl.endpoint.identification.algorithm"; strings.EqualFold(p[key], "none") {
		p[key] = ""
	}
	if strings.HasPrefix(protocol, "SASL_") && p["sasl.jaas.config"] == "" {
		return p.addLoginModule()
	}
	return nil
}

type clientProperties map[string]string

// add sets a key, unless it is set already or the value is empty.
func (p clientProperties) add(key, value string) {
	if _, isSet := p[key]; !isSet && value != "" {
		p[key] = value
	}
}

// addTrustStore adds the authorities in PREFIX.ca.* to `to`.
func (p clientProperties) addTrustStore(to clientProperties, prefix string) error {
	if to["ssl.truststore.location"] != "" || to["ssl.truststore.certificates"] != "" || p[prefix+".ca.location"] == "probe" {
		return nil // "probe" stands for the system's certificates
	}
	certificates, err := p.pem(prefix + ".ca")
	if certificates != "" {
		to["ssl.truststore.type"], to["ssl.truststore.certificates"] = "PEM", certificates
	}
	return err
}

func (p clientProperties) addKeyStore() error {
	if p["ssl.keystore.location"] != "" || p["ssl.keystore.key"] != "" {
		return nil
	}
	key, keyErr := p.pem("ssl.key")
	chain, chainErr := p.pem("ssl.certificate")
	switch {
	case keyErr != nil || chainErr != nil:
		return cmp.Or(keyErr, chainErr)
	case (key == "") != (chain == ""):
		return errors.New("only one of ssl.key.location and ssl.certificate.location is set: set both or neither")
	case key != "":
		p["ssl.keystore.type"], p["ssl.keystore.key"], p["ssl.keystore.certificate.chain"] = "PEM", key, chain
	}
	return nil
}

// pem returns the text in NAME.pem, and that of the file or of the folder's files in NAME.location.
func (p clientProperties) pem(name string) (string, error) {
	text, key := p[name+".pem"], name+".location"
	if p[key] == "" {
		return text, nil
	}
	content, err := readFileOrFolder(p[key])
	if err != nil && strings.Contains(p[key], "-----") { // the error would quote it
		return "", fmt.Errorf("%s has a text in PEM format instead of a path: name it %s.pem", key, name)
	}
	if err == nil && !strings.Contains(content, "-----BEGIN ") {
		err = fmt.Errorf("%s has nothing in PEM format", p[key])
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", key, err)
	}
	return text + "\n" + content, nil
}

func readFileOrFolder(path string) (string, error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		content, err := textfile.ReadFile(path)
		return string(content), err
	}
	entries, err := os.ReadDir(path)
	var all strings.Builder
	for _, e := range entries {
		content, _ := textfile.ReadFile(filepath.Join(path, e.Name())) // the folder may also have folders and broken links
		all.Write(content)
		all.WriteByte('\n')
	}
	return all.String(), err
}

// addLoginModule adds sasl.jaas.config if a key of librdkafka says who logs in. Otherwise a JAAS file may say that.
func (p clientProperties) addLoginModule() (err error) {
	mechanism := strings.ToUpper(cmp.Or(p["sasl.mechanism"], sasl.GSSAPI))
	var options clientProperties
	switch mechanism {
	case sasl.Plain, sasl.ScramSHA256, sasl.ScramSHA512:
		options, err = p.passwordOptions()
	case sasl.OAuthBearer:
		options, err = p.tokenOptions()
	case sasl.GSSAPI:
		options, err = p.kerberosOptions()
	}
	if options == nil || err != nil {
		return err
	}
	text, quoted := modules[mechanism]+" required", strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)
	for _, name := range slices.Sorted(maps.Keys(options)) {
		text += fmt.Sprintf(` "%s"="%s"`, quoted.Replace(name), quoted.Replace(options[name]))
	}
	p["sasl.jaas.config"] = text + ";"
	return nil
}

func (p clientProperties) passwordOptions() (clientProperties, error) {
	switch user, password := p["sasl.username"], p["sasl.password"]; {
	case user == "" && password == "":
		return nil, nil
	case user == "" || password == "":
		return nil, errors.New("only one of sasl.username and sasl.password is set: set both")
	default:
		return clientProperties{"username": user, "password": password}, nil
	}
}

func (p clientProperties) tokenOptions() (clientProperties, error) {
	if !strings.EqualFold(p["sasl.oauthbearer.method"], "oidc") && p["sasl.oauthbearer.client.id"] == "" {
		return nil, nil
	}
	if strings.HasSuffix(p["sasl.oauthbearer.grant.type"], "jwt-bearer") {
		p.add("sasl.oauthbearer.jwt.retriever.class", jwtBearerRetriever)
	}
	options := clientProperties{}
	for pair := range strings.SplitSeq(p["sasl.oauthbearer.extensions"], ",") {
		if name, value, ok := strings.Cut(pair, "="); ok {
			options["extension_"+strings.TrimSpace(name)] = strings.TrimSpace(value)
		} else if strings.TrimSpace(pair) != "" {
			return nil, errors.New("sasl.oauthbearer.extensions: write NAME=VALUE, with commas between several")
		}
	}
	return options, p.addTrustStore(options, "https")
}

func (p clientProperties) kerberosOptions() (clientProperties, error) {
	keytab, principal := p["sasl.kerberos.keytab"], p["sasl.kerberos.principal"]
	if keytab == "" && principal == "" && p["sasl.mechanisms"] == "" {
		if p["sasl.username"] != "" && p["sasl.mechanism"] == "" {
			return nil, errors.New("sasl.username needs sasl.mechanisms: set it to PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")
		}
		return nil, nil
	}
	p.add("sasl.kerberos.service.name", "kafka")
	if keytab == "" {
		return clientProperties{"useTicketCache": "true"}, nil
	}
	return clientProperties{"useKeyTab": "true", "keyTab": keytab, "principal": cmp.Or(principal, "kafkaclient")}, nil
}

// verifiesServer reads verificationKey.
func (p clientProperties) verifiesServer() (bool, error) {
	switch strings.ToLower(p[verificationKey]) {
	case "", "true", "t", "1":
		return true, nil
	case "false", "f", "0":
		return false, nil
	}
	return true, errors.New(verificationKey + " is invalid: write true or false")
}
