package balance

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func brokers(racks ...string) (list []Broker) {
	for i, rack := range racks {
		list = append(list, Broker{ID: int32(i + 1), Rack: rack})
	}
	return list
}

// topic returns partitions whose replicas are those of the list, in turn each as the first.
func topic(name string, partitions int, size int64, replicas ...int32) (list []Partition) {
	for i := range partitions {
		turned := slices.Concat(replicas[i%len(replicas):], replicas[:i%len(replicas)])
		list = append(list, Partition{Topic: name, Index: int32(i), Replicas: turned, InSync: turned, Leader: turned[0], Size: size})
	}
	return list
}

// counts returns how many replicas of a topic the brokers 1 to 4 have, and of how many they are the preferred leader.
func counts(c Cluster, name string) (replicas, leaders [4]int) {
	for _, p := range c.Partitions {
		if p.Topic == name {
			leaders[p.Replicas[0]-1]++
			for _, id := range p.Replicas {
				replicas[id-1]++
			}
		}
	}
	return replicas, leaders
}

func TestNewBrokerGetsItsShareOfEveryTopic(t *testing.T) {
	c := Cluster{brokers("", "", "", ""), slices.Concat(topic("large", 12, gib, 1, 2, 3), topic("medium", 12, gib/2, 1, 2, 3), topic("empty", 12, 0, 1, 2, 3))}
	if plan := Make(c, Goals{}); len(plan.Moves) > 0 {
		t.Errorf("moves that nobody asked for: %+v", plan.Moves)
	}
	c = after(c, Make(c, Goals{Even: true}))
	var led [4]int
	for _, name := range []string{"large", "medium", "empty"} {
		replicas, leaders := counts(c, name)
		if replicas != [4]int{9, 9, 9, 9} {
			t.Errorf("%s: %v", name, replicas)
		}
		for i, n := range leaders {
			led[i] += n
		}
	}
	if led != [4]int{9, 9, 9, 9} {
		t.Errorf("leaders: %v", led)
	}
}

func TestSmallDifferencesAreLeft(t *testing.T) {
	for partitions, moves := range map[int]bool{109: false, 112: true} {
		c := Cluster{brokers("", ""), slices.Concat(topic("a", partitions, gib, 1), topic("b", 100, gib, 2))}
		if plan := Make(c, Goals{Even: true}); len(plan.Moves) > 0 != moves {
			t.Errorf("%d against 100: %+v", partitions, plan.Moves)
		}
	}
}

func TestLeadersAreEvenedWithoutACopy(t *testing.T) {
	c := Cluster{Brokers: brokers("", "")}
	for _, name := range strings.Fields("a b c d") {
		c.Partitions = append(c.Partitions, topic(name, 1, gib, 1, 2)...)
	}
	plan := Make(c, Goals{Even: true})
	if len(plan.Moves) != 2 || plan.Moves[0].Bytes+plan.Moves[1].Bytes != 0 || !slices.Equal(plan.Moves[0].To, []int32{2, 1}) {
		t.Errorf("%+v", plan)
	}
}

func TestRacksAreRepairedBeforeTheRest(t *testing.T) {
	c := Cluster{brokers("a", "a", "b", "b"), slices.Concat(topic("crowded", 1, gib, 1, 2), topic("any", 8, gib, 1))}
	plan := Make(c, Goals{Even: true})
	if m := plan.Moves[0]; m.Topic != "crowded" || racksOf(Cluster{Brokers: append([]Broker{{}}, c.Brokers...)}, m.To) != 2 || m.Reason != `2 replicas are in rack "a"` {
		t.Errorf("%+v", plan)
	}
}

func TestFullDiskIsRelieved(t *testing.T) {
	c := Cluster{brokers("", ""), slices.Concat(topic("a", 90, gib, 1), topic("b", 90, gib, 2))}
	c.Brokers[0].Capacity, c.Brokers[0].Free, c.Brokers[1].Capacity, c.Brokers[1].Free = 100*gib, 10*gib, 1000*gib, 910*gib
	plan := Make(c, Goals{Even: true})
	if free := after(c, plan).Brokers[0].Free / gib; free != 25 || plan.Moves[0].Reason != "the disks of broker 1 are 90 % full" {
		t.Errorf("%d GiB are free after %+v", free, plan)
	}
	c.Brokers[1].Capacity, c.Brokers[1].Free = 120*gib, 30*gib
	if plan := Make(c, Goals{Even: true}); len(plan.Moves) > 0 || len(plan.Warnings) != 1 {
		t.Errorf("without room: %+v", plan)
	}
}

