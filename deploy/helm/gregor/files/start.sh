#!/bin/bash
# Starts a node: completes its configuration, and formats an empty volume. The arguments are flags of `gregor server`.
# shellcheck source=deploy/helm/gregor/files/common.sh
. /etc/gregor/common.sh
host=$POD.$DOMAIN
: "${ROLES:?}"

# metadata_end HOST prints the end offset of a node's metadata log, or nothing. /livez needs no TLS and no token.
metadata_end() { { http_get "$1" 'livez?verbose' || true; } | sed -n 's/^kafka_server_raftmetrics_log_end_offset //p'; }

# An empty volume does not show whether the cluster is new or the volume was lost, and a second quorum would split the
# cluster. So the cluster is new only if every other node answers that it has no metadata.
cluster_is_new() {
  local peer silent
  while :; do
    silent=
    for peer in $({ hosts voters && hosts brokers; } | sort -u | grep -vxF "$host"); do
      case $(metadata_end "$peer") in
        0) ;;
        '') silent+=" $peer" ;;
        *) return 1 ;;
      esac
    done
    [[ -n $silent ]] || return 0
    echo "The volume is empty. Waiting for these nodes, which may have the cluster's metadata:$silent"
    sleep 2
  done
}

others_serve() {
  local peer peers list=brokers
  [[ $ROLES != controller ]] || list=voters
  peers=$(hosts $list | grep -vxF "$host") || return
  for peer in $peers; do http_get "$peer" readyz >/dev/null || return; done
}

# A node leads partitions again seconds after its start. Clients whose DNS still has the pod's former address would then
# wait for it. So the node starts later, unless the cluster needs it. Kubernetes takes a moment to publish the address.
await_dns_caches() {
  local seconds
  seconds=$(</etc/gregor/dns-cache-seconds)
  ((seconds > 0)) && others_serve || return 0
  echo "Waiting $seconds s, until DNS caches have the address of this pod (dnsCacheSeconds)."
  while ((SECONDS < seconds + 3)) && others_serve; do sleep 1; done
}

# The node reads its key store again when the file changes, and its login when the revision rises.
follow_secrets() {
  local revision=0
  while sleep 10; do
    write_keystore || true
    login_has_changed || continue
    revision=$((revision + 1))
    grep -vE '^listener.name.(internal|controller).plain.sasl.jaas.config=' /tmp/server.properties >/tmp/server.new
    login_properties $revision >>/tmp/server.new
    mv /tmp/server.new /tmp/server.properties
  done
}

trap 'exit 1' TERM # process 1 ignores the signals that it does not handle
[[ -f /tmp/readiness ]] || await_dns_caches # a restarted container has the same address
cp /etc/gregor/ready.sh /tmp # a rollback changes the ConfigMap under the running pods
echo starting >/tmp/readiness
if [[ $ROLES == broker,controller ]] && ((INDEX >= 5)); then ROLES=broker; fi # five voters are enough
configure $((FIRST_ID + INDEX)) "$host" "$ROLES" >/tmp/server.properties
if [[ -d /etc/gregor-tls ]]; then
  check_certificate "$host"
  [[ $ROLES != *broker* ]] || check_certificate "$BOOTSTRAP"
  write_keystore
  follow_secrets &
fi
if [[ ! -f /var/lib/gregor/data/meta.properties ]]; then
  quorum=()
  [[ $ROLES != *controller* ]] || quorum=(--no-initial-controllers)
  if [[ $ROLES == *controller* && $INDEX == 0 ]] && cluster_is_new; then quorum=(--standalone); fi
  gregor format -c /tmp/server.properties -t "$CLUSTER_ID" "${quorum[@]}"
fi
umask 007
exec gregor server /tmp/server.properties "$@"
