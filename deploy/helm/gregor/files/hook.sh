#!/bin/bash
# hook.sh before|after runs around a change of the release. Both steps compare the cluster with the values, so they may
# be repeated. The deadline of the Job ends all waiting.
# shellcheck source=deploy/helm/gregor/files/common.sh
. /etc/gregor/common.sh

retry() { until "$@"; do sleep 2; done; }

# The first column of these lists is the node's id.
brokers() { gregor cluster brokers | awk 'NR > 1 { print $1, $4, $NF }'; } # state, replicas
voters() { gregor quorum | awk '$2 == "leader" || $2 == "follower" { print $1, $3, $4 }'; } # address, directory

# surplus brokers|voters prints the nodes that the values do not ask for.
surplus() { "$1" | awk 'NR == FNR { wanted[$1]; next } !($1 in wanted)' "/etc/gregor/${1/voters/possible-voters}" -; }

answers() { http_get "$@" >/dev/null; }

check_node() {
  configure "$@" >/tmp/server.properties
  gregor server /tmp/server.properties --check >/dev/null || fail 'refused: a node cannot start with these values'
}

# All nodes read one ConfigMap. With a bad value in it, each node that restarts would fail, not only the first.
check_values() {
  local id host all
  if [[ -d /etc/gregor-tls ]]; then
    mapfile -t all < <(hosts brokers && hosts voters)
    check_certificate "$BOOTSTRAP" "${all[@]}"
    write_keystore
  fi
  read -r id host </etc/gregor/voters
  if cmp -s /etc/gregor/{brokers,possible-voters}; then
    check_node "$id" "$host" broker,controller
  else
    check_node "$id" "$host" controller
    read -r id host </etc/gregor/brokers
    check_node "$id" "$host" broker
  fi
}

check_passwords() {
  local file password
  [[ -n $login ]] || return 0
  for file in /etc/gregor-users/*; do
    password=$(tr -d '\r' <"$file")
    [[ -n $password && $password != *$'\n'* ]] || fail "the password of \"${file##*/}\" in the Secret of auth.secret must be one line, and not empty"
  done
}

# A formatted node ignores CLUSTER_ID, so a wrong one would show only when a node gets an empty volume.
check_cluster_id() {
  local id
  id=$(gregor cluster brokers -o json | sed -n '1s/.*"cluster":"\([^"]*\)".*/\1/p') || true # one broker's answer is enough
  [[ -n $id ]] || return
  [[ $id == "$CLUSTER_ID" ]] || fail "the volumes belong to the cluster $id, not $CLUSTER_ID: set clusterId to $id"
}

# Argo CD runs the step "before" also at the installation. The first lookup shows that DNS knows the cluster's domain.
no_broker_exists() {
  nslookup -type=a "kubernetes.default.${BOOTSTRAP#*.*.}." >/dev/null && [[ $(nslookup -type=a "$BOOTSTRAP." || true) == *NXDOMAIN* ]]
}

# may_restart reads lines "ID HOST:PORT" of one StatefulSet. Kubernetes replaces its pods from the highest number down,
# and waits for each. So only the nodes below the highest running one must be in sync, and an upgrade or a rollback can
# repair the pod at which an earlier upgrade has stopped.
may_restart() {
  local id address running=
  while read -r id address; do
    if [[ -n $running ]]; then
      answers "${address%:*}" insyncz || { echo "node $id is not in sync"; return 1; }
    elif answers "${address%:*}" livez; then
      running=$id
    fi
  done < <(sort -rn)
  [[ -n $running ]] || { echo 'no node answers on the port 9404'; false; }
}

all_may_restart() {
  gregor cluster brokers | awk 'NR > 1 { print $1, $2 }' | may_restart && voters | cut -d' ' -f1,2 | may_restart
}

# Kubernetes 1.37 replaces all unready pods at once, and ready.sh makes a pod ready only 15 s after it is in sync.
all_are_ready() { all_may_restart && sleep 20 && all_may_restart; }

