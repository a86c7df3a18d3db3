package guide

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/tests/rig"
)

const (
	securityPage = "docs/guide/by-hand-security.md"
	byHandPage   = "docs/guide/by-hand.md"

	developmentNode = "docs/guide/start.md#run-a-development-node"
	nodeFromFile    = "docs/guide/start.md#run-a-node-from-a-file"
	combinedNodes   = byHandPage + "#start-three-combined-nodes"
	splitRoles      = byHandPage + "#start-with-split-roles"

	limitedUser, administrator = "alice", "admin"
)

// quickPage is the part that `make test` runs. Without -short, all pages run.
const quickPage = "schemas.md"

func TestRecipesOnTheReferenceCluster(t *testing.T) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip(err)
	}
	var pages []*page
	for _, file := range guidePages(t) {
		p := readPage(t, file)
		if startsNodes(p) && (!testing.Short() || testName(file) == quickPage) {
			pages = append(pages, p)
		}
	}
	const clustersAtOnce = 4
	parallel.For(clustersAtOnce, len(pages), func(i int) {
		t.Run(testName(pages[i].path), func(t *testing.T) {
			s := newSite(t)
			s.reference = &reference{site: s}
			for _, st := range pages[i].steps {
				s.do(st)
			}
			s.reference.finish()
		})
	})
}

// startsNodes reports whether the reference cluster can replace the nodes of a page.
func startsNodes(p *page) bool {
	return p.path == byHandPage || slices.ContainsFunc(p.steps, func(st step) bool {
		return st.kind == "fixed-voters" || st.kind == "include" && st.plain == "" && isStart(includedSection(st))
	})
}

func isStart(section string) bool {
	return section == developmentNode || section == nodeFromFile || section == combinedNodes
}

func includedSection(st step) string {
	page, anchor := st.resolve(strings.Fields(st.text)[0])
	return page + "#" + anchor
}

// reference runs the steps of a page on a secured cluster of three nodes.
type reference struct {
	*site
	user     string            // of the page; "" until the cluster runs
	profiles map[string]string // the client's file of each user
	curl     string            // the command with its flags for the HTTP port; "" if that port is open
}

var (
	// threeNodes maps the addresses, hosts and ids of a development node, and of a cluster with split roles, to the three nodes.
	threeNodes = strings.NewReplacer(
		"localhost:9092", "node1:9092", "localhost:9094", "node1:9404", "localhost:8081", "node1:8081",
		"broker1", "node1", "broker2", "node2", "broker3", "node3",
		"controller1", "node1", "controller2", "node2", "controller3", "node3")
	controllerID = regexp.MustCompile(`\b(controller|add|remove) 10([123])\b`)
	kafkaScript  = regexp.MustCompile(`kafka-[a-z-]+\.sh --bootstrap-(server|controller) \S+`)
)

// tieredTopic are the flags of a topic whose records are soon only in the store.
const tieredTopic = " --config remote.storage.enable=true --config segment.ms=100 --config local.retention.ms=1"

func (r *reference) do(st step) {
	page, _ := st.resolve("")
	switch section := page + "#" + st.section; {
	case page == securityPage:
		r.runSecurityStep(st)
	case st.plain != "":
	case st.kind == "fixed-voters":
		r.startByHand(fixedVoters...)
	case st.kind == "include" && includedSection(st) == developmentNode:
		r.start(limitedUser)
	case st.kind == "include" && isStart(includedSection(st)):
		r.start(administrator)
	case section == combinedNodes && r.user == "":
		r.startByHand()
	case section == combinedNodes, section == splitRoles && st.kind == "sh":
	case st.kind == "properties" && st.file == "": // these keys start a node of their own
	case st.kind == "properties" && !st.append:
		r.writeNodeFiles(st)
	default:
		r.runRecipe(st)
	}
}

// quickTiering lets the nodes notice within seconds which segments they can copy and delete.
const quickTiering = "log.retention.check.interval.ms=500\nremote.log.manager.task.interval.ms=500"

func (r *reference) runSecurityStep(st step) {
	if st.file == "server.properties" {
		st.text += "\n" + quickTiering
	}
	r.run(st)
}

func (r *reference) runRecipe(st step) {
	for _, text := range []*string{&st.text, &st.output} {
		*text = controllerID.ReplaceAllString(threeNodes.Replace(*text), "$1 $2")
	}
	st.hosts = strings.Fields(threeNodes.Replace(strings.Join(st.hosts, " ")))
	st.text = kafkaScript.ReplaceAllString(st.text, "$0 --command-config "+r.profile())
	if !strings.Contains(st.text, "cleanup.policy=compact") { // a compacted topic cannot be tiered
		st.text = strings.ReplaceAll(st.text, "gregor topic create", "gregor topic create"+tieredTopic)
	}
	if r.curl != "" {
		st.text = strings.NewReplacer("curl ", r.curl, "http://node", "https://node").Replace(st.text)
	}
	if st.asAdmin {
		r.logIn(administrator)
		defer r.logIn(r.user)
	}
	r.run(st)
}

// script runs commands of this test on the workstation, and repeats them until they print the output.
func (r *reference) script(text, output string) {
	r.Helper()
	r.runUntilPassed(workstation, step{place: "the reference cluster", text: text, output: output, retry: true})
}

