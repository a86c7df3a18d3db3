package cluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// request sends one request to a listener for nodes, with the rights of a node. No cut applies to it.
func (c *Cluster) request(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	s := &conn.Security{}
	if c.o.TLS {
		s.ClientTLS = func(host string) *tls.Config { return c.authority.nodeConfig(host) }
	}
	if c.o.nodesLogIn() {
		start := func(context.Context, string) (sasl.Client, error) {
			return sasl.NewPlainClient(nodeUser, c.nodePassword), nil
		}
		s.Login = (&conn.ClientLogin{Mechanism: "PLAIN", Start: start}).LogIn
	}
	nc, err := (&conn.Dialer{Security: s, Timeout: patience, Connect: c.Dial}).Dial(ctx, address)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	defer nc.Close()
	resp, err := conn.NewExchange(nc, "gregor-cluster").Do(ctx, req)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return resp, nil
}

// refusal returns the error of a response about the thing `what`.
func refusal(what string, code int16, message *string) error {
	err := kerr.TypedErrorForCode(code)
	switch {
	case err == nil:
		return nil
	case message == nil:
		return fmt.Errorf("cannot create %s: %w", what, err)
	}
	return fmt.Errorf("cannot create %s: %s: %s", what, err.Message, *message)
}

// recordsPerRequest keeps the requests of populate well below the controller's limit of 10,000 records.
const recordsPerRequest = 2000

// populate creates the users, ACLs and topics of the options, and waits until every node has them.
func (c *Cluster) populate(ctx context.Context) error {
	for _, create := range []func(context.Context, string) error{c.createUsers, c.createACLs, c.createTopics} {
		if err := create(ctx, c.all()[0].Internal); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) awaitImages(ctx context.Context, check func(*image.Image) error) error {
	return c.await(ctx, func(context.Context) error { return c.eachImage(check) })
}

func (c *Cluster) createUsers(ctx context.Context, broker string) error {
	if len(c.o.Users) == 0 {
		return nil
	}
	salt, err := sasl.NewSalt(rand.Reader)
	if err != nil {
		return err
	}
	for _, m := range []struct {
		name   string
		number int8
	}{{sasl.ScramSHA256, image.ScramSHA256}, {sasl.ScramSHA512, image.ScramSHA512}} { // one request may name a user only once
		for users := range slices.Chunk(c.o.Users, recordsPerRequest) {
			req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
			for _, u := range users {
				own := append(slices.Clone(salt), u.Name...)
				salted, err := sasl.Hashes[m.name].SaltPassword(u.Password, own, sasl.MinIterations)
				if err != nil {
					return fmt.Errorf("user %q: %w", u.Name, err)
				}
				req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
					Name: u.Name, Mechanism: m.number, Iterations: sasl.MinIterations, Salt: own, SaltedPassword: salted})
			}
			resp, err := c.request(ctx, broker, req)
			if err != nil {
				return fmt.Errorf("cannot create the users: %w", err)
			}
			for _, r := range resp.(*kmsg.AlterUserSCRAMCredentialsResponse).Results {
				if err := refusal(fmt.Sprintf("user %q", r.User), r.ErrorCode, r.ErrorMessage); err != nil {
					return err
				}
			}
		}
	}
	return c.awaitImages(ctx, func(img *image.Image) error { // the last request is applied as a whole
		if stored := img.Scram.Get(image.ScramSHA512, c.o.Users[len(c.o.Users)-1].Name); stored == nil || !bytes.HasPrefix(stored.Salt, salt) {
			return errors.New("its metadata is missing the users")
		}
		return nil
	})
}

