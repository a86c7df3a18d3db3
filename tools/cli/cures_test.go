package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestWithFixes(t *testing.T) {
	for _, c := range []struct {
		command string
		err     error
		want    string
	}{
		{"share delete", fmt.Errorf("group g: %w", kerr.GroupAuthorizationFailed), "group g: GROUP_AUTHORIZATION_FAILED: the user needs DELETE, ALTER_CONFIGS on the group " +
			"(a DENY wins, and 'gregor acl who --group GROUP' shows it); " +
			"an administrator grants that with 'gregor acl allow User:NAME delete alter-configs --group GROUP'"},
		{"share skip", kerr.GroupAuthorizationFailed, "GROUP_AUTHORIZATION_FAILED: the user needs READ on the group " +
			"(a DENY wins, and 'gregor acl who --group GROUP' shows it); " +
			"an administrator grants that with 'gregor acl allow User:NAME read --group GROUP'"},
		{"user create", kerr.ClusterAuthorizationFailed, "CLUSTER_AUTHORIZATION_FAILED: the user needs ALTER on the cluster " +
			"(a DENY wins, and 'gregor acl who --cluster' shows it); " +
			"an administrator grants that with 'gregor acl allow User:NAME alter --cluster'"},
		{"quota list", kerr.TopicAuthorizationFailed, "TOPIC_AUTHORIZATION_FAILED: the user is missing a permission on the topic; 'gregor acl list --topic TOPIC' shows its ACLs"},
		{"quota list", fmt.Errorf("%w To name it, ask.", kerr.TopicAuthorizationFailed),
			"TOPIC_AUTHORIZATION_FAILED: the user is missing a permission on the topic; 'gregor acl list --topic TOPIC' shows its ACLs. To name it, ask."},
		{"consume", errors.Join(fmt.Errorf("t-0: %v", kerr.LeaderNotAvailable), fmt.Errorf("t-1: %w", context.Canceled)),
			"t-0: LEADER_NOT_AVAILABLE: the partition has no leader; 'gregor doctor' names the brokers to start\nt-1: a node did not answer in time; 'gregor doctor' names it"},
		{"logdir list", errors.New("broker 3: read tcp [::1]:5->[::1]:9092: i/o timeout"),
			"broker 3: the broker at [::1]:9092 does not answer; run 'gregor doctor', and read the broker's log"},
		{"topic describe", fmt.Errorf("topic t: %w", kerr.UnknownTopicOrPartition),
			"topic t: " + kerr.UnknownTopicOrPartition.Error() + " ('gregor topic list' shows the topics)"},
		{"group reset", fmt.Errorf("t-7: %w", kerr.UnknownTopicOrPartition),
			"t-7: " + kerr.UnknownTopicOrPartition.Error()},
		{"group describe", fmt.Errorf("b:1: group g: %w", kerr.GroupIDNotFound),
			"b:1: group g: " + kerr.GroupIDNotFound.Error() + " ('gregor group list' shows the groups)"},
		{"share describe", fmt.Errorf("share group q: %w", kerr.GroupIDNotFound),
			"share group q: " + kerr.GroupIDNotFound.Error() + " ('gregor share list' shows the share groups)"},
		{"cluster drain", errors.New("t: unknown broker 7"), "t: unknown broker 7"},
	} {
		if got := WithFixes(t.Context(), c.command, c.err); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	if got := PlainWords(ctx, "group g: "+ctx.Err().Error()); got != "group g: interrupted" {
		t.Error(got)
	}
}

func TestATimeoutIsExplainedBesideTheAddressesOfTheCluster(t *testing.T) {
	o := &Options{}
	o.Brokers = []string{"a:9092", "b:9092"}
	slow := &net.OpError{Op: "read", Net: "tcp", Source: &net.TCPAddr{Port: 5}, Addr: &net.TCPAddr{Port: 9092}, Err: os.ErrDeadlineExceeded}
	for err, want := range map[error]string{
		slow:                     "the broker at :9092 does not answer; run 'gregor doctor', and read the broker's log",
		context.DeadlineExceeded: "a node did not answer in time (cluster at a:9092,b:9092); 'gregor doctor' names it",
	} {
		if got := PlainWords(t.Context(), o.Error(err).Error()); got != want {
			t.Errorf("%v is explained as %q", err, got)
		}
	}
}
