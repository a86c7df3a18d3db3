package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// withoutChanges has the commands that only read, and those that run a server.
var withoutChanges = strings.Split("acl list,acl who,audit verify,audit verify-topic,backup list,backup status,backup verify,chaos,run,chart before,chart check-certificate,check,cluster brokers,cluster features,cluster wait,config show,console,"+
	"doctor,dump,export,group describe,group list,logdir list,mirror status,quota list,random-uuid,schema check,schema get,schema list,schema verify,server,share describe,share jobs,share list,"+
	"top,topic describe,topic list,txn describe,txn list,user list,version", ",")

// conduct is what a command does without --dry-run and --execute. Scripts rely on it.
type conduct int

const (
	acts    conduct = iota
	asks            // at a terminal; elsewhere it acts
	insists         // it asks at a terminal; elsewhere it fails, because it loses data for good
	previews
)

type change struct {
	conduct
	line string
}

// changes has a use of each command that changes something. TestDryRunsChangeNothing runs them in this order.
var changes = []change{
	{acts, "format -c $DIR/new.properties -t 5L6g3nShT-eMCtK--X86sw --standalone"},
	{acts, "init $DIR/prod --nodes a,b,c"},
	{previews, "quorum recover -c $DIR/old.properties"},
	{acts, "topic create new --partitions 010 --config retention.ms=7d"},
	{acts, "topic add-partitions new --to 11"},
	{acts, "produce new"},
	{acts, "consume new --group readers"},
	{previews, "group reset readers --to earliest"},
	{insists, "group remove-topic readers new"},
	{previews, "group reset readers new --to earliest"},
	{insists, "group delete readers"},
	{acts, "config set topic new segment.bytes=1.5GiB"},
	{insists, "config set topic new retention.ms=2d"},
	{acts, "config set topic new retention.ms=3d"},
	{insists, "config set topic new retention.bytes=1GB cleanup.policy=delete"},
	{acts, "config unset topic new retention.bytes cleanup.policy"},
	{acts, "config unset topic new retention.ms"},
	{acts, "config set topic new retention.ms=-1"},
	{insists, "config unset topic new retention.ms"},
	{insists, "txn abort open"},
	{previews, "backup new --to $DIR/backup"},
	{previews, "restore new --as copy --from $DIR/backup"},
	{previews, "backup --to $DIR/backup"},
	{previews, "backup prune --from $DIR/backup --keep 0s"},
	{acts, "mirror run copied --source other --no-access"},
	{previews, "mirror promote copied --source other"},
	{previews, "mirror demote copied --source other"},
	{previews, "mirror promote --failover"},
	{previews, "topic empty new"},
	{asks, "topic delete new"},
	{previews, "topic undelete new"},
	{insists, "topic delete new --purge"},
	{acts, "topic copy jobs jobs-copy"},
	{previews, "topic rename jobs-copy jobs-renamed"},
	{acts, "acl allow User:ann read --topic other"},
	{acts, "acl deny User:ann write --topic other"},
	{acts, "acl remove User:ann --topic other"},
	{acts, "user create ann"},
	{acts, "user set-password ann"},
	{asks, "user delete ann"},
	{acts, "quota set --user ann producer_byte_rate=1MB"},
	{acts, "quota unset --user ann"},
	{previews, "apply $DIR/cluster.yaml"},
	{acts, "schema register s $DIR/s.avsc"},
	{asks, "schema compatibility s --set FULL"},
	{asks, "schema delete s"},
	{insists, "schema delete s --permanent"},
	{acts, "share create idle jobs --from latest --max-age 7d"},
	{insists, "share reset idle --to earliest"},
	{insists, "share remove-topic idle jobs"},
	{insists, "share delete idle"},
	{acts, "share retry workers jobs 0 0"},
	{asks, "share skip workers jobs 0 1"},
	{acts, "share redrive workers --cause skipped"},
	{acts, "share pause workers"},
	{acts, "share resume workers"},
	{acts, "bench --records 1 --partitions 1 --size 1KiB"},
	{acts, "logdir move jobs --broker 1 --to $DISK"},
	{acts, "logdir cordon --broker 2"},
	{acts, "logdir uncordon --broker 2"},
	{previews, "cluster elect-leaders"},
	{asks, "topic delete reordered"},
	{previews, "cluster balance"},
	{previews, "cluster drain 2"},
	{acts, "chart after --cluster-id $CLUSTER --brokers 1,2 --voters 3,4,5"},
	{acts, "logdir cordon --broker 2"},
	{acts, "logdir uncordon --broker 2"},
	{previews, "topic set-replicas jobs 2"},
	{acts, "quorum remove 5"},
	{acts, "quorum add 5"},
	{acts, "cluster moves --cancel"},
	{acts, "cluster set-feature share.version=1"},
	{acts, "cluster unregister-controller 9"},
	{insists, "cluster unregister 2 --force"},
	{insists, "topic delete __consumer_offsets"},
}