func (a ACL) creation() (kmsg.CreateACLsRequestCreation, error) {
	e := kmsg.CreateACLsRequestCreation{ResourceName: a.Name, Principal: "User:" + a.User, Host: "*",
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, PermissionType: kmsg.ACLPermissionTypeAllow}
	if a.Prefixed {
		e.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	if a.Deny {
		e.PermissionType = kmsg.ACLPermissionTypeDeny
	}
	e.Operation, _ = kmsg.ParseACLOperation(a.Operation) // the result is "unknown" after an error
	if e.ResourceType, _ = kmsg.ParseACLResourceType(a.Resource); e.ResourceType == kmsg.ACLResourceTypeCluster && a.Name == "" {
		e.ResourceName = "kafka-cluster"
	}
	switch {
	case a.User == "":
		return e, fmt.Errorf(`ACL %+v has no User: give a name, or "*" for everybody`, a)
	case e.Operation <= kmsg.ACLOperationAny:
		return e, fmt.Errorf("ACL %+v has an unknown Operation: write one of Kafka's, such as Read, Write, Describe or All", a)
	case e.ResourceType <= kmsg.ACLResourceTypeAny:
		return e, fmt.Errorf("ACL %+v has an unknown Resource: write Topic, Group, Cluster, TransactionalId, DelegationToken or User", a)
	case e.ResourceName == "":
		return e, fmt.Errorf(`ACL %+v has no Name: give that of the resource, or "*" for all`, a)
	}
	return e, nil
}

func (c *Cluster) createACLs(ctx context.Context, broker string) error {
	for acls := range slices.Chunk(c.o.ACLs, recordsPerRequest) {
		if err := c.createACLBatch(ctx, broker, acls); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) createACLBatch(ctx context.Context, broker string, acls []ACL) error {
	req := kmsg.NewPtrCreateACLsRequest()
	req.Version = 3
	for _, a := range acls {
		e, _ := a.creation() // normalized has refused invalid ones
		req.Creations = append(req.Creations, e)
	}
	resp, err := c.request(ctx, broker, req)
	if err != nil {
		return fmt.Errorf("cannot create the ACLs: %w", err)
	}
	for i, r := range resp.(*kmsg.CreateACLsResponse).Results {
		if err := refusal(fmt.Sprintf("ACL %+v", acls[i]), r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
	}
	return c.awaitImages(ctx, func(img *image.Image) error {
		for _, e := range req.Creations {
			if !hasACL(img, e) {
				return errors.New("its metadata is missing the ACLs")
			}
		}
		return nil
	})
}

func hasACL(img *image.Image, e kmsg.CreateACLsRequestCreation) (found bool) {
	img.ACLs.EachWith(&e.ResourceName, &e.Principal, &e.Host, func(a *image.ACL) bool {
		found = *a == image.ACL{ID: a.ID, ResourceType: int8(e.ResourceType), ResourceName: e.ResourceName, PatternType: int8(e.ResourcePatternType),
			Principal: e.Principal, Host: e.Host, Operation: int8(e.Operation), Permission: int8(e.PermissionType)}
		return !found
	})
	return found
}

// createTopics creates the topics that do not exist. Those of a kept folder stay as they are.
func (c *Cluster) createTopics(ctx context.Context, broker string) error {
	for _, topics := range c.o.topicBatches() {
		if err := c.createTopicBatch(ctx, broker, topics); err != nil {
			return err
		}
	}
	return nil
}

// CreateTopic creates a new topic, and waits until every node that serves knows its leaders.
func (c *Cluster) CreateTopic(ctx context.Context, t Topic) error {
	if err := (Options{Nodes: c.o.Nodes, Topics: []Topic{t}}).checkTopics(); err != nil {
		return err
	}
	for _, r := range c.runs() {
		n := r.serving()
		if n == nil || !r.member.isBroker() || !c.hasQuorum(nil) {
			continue
		}
		if n.Image().Topics.ByName(t.Name) != nil {
			return fmt.Errorf("topic %q exists already: choose another name", t.Name)
		}
		return c.createTopicBatch(ctx, r.member.Internal, []Topic{t})
	}
	return fmt.Errorf("cannot create topic %q, because too many nodes are down: restart them", t.Name)
}

// topicBatches splits the topics into requests of at most recordsPerRequest records. A larger topic is sent alone.
func (o Options) topicBatches() (batches [][]Topic) {
	defaultPartitions := 1 // any node may be the active controller, so the largest value counts
	for _, p := range append(slices.Collect(maps.Values(o.NodeProperties)), o.Properties) {
		n, _ := strconv.Atoi(strings.TrimSpace(p[prop.NumPartitions.Name()])) // 0 if it is not set
		defaultPartitions = max(defaultPartitions, n)
	}
	room := 0
	for _, t := range o.Topics {
		records := 1 + cmp.Or(t.Partitions, defaultPartitions) + len(t.Configs)
		if records > room {
			batches, room = append(batches, nil), recordsPerRequest
		}
		room -= records
		batches[len(batches)-1] = append(batches[len(batches)-1], t)
	}
	return batches
}

func (c *Cluster) createTopicBatch(ctx context.Context, broker string, topics []Topic) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 7, int32(patience.Milliseconds())
	for _, t := range topics {
		rt := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: int32(cmp.Or(t.Partitions, -1)), ReplicationFactor: int16(cmp.Or(t.Replicas, -1))}
		for name, value := range t.Configs {
			rt.Configs = append(rt.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
		}
		req.Topics = append(req.Topics, rt)
	}
	resp, err := c.request(ctx, broker, req)
	if err != nil {
		return fmt.Errorf("cannot create the topics: %w", err)
	}
	for _, r := range resp.(*kmsg.CreateTopicsResponse).Topics {
		if err := refusal(fmt.Sprintf("topic %q", r.Topic), r.ErrorCode, r.ErrorMessage); err != nil && r.ErrorCode != kerr.TopicAlreadyExists.Code {
			return err
		}
	}
	return c.awaitImages(ctx, func(img *image.Image) error {
		for _, t := range topics {
			stored := img.Topics.ByName(t.Name)
			if stored == nil || slices.ContainsFunc(stored.Partitions, func(p *image.Partition) bool { return p.Leader == ids.NoNode }) {
				return fmt.Errorf("its metadata is missing the leaders of topic %q", t.Name)
			}
		}
		return nil
	})
}