func TestBrokerWithoutRoomIsNamed(t *testing.T) {
	c := Cluster{brokers("", ""), topic("t", 4, gib, 1)}
	for i := range c.Brokers {
		c.Brokers[i].Capacity, c.Brokers[i].Free = 100*gib, 22*gib
	}
	if plan := Make(c, Goals{Even: true}); len(plan.Moves) != 2 || len(plan.Warnings) > 0 {
		t.Errorf("on one volume: %+v", plan)
	}
	c.Brokers[0].Free = 50 * gib
	if plan := Make(c, Goals{Even: true}); len(plan.Moves) > 0 || len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], "broker 2") {
		t.Errorf("on two: %+v", plan)
	}
}

func TestDrainSaysWhatIsInTheWay(t *testing.T) {
	for want, change := range map[string]func(*Cluster){
		"no other broker can take a replica": func(c *Cluster) { c.Brokers = c.Brokers[:2] },
		`a broker in rack "a"`:               func(c *Cluster) { c.Brokers[2].State = Away },
		"has room": func(c *Cluster) {
			c.Brokers[2].Capacity, c.Brokers[2].Free = 10*gib,
				gib
		},
		"no leader": func(c *Cluster) { c.Partitions[0].Leader = -1 },
		"being moved": func(c *Cluster) {
			c.Partitions[0].Moving, c.Brokers[0].State = true,
				Dead
		},
	} {
		c := Cluster{brokers("a", "b", "a", "b"), topic("t", 1, gib, 1, 2)}
		c.Brokers[0].State = Draining
		change(&c)
		if plan := Make(c, Goals{}); len(plan.Moves) > 0 || len(plan.Obstacles) != 1 || !strings.Contains(plan.Obstacles[0].Reason, want) {
			t.Errorf("%s: %+v", want, plan)
		}
	}
}

func TestLastBrokerOfARackCanBeDrained(t *testing.T) {
	c := Cluster{brokers("a", "b", "b"), topic("t", 1, gib, 1, 2)}
	c.Brokers[0].State = Draining
	if plan := Make(c, Goals{}); len(plan.Moves) != 1 || len(plan.Warnings) != 1 {
		t.Errorf("%+v", plan)
	}
}

func TestFewerReplicasKeepTheRecordsAndTheLeader(t *testing.T) {
	c := Cluster{brokers("a", "a", "b", "c"), topic("t", 1, gib, 1, 2, 3, 4)}
	c.Partitions[0].Want, c.Partitions[0].InSync = 2, []int32{1, 2, 3}
	if plan := Make(c, Goals{}); len(plan.Moves) != 1 || !slices.Equal(plan.Moves[0].To, []int32{1, 3}) {
		t.Errorf("%+v", plan)
	}
}

func TestNextLimitsTheCopiesOfEachBroker(t *testing.T) {
	move := func(from, to int32, bytes int64) Move {
		return Move{From: []int32{from}, To: []int32{to}, Bytes: bytes}
	}
	reorder := Move{From: []int32{1, 4}, To: []int32{4, 1}}
	start, rest := Next([]Move{move(2, 4, gib), move(3, 4, gib), move(1, 5, gib), move(1, 6, gib), reorder}, []Move{move(1, 4, gib)}, 2)
	if !reflect.DeepEqual(start, []Move{move(2, 4, gib), move(1, 5, gib), reorder}) || !reflect.DeepEqual(rest, []Move{move(3, 4, gib), move(1, 6, gib)}) {
		t.Errorf("%+v start, %+v wait", start, rest)
	}
	if start, _ := Next(slices.Repeat([]Move{move(1, 2, 0)}, 100), nil, 2); len(start) != 2*smallMoves {
		t.Errorf("%d small moves start", len(start))
	}
}