func TestEveryChangeHasBothFlags(t *testing.T) {
	t.Parallel()
	for _, cmd := range withSubcommands(newRootCommand()) {
		name := strings.TrimPrefix(cmd.CommandPath(), "gregor ")
		if isGroup := cmd.HasSubCommands() && cmd.PreRunE == nil; isGroup || !cmd.Runnable() || slices.Contains(withoutChanges, name) {
			continue
		}
		i := slices.IndexFunc(changes, func(c change) bool { return strings.HasPrefix(c.line+" ", name+" ") })
		if i < 0 || cmd.PreRunE == nil {
			t.Errorf("gregor %s: pass it to command.Acts or command.Previews and add it to changes, or add it to withoutChanges", name)
			continue
		}
		if command.DryRun(cmd) != (changes[i].conduct == previews) {
			t.Errorf("gregor %s has another meaning without flags", name)
		}
		if err := cmd.ParseFlags([]string{"--execute=false", "--dry-run=false"}); err != nil || !command.DryRun(cmd) {
			t.Errorf("gregor %s --execute=false is no dry run: %v", name, err)
		}
		if err := cmd.ParseFlags([]string{"--execute", "--dry-run"}); err != nil || cmd.PreRunE(cmd, nil) == nil {
			t.Errorf("gregor %s does not refuse both flags together: %v", name, err)
		}
	}
}

func TestEveryFlagReadsNumbersAsShown(t *testing.T) {
	t.Parallel()
	for _, cmd := range withSubcommands(newRootCommand()) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			typed, want := "010", "10"
			switch kind := f.Value.Type(); {
			case kind == "bool" || strings.HasPrefix(kind, "string"):
				return
			case kind == "duration":
				typed, want = "7 d 3 h", "171h0m0s"
			case kind == "rate":
				typed, want = "1.5 GB/s", "1.5GB"
			case strings.HasSuffix(kind, "Slice"):
				typed, want = "010,08,0", "[10,8,0]"
			}
			if err := f.Value.Set(typed); err != nil || f.Value.String() != want || f.Value.Set("0x10") == nil {
				t.Errorf("%s --%s: %q or 0x10 gives %v, %v; want %s and an error", cmd.CommandPath(), f.Name, typed, f.Value, err, want)
			}
		})
	}
}

func TestSettingsTakeUnits(t *testing.T) {
	t.Parallel()
	for pair, want := range map[string]string{"retention.ms=7 d": "604800000", "retention.ms=-1": "-1", "log.retention.hours=2d": "48", "retention.bytes=1.5 GiB": "1610612736",
		"gregor.balance.auto.rate=50 MB/s": "50000000", "segment.ms=6m": "360000", "ssl.key.password=7d": "7d", "unknown.ms=7d": "7d",
		"retention.bytes=no limit": "-1", "delete.retention.ms=no limit": "9223372036854775807", "ssl.key.password=no limit": "no limit",
		"gregor.topic.rules.settings=retention.ms=1.5h..7d|no limit, segment.bytes=..5MB,min.cleanable.dirty.ratio=.1..0.5": "retention.ms=5400000..604800000|-1, segment.bytes=..5000000,min.cleanable.dirty.ratio=.1..0.5",
		"gregor.topic.rules.settings=retention.ms=..6m":                                                                     "",
		"retention.ms=6m": "", "retention.ms=1y": "", "retention.ms=1us": "", "retention.bytes=7d": "", "retention.bytes=1,5GB": ""} {
		if _, got, err := config.ParsePair(pair); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v; want %q", pair, got, err, want)
		}
	}
}
