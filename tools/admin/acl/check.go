package acl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// CheckAll is Check for several entries. It returns each warning once, or the first error.
func CheckAll(ctx context.Context, cl *kgo.Client, list []Binding) (warnings []string, _ error) {
	var settings map[string]string
	if slices.ContainsFunc(list, func(b Binding) bool { return NeedsSettings(b.Principal) }) {
		settings = BrokerSettings(ctx, cl)
	}
	for _, b := range list {
		found, err := Check(b, settings)
		if err != nil {
			return nil, err
		}
		for _, warning := range found {
			if !slices.Contains(warnings, warning) {
				warnings = append(warnings, warning)
			}
		}
	}
	return warnings, nil
}

// NeedsSettings reports whether only the brokers' settings show if a principal can match a client.
func NeedsSettings(who string) bool { return !strings.HasPrefix(who, principal.User+":") }

// Check judges an entry that a person has written. Brokers store any entry, and a DENY that matches nothing looks like a
// protection. So the error rejects an entry that cannot match, and the warnings name what is probably a mistake.
// The settings are those of BrokerSettings.
func Check(b Binding, settings map[string]string) (warnings []string, _ error) {
	principalWarning, principalErr := checkPrincipal(b.Principal, settings)
	nameWarning, nameErr := checkName(b)
	operationWarning, operationErr := checkOperation(b)
	if err := cmp.Or(principalErr, checkHost(b.Host), nameErr, operationErr); err != nil {
		return nil, err
	}
	return slices.DeleteFunc([]string{principalWarning, nameWarning, operationWarning}, func(w string) bool { return w == "" }), nil
}

var (
	topicCharacters = lazyregexp.New(`^[a-zA-Z0-9._-]+$`)
	secondPrincipal = lazyregexp.New(`[,; ](User|Group):`)
	// paddedSubject matches the subject of a certificate as openssl and keytool print it.
	paddedSubject = lazyregexp.New(`(^|[^\\],) *[A-Z]+ =|[^\\], +[A-Z]+=`)
)

func checkPrincipal(who string, settings map[string]string) (warning string, _ error) {
	kind, name, _ := strings.Cut(who, ":")
	isCertificate := strings.Contains(name, "=") // its name may contain *, and end with an escaped blank
	hasBlanks := kind != strings.TrimSpace(kind) || name != strings.TrimSpace(name) && !strings.HasSuffix(name, `\ `)
	isMisspelt := func(right string) bool { return kind != right && strings.EqualFold(kind, right) }
	switch {
	case kind == "" || strings.TrimSpace(name) == "":
		return "", fmt.Errorf("%q matches nobody: write the principal with its type, such as User:alice or Group:ops; User:* means everybody", who)
	case hasBlanks:
		return "", fmt.Errorf("%q matches nobody: write it without blanks, as %s:%s", who, strings.TrimSpace(kind), strings.TrimSpace(name))
	case secondPrincipal.MatchString(name):
		return "", fmt.Errorf("%q matches nobody: give each principal its own entry", who)
	case name != "*" && strings.Contains(name, "*") && !isCertificate:
		return "", fmt.Errorf("%q matches nobody: * is a wildcard only on its own, so give each principal its own entry", who)
	case isMisspelt(principal.User), isMisspelt(principal.Group), kind != principal.Group && ineffective(settings, who) != "":
		return "", fmt.Errorf("%q matches nobody: begin it with exactly User: or Group:", who) //nolint:staticcheck // the colon is a part of the type
	case kind == principal.User && paddedSubject.MatchString(name): // a mapping rule or a token may still give such a name
		return fmt.Sprintf("%q matches no certificate: write its subject as 'openssl x509 -subject -nameopt RFC2253' prints it, without blanks around , and =", who), nil
	case NeedsSettings(who) && len(settings) == 0:
		return "not checked whether " + who + " matches a client, which needs DESCRIBE_CONFIGS on the cluster", nil
	}
	return ineffective(settings, who), nil // the entries of groups may precede the setting that they need
}

func checkHost(host string) error {
	if host == anyHost || authz.ParseHosts(host).IsValid() {
		return nil
	}
	return fmt.Errorf("the host %q matches no client: write it as an IP address or a range, because brokers do not compare names", host)
}

func checkName(b Binding) (warning string, _ error) {
	kind := kmsg.ACLResourceType(b.Resource)
	noun := resourceNoun(kind)
	switch {
	case b.Name == "*" && b.Pattern == int8(kmsg.ACLResourcePatternTypeLiteral):
	case kind == kmsg.ACLResourceTypeUser: // the name of a certificate has commas
	case strings.Contains(b.Name, "*"):
		return "", fmt.Errorf("%q matches no %s: * is not a wildcard here; write only the beginning of the names, and mark it as a prefix", b.Name, noun)
	case b.Name != strings.TrimSpace(b.Name), kind == kmsg.ACLResourceTypeTopic && !topicCharacters.MatchString(b.Name):
		return "", fmt.Errorf("%q matches no %s: write one name without blanks in each entry", b.Name, noun)
	case strings.Contains(b.Name, ","):
		return fmt.Sprintf("%q matches only a %s with a comma in its name: give each name its own entry", b.Name, noun), nil
	}
	return "", nil
}

// checkOperation only warns of an ALLOW, because people grant one list of operations on all their resources.
func checkOperation(b Binding) (warning string, _ error) {
	kind, operation := kmsg.ACLResourceType(b.Resource), kmsg.ACLOperation(b.Operation)
	if operation == kmsg.ACLOperationAll || slices.Contains(OperationsOn(kind), operation) {
		return "", nil
	}
	choices := []string{"all"}
	for _, fitting := range OperationsOn(kind) {
		choices = append(choices, OperationWord(fitting))
	}
	err := fmt.Errorf("a %s has no operation %s, so that entry has no effect: choose from %s",
		resourceNoun(kind), OperationWord(operation), strings.Join(choices, ", "))
	if b.Permission == int8(kmsg.ACLPermissionTypeDeny) {
		return "", err
	}
	return err.Error(), nil
}

func resourceNoun(kind kmsg.ACLResourceType) string {
	return strings.ToLower(strings.ReplaceAll(kind.String(), "_", " "))
}