// start builds the cluster with gregor init, and adds the registry and a store.
func (r *reference) start(user string) {
	r.setUser(user)
	r.startInitialized("prod", []string{"node1", "node2", "node3"}, quickTiering,
		"gregor.registry.listener=https://node1:8081", "gregor.registry.broker.listener.name=CLIENTS",
		"gregor.remote.storage.url=file:///mnt/shared/tiered")
	r.script("cp prod/ca.pem . && echo alice-password | gregor user create alice", "")
	admin := string(r.read(r.profile()))
	login := regexp.MustCompile(`username=.*;`)
	r.profiles = map[string]string{administrator: admin,
		limitedUser: login.ReplaceAllString(admin, `username="alice" password="alice-password";`)}
	r.curl = `curl --cacert ca.pem --oauth2-bearer "$(cat prod/admin/metrics-token)" `
	r.prepareLimitedUser()
}

// startByHand builds the cluster as by-hand-security.md says, with the pairs of words replaced. It is for the pages about
// clusters that gregor init has not made.
func (r *reference) startByHand(pairs ...string) {
	r.setUser(administrator)
	r.include(securityPage, "create-the-directories")
	r.include(securityPage, "enable-tls-encryption")
	r.include(securityPage, "enable-sasl-authentication", pairs...)
	home := r.home(workstation)
	admin := strings.ReplaceAll(string(r.read(filepath.Join(home, "admin.properties"))), "=ca.pem", "="+filepath.Join(home, "ca.pem"))
	admin += r.localize(workstation, "bootstrap.servers=node1:9092,node2:9092,node3:9092\n")
	r.profiles = map[string]string{administrator: admin, limitedUser: strings.ReplaceAll(admin, `"admin`, `"`+limitedUser)}
	r.prepareLimitedUser()
}

func (r *reference) setUser(user string) {
	if r.user != "" {
		r.Fatal("the page starts a second cluster: mark those steps with plain")
	}
	r.user = user
}

// prepareLimitedUser grants her rights, writes the record that finish reads, and logs in as the page's user.
func (r *reference) prepareLimitedUser() {
	r.logIn(administrator)
	// Alice may use each name that begins with a letter, and so no internal topic.
	var names strings.Builder
	for letter := 'a'; letter <= 'z'; letter++ {
		fmt.Fprintf(&names, " --topic %c", letter)
	}
	for _, kind := range []string{"--topic", "--group", "--transactional-id"} {
		r.script("gregor acl allow User:alice all --prefixed"+strings.ReplaceAll(names.String(), "--topic", kind), "")
	}
	if r.user == administrator {
		r.logIn(limitedUser)
		r.script(`echo '{"type": "record", "name": "Witness", "fields": [{"name": "amount", "type": "long"}]}' > witness.avsc
			gregor schema register witness-value witness.avsc`, "")
		r.script("gregor topic create witness"+tieredTopic, "")
		r.script(`echo '{"amount": 987654321}' | gregor produce witness --schema witness-value`, "")
	}
	r.logIn(r.user)
}

// finish checks that the recipes of an administrator have kept the limited user, her rights, her schema and her record.
func (r *reference) finish() {
	if r.user != administrator {
		return
	}
	r.logIn(limitedUser)
	r.script("gregor consume witness --decode", `{"amount":987654321}`)
	rig.Await(r.T, func() error {
		page, err := r.browse("/topics/witness/records")
		if err == nil && !strings.Contains(page, "987654321") {
			return fmt.Errorf("the console does not decode the record:\n%s", page)
		}
		return err
	})
}

// browse logs in at the console as the limited user, and returns a page.
func (r *reference) browse(page string) (string, error) {
	authority := x509.NewCertPool()
	authority.AppendCertsFromPEM(r.read(filepath.Join(r.home(workstation), "ca.pem")))
	cookies, err := cookiejar.New(nil)
	r.must(err)
	browser := http.Client{Jar: cookies, Timeout: patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authority}}}
	defer browser.CloseIdleConnections()
	login := r.localize(workstation, "https://node1:9080/login?next=") + url.QueryEscape(page)
	resp, err := browser.PostForm(login, url.Values{"name": {limitedUser}, "secret": {limitedUser + "-password"}})
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

// logIn makes a user's file the profile of all commands.
func (r *reference) logIn(user string) { r.write(r.profile(), []byte(r.profiles[user])) }

// writeNodeFiles writes the server.properties of further nodes: the keys of by-hand-security.md, and over them those of the page.
func (r *reference) writeNodeFiles(st step) {
	secured := readPage(r.T, securityPage).steps
	i := slices.IndexFunc(secured, func(st step) bool { return st.file == "server.properties" })
	var lines []string
	for line := range strings.SplitSeq(secured[i].text, "\n") {
		if !ownKey.MatchString(line) {
			lines = append(lines, line)
		}
	}
	for line := range strings.SplitSeq(strings.ReplaceAll(st.text, "PLAINTEXT://", "CLIENTS://"), "\n") {
		if strings.HasPrefix(line, "controller.quorum.") {
			line = threeNodes.Replace(line)
		}
		lines = append(lines, line)
	}
	st.text = strings.Join(lines, "\n")
	r.run(st)
	const prepare = `sudo install -d -o "$USER" /etc/gregor /var/log/gregor && cp ../node1/etc/gregor/*.pem /etc/gregor`
	r.run(step{place: st.place, kind: "run", hosts: st.hosts, text: prepare})
}

// ownKey matches the lines of by-hand-security.md that describe one node, or that the pages set too.
var ownKey = regexp.MustCompile(`^(process\.roles|node\.id|log\.dirs|(advertised\.)?listeners|controller\.[a-z.]+|` +
	`default\.replication\.factor|min\.insync\.replicas|gregor\.[a-z]+\.listener)=`)