func TestThrottlesNameSendersAndReceivers(t *testing.T) {
	got := ThrottlesOf([]Move{{Topic: "t", Partition: 3, From: []int32{2, 1}, To: []int32{2, 4}}, {Topic: "u", From: []int32{5, 6}, To: []int32{6, 5}}})
	want := Throttles{Brokers: []int32{1, 2, 4}, Leaders: map[string]string{"t": "3:2,3:1"}, Followers: map[string]string{"t": "3:4"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
}

func TestOwnersKeepEachOthersThrottles(t *testing.T) {
	list := Commands.Replace(Controller.Replace(Commands.Replace("0:1, 0:2", "9:9"), "1:1,1:2"), "2:1")
	if a, b := Controller.Entries(list), Commands.Entries(list); !slices.Equal(a, []string{"1:1", "1:2"}) || !slices.Equal(b, []string{"2:1"}) {
		t.Errorf("%s has %v and %v", list, a, b)
	}
	if rest := Commands.Replace(Controller.Replace(list, ""), ""); rest != "0:1,0:2" {
		t.Errorf("the operator's entries have become %q", rest)
	}
	if all := Controller.Replace("*", "1:1"); all != "*" {
		t.Errorf("* has become %q", all)
	}
	if rate := Controller.Rate(50 << 20); !Controller.OwnsRate(rate) || Commands.OwnsRate(rate) || Controller.OwnsRate("52428800") {
		t.Error(rate)
	}
}

func TestVolumesCountOnce(t *testing.T) {
	first := Dir{Disk: Disk{100 * gib, 40 * gib}}
	for name, c := range map[string]struct {
		second Dir
		want   Disk
	}{
		"one volume":             {Dir{Disk: Disk{100 * gib, 40*gib - 4096}}, first.Disk},
		"equal disks, other use": {Dir{Disk: Disk{100 * gib, 90 * gib}}, Disk{200 * gib, 130 * gib}},
		"a cordoned disk":        {Dir{Disk: Disk{500 * gib, 500 * gib}, Cordoned: true}, first.Disk},
		"an unknown size":        {Dir{Disk: Disk{-1, -1}}, Disk{}},
	} {
		if got := (LogDirs{Dirs: []Dir{first, c.second}}).Space(); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestSizeIsThatOfTheLeader(t *testing.T) {
	k, answers := Key{"t", 0}, map[int32]LogDirs{}
	for id, size := range map[int32]int64{1: 10, 2: 20, 3: 30} {
		dir := func(name string, size int64, future bool) kmsg.DescribeLogDirsResponseDir {
			return kmsg.DescribeLogDirsResponseDir{Dir: name, Topics: []kmsg.DescribeLogDirsResponseDirTopic{
				{Topic: "t", Partitions: []kmsg.DescribeLogDirsResponseDirTopicPartition{{Size: size, IsFuture: future}}}}}
		}
		var err error
		answers[id], err = ReadLogDirs(&kmsg.DescribeLogDirsResponse{Dirs: []kmsg.DescribeLogDirsResponseDir{
			dir("a", size, false), dir("b", 99, true), {Dir: "failed", ErrorCode: kerr.KafkaStorageError.Code}}})
		if err != nil {
			t.Fatal(err)
		}
	}
	for leader, want := range map[int32]int64{1: 10, 4: 20} {
		if got, known := SizeOf(k, leader, []int32{4, 2, 1}, answers); got != want || !known {
			t.Errorf("leader %d: %d bytes, want %d", leader, got, want)
		}
	}
	if _, known := SizeOf(k, 4, []int32{4}, answers); known {
		t.Error("a replica that is not in sync gives the size")
	}
}

func TestSharedVolumeGetsOneWarning(t *testing.T) {
	c := Cluster{brokers("", "", ""), topic("t", 4, gib, 1, 2)}
	c.Partitions[0].Moving, c.Partitions[0].InSync = true, []int32{1} // its copy must not make the volumes look different
	for i := range c.Brokers {
		c.Brokers[i].Capacity, c.Brokers[i].Free = 100*gib, 15*gib
	}
	if plan := Make(c, Goals{Even: true}); len(plan.Moves) == 0 || len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], "share a volume that is 85 % full") {
		t.Errorf("%+v", plan)
	}
}

func TestThrottlesKeepTheOrderOfReplicas(t *testing.T) {
	list := Commands.Replace("7:9", ThrottlesOf([]Move{{Topic: "t", Partition: 7, From: []int32{3, 1, 2}, To: []int32{4, 2, 1}}}).Leaders["t"])
	m, other := Move{From: []int32{2, 1, 3}}, Move{From: []int32{2, 1, 5}}
	if leaders := Commands.Brokers(list)[7]; !m.RestoreOrder(leaders) || !slices.Equal(m.From, []int32{3, 1, 2}) || other.RestoreOrder(leaders) {
		t.Errorf("%s gives %v and %v", list, m.From, other.From)
	}
}