before() {
  local all leaving
  check_values
  check_passwords
  if no_broker_exists; then return; fi
  check_cluster_id # also fails at once if TLS or the login differs from the running cluster's
  until all_are_ready; do
    ((SECONDS < 300)) || fail 'refused: the cluster has not come into sync within 5 minutes'
    sleep 2
  done
  # A controller that runs would join again, so voters are removed after they have stopped. The rest must be a majority.
  all=$(voters | wc -l)
  leaving=$(surplus voters | wc -l)
  ((2 * leaving < all)) || fail "refused: $leaving of $all controllers would stop. Remove fewer than half in one upgrade"
  leaving=$(surplus brokers | cut -d' ' -f1 | xargs)
  [[ -n $leaving ]] || return 0
  gregor cluster drain "$leaving" || fail "refused: the brokers $leaving cannot be drained"
  gregor cluster drain "$leaving" --execute
}

remove_stopped_nodes() {
  local list id address directory
  list=$(surplus voters) || return
  while read -r id address directory && [[ -n $id ]]; do
    ! answers "${address%:*}" livez || return
    kafka-metadata-quorum.sh --command-config /tmp/gregor/cluster.properties --bootstrap-server "$BOOTSTRAP:9094" \
      remove-controller --controller-id "$id" --controller-directory-id "$directory" || return
  done <<<"$list"
  list=$(surplus brokers | awk '$3 > 0 { print $1 }' | xargs) || return
  [[ -z $list ]] || fail "the brokers $list were stopped with replicas: raise brokers.replicas, or upgrade again to drain them"
  list=$(surplus brokers | cut -d' ' -f1) || return
  for id in $list; do gregor cluster unregister "$id" || return; done
}

all_have_joined() {
  [[ $(voters | cut -d' ' -f1 | sort -n | head -n "$(ids voters | wc -l)") == "$(ids voters)" && $(brokers | awk '$2 == "active" { print $1 }') == "$(ids brokers)" ]] ||
    { echo 'waiting for all nodes to join'; false; }
}

# A broker that was drained and removed earlier returns with its cordon.
uncordon_empty_brokers() {
  local list id
  list=$(brokers | awk '$3 == 0 { print $1 }') || return
  for id in $list; do gregor logdir uncordon --broker "$id" || return; done
}

create_missing_users() {
  local known file
  known=$(gregor user list | awk 'NR > 1 { print $1 }') || return
  for file in /etc/gregor-users/*; do
    grep -qxF -- "${file##*/}" <<<"$known"$'\nnode' || gregor user create --password-file "$file" -- "${file##*/}" || return
  done
}

# apply COMMAND... gives up after a few tries, because the cluster may refuse a declared topic or ACL for good.
apply() {
  local pause
  for pause in 1 2 4 8; do
    ! "$@" || return 0
    sleep $pause
  done
  "$@" || fail "correct the values topics and acls, because this has failed: $*"
}

# The topics are listed only once, because a list for each topic takes quadratic time.
declare -A partitions_of=()
listed=
list_topics() {
  local list name partitions
  list=$(gregor topic list | tail -n +2) || return
  partitions_of=()
  while read -r name partitions _ && [[ -n $name ]]; do partitions_of[$name]=$partitions; done <<<"$list"
}

# topic NAME PARTITIONS REPLICAS KEY=VALUE... creates a topic, or adds its missing partitions and settings. -1 is the default.
topic() {
  local name=$1 partitions=$2 replicas=$3 present
  shift 3
  [[ -n $listed ]] || list_topics || return
  present=${partitions_of[$name]:-}
  listed= # a failure may mean that a client has changed the topic meanwhile
  if [[ -z $present ]]; then
    gregor topic create --partitions="$partitions" --replicas="$replicas" "${@/#/--config=}" -- "$name" || return
  else
    ((present >= partitions)) || gregor topic add-partitions --to "$partitions" -- "$name" || return
    (($# == 0)) || gregor config set -- topic "$name" "$@" || return
  fi
  listed=yes
}

after() {
  check_passwords
  retry check_cluster_id
  retry remove_stopped_nodes
  retry all_have_joined
  retry uncordon_empty_brokers
  [[ -z $login ]] || retry create_missing_users
  # shellcheck source=/dev/null
  . /etc/gregor/declared.sh
}

"$1"
