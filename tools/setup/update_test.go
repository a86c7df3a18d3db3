package setup

import (
	"strings"
	"testing"
)

func TestAPropertyIsReplacedWithAnyLineEnding(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		for text, want := range map[string]string{
			"a=\xe4|key=old\\|  er|b=2|": "a=\xe4|key=new|b=2|",
			"\ufeffkey=old|b=2":          "\ufeffkey=new|b=2",
			"# C:\\|key=old|key=old":     "# C:\\|key=new|key=new|",
			"a=1\\|key=2|":               "a=1\\|key=2|key=new|",
		} {
			text = strings.ReplaceAll(text, "|", end)
			if got := withProperty(text, "key", "new"); got != strings.ReplaceAll(want, "|", end) {
				t.Errorf("%q became %q, want %q", text, got, want)
			}
		}
	}
}

func TestAByteOrderMarkIsNoPartOfAPassword(t *testing.T) {
	s := newSite(t)
	s.run(Request{Combined: hosts("a")})
	for name, text := range map[string]string{"utf8": "\ufeffpw\r\n", "utf16": "\xff\xfep\x00w\x00"} {
		s.write(folderOf(name)+"/password", text)
		s.run(Request{Clients: hosts(name)})
		s.wantText(folderOf(name)+"/"+LibrdkafkaFile, "sasl.password=pw\n", true)
	}
}

func TestOnlyNewFilesOfApplicationsGetTimeouts(t *testing.T) {
	s := newSite(t)
	s.run(Request{Combined: hosts("a"), Clients: hosts("earlier")})
	s.edit("clients/earlier/"+JavaFile, javaTimeouts.text(), "")
	s.run(Request{Combined: hosts("b"), Clients: hosts("earlier new")})
	s.wantText("clients/new/"+JavaFile, "\nmetadata.recovery.strategy=none", true)
	s.wantText("clients/new/"+JavaFile, "\nrequest.timeout.ms=", true)
	s.wantText("clients/new/"+LibrdkafkaFile, "\nsocket.timeout.ms=", true)
	s.wantText("clients/earlier/"+JavaFile, "timeout", false)
	s.wantText("admin/"+JavaFile, "timeout", false)
}

func TestOnlyNewFilesChangeTheDefaultsOfLibrdkafka(t *testing.T) {
	for _, line := range []string{"check.crcs=true\n", "partitioner=murmur2_random\n"} {
		s := newSite(t)
		s.run(Request{Combined: hosts("a"), Clients: hosts("earlier")})
		s.edit("clients/earlier/"+LibrdkafkaFile, line, "")
		s.run(Request{Combined: hosts("b"), Clients: hosts("earlier new")})
		s.wantText("clients/new/"+LibrdkafkaFile, line, true)
		s.wantText("clients/earlier/"+LibrdkafkaFile, line, false)
	}
}
