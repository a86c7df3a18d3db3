package image

import "github.com/gregorbroker/gregor/internal/sortedmap"

// QuotaHolder identifies the clients that share a quota. If User is "\x00", the clients of all users
// share the quota. If ClientID is "\x00", clients with different client ids share the quota. A default
// quota is not shared: each user, or each client id, has its own limit.
type QuotaHolder struct{ User, ClientID string }

const anyName = "\x00"

// Find returns the value of the quota that applies to a user and a client id, and identifies the
// clients that share it. If the quota is set for several matching entities, the first entity in this
// order applies (KIP-55):
//
//	user and client id; user and default client id; user; default user and client id;
//	default user and default client id; default user; client id; default client id
//
// If the client has no client id, entities with a client id do not apply. Find returns false if no
// entity applies.
func (c *ClientQuotas) Find(quota, user, clientID string) (QuotaHolder, float64, bool) {
	holder, q := c.find(quota, user, clientID)
	if q == nil {
		return holder, 0, false
	}
	return holder, q.Values[quota], true
}

// Applying returns the entity from which Find takes the value, or nil.
func (c *ClientQuotas) Applying(quota, user, clientID string) *Quota {
	_, q := c.find(quota, user, clientID)
	return q
}

func (c *ClientQuotas) find(quota, user, clientID string) (QuotaHolder, *Quota) {
	both, byUser, byClient := QuotaHolder{user, clientID}, QuotaHolder{user, anyName}, QuotaHolder{anyName, clientID}
	u, id := &QuotaEntityPart{"user", &user}, &QuotaEntityPart{"client-id", &clientID}
	anyUser, anyID := &QuotaEntityPart{Type: "user"}, &QuotaEntityPart{Type: "client-id"}
	for _, x := range [...]struct {
		client, user *QuotaEntityPart // in the order of a QuotaEntity: "client-id" sorts before "user"
		holder       QuotaHolder
	}{
		{id, u, both}, {anyID, u, both}, {nil, u, byUser},
		{id, anyUser, both}, {anyID, anyUser, both}, {nil, anyUser, byUser},
		{id, nil, byClient}, {anyID, nil, byClient},
	} {
		if x.client != nil && clientID == "" {
			continue
		}
		var entity QuotaEntity
		for _, part := range []*QuotaEntityPart{x.client, x.user} {
			if part != nil {
				entity = append(entity, *part)
			}
		}
		if q, exists := sortedmap.Read(c.byEntity).Get(entity.key()); exists {
			if _, isSet := q.Values[quota]; isSet {
				return x.holder, q
			}
		}
	}
	return QuotaHolder{}, nil
}
