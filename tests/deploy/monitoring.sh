#!/usr/bin/env bash
# A real Prometheus scrapes three busy nodes. Each query of each board must return data, and each selector of
# each alert must match a series. No alert is active until a node is killed.
# shellcheck source=tests/deploy/lib.sh
. "$(dirname "$0")/lib.sh"
. tests/deploy/host_tools.sh
if ! isolated; then
  install_packages curl jq openssl
  install_prometheus
  [[ -n ${BINARY:-} ]] || make -s build
  install -D "${BINARY:-bin/gregor}" "$cache/monitoring/gregor"
  isolate 600 "$@"
fi
PATH=$cache/monitoring:$PATH
nodes=()

# The nodes have a certificate, logins, an authorizer and a store, because some metrics exist only with them.
start_cluster() {
  local id cluster
  cluster=$(gregor random-uuid)
  mkdir "$work/store"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=localhost \
    -addext subjectAltName=DNS:localhost -keyout "$work/key.pem" -out "$work/ca.pem" 2>/dev/null
  cat "$work/key.pem" "$work/ca.pem" >"$work/node.pem"
  for id in 1 2 3; do
    cat >"$work/$id.properties" <<CONF
process.roles=broker,controller
node.id=$id
broker.rack=zone-$id
log.dirs=$work/data$id
listeners=PLAINTEXT://localhost:9${id}92,CONTROLLER://localhost:9${id}93,SASL_SSL://localhost:9${id}94
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL
controller.quorum.voters=1@localhost:9193,2@localhost:9293,3@localhost:9393
gregor.http.listener=localhost:9${id}04
gregor.http.allow.anonymous=true
default.replication.factor=3
min.insync.replicas=2
offsets.topic.num.partitions=3
share.coordinator.state.topic.num.partitions=3
ssl.keystore.type=PEM
ssl.keystore.location=$work/node.pem
sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
gregor.remote.storage.url=file://$work/store
rlmm.config.remote.log.metadata.topic.num.partitions=3
CONF
    gregor format -c "$work/$id.properties" -t "$cluster" >/dev/null
    gregor server "$work/$id.properties" >"$work/$id.log" 2>&1 &
    nodes+=($!)
  done
  for id in 1 2 3; do await 120 curl -fsS "http://localhost:9${id}04/readyz"; done
}

client() { gregor "$@" -b localhost:9192; }

start_load() {
  client topic create orders --partitions 6 --config max.message.bytes=10000
  client topic create archive --config remote.storage.enable=true
  await 60 client share create senders orders --from earliest --dead-letter-topic dlq.orders
  while sleep 0.5; do
    seq -f %060g 100 | client produce orders || true
    head -c 20000 /dev/zero | tr '\0' x | client produce orders --compression none || true # too large, for the panels of errors
    client consume orders --share senders -n 20 || true
  done >/dev/null 2>&1 &
  # The locks and ages of a queue have series only while it has members. This one is slower than the producer.
  client consume orders --share senders --follow 2>/dev/null | while read -r _; do sleep 0.1; done &
  client consume orders --group billing --follow >/dev/null 2>&1 &
  cat >"$work/stranger.properties" <<CONF
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=$work/ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="nobody" password="wrong";
CONF
  if gregor topic list -b localhost:9194 --command-config "$work/stranger.properties" 2>/dev/null; then fail 'a wrong password was accepted'; fi
}

start_prometheus() {
  cat >"$work/prometheus.yml" <<CONF
global: {scrape_interval: 2s, evaluation_interval: 2s}
rule_files: [$PWD/deploy/prometheus/alerts.yml]
scrape_configs:
  - job_name: shop
    static_configs: [{targets: ["localhost:9104", "localhost:9204", "localhost:9304"]}]
CONF
  prometheus --config.file "$work/prometheus.yml" --storage.tsdb.path "$work/tsdb" --web.listen-address localhost:9090 2>"$work/prometheus.log" &
  await 120 has_data 'count(up == 1) == 3'
}

api() { curl -sS --fail-with-body "http://localhost:9090/api/v1/$1" "${@:2}"; }
has_data() { api query --data-urlencode "query=$1" | jq -e 'if any(.data.result[]?; .value[1] != "NaN") then true else ., false end'; }

# queries_of BOARD TOPIC GROUP INSTANCE prints the queries as Grafana sends them, also those of the variables.
# Windows of hours shrink to seconds, because this Prometheus has no longer history. The forecast of a full disk loses its
# horizon, because the load is small beside the machine's disk.
queries_of() {
  jq -r --arg topic "$2" --arg group "$3" --arg instance "$4" '
    ([.templating.list[] | select(.name == "prefix").query][0] // "") as $prefix |
    .panels[].targets[].expr,
    (.templating.list[] | select(.type == "query").query | capture("^label_values\\((?<series>.*), (?<name>\\w+)\\)$") // error("unknown kind of variable")
      | "label_replace(\(.series), \"found\", \"yes\", \"\(.name)\", \".+\") and on (found) label_replace(vector(1), \"found\", \"yes\", \"\", \"\")")
    | gsub("\\$job"; "shop") | gsub("\\$topic"; $topic) | gsub("\\$group"; $group) | gsub("\\$instance"; $instance)
    | gsub("\\$\\{prefix:raw\\}"; $prefix) | gsub("\\$__(rate_interval|range)"; "1m")
    | gsub("\\[(?<n>[0-9]+)h:[0-9]+m\\]"; "[\(.n)0s:2s]") | gsub("(?<start>\\[|offset )(?<n>[0-9]+)h"; "\(.start)\(.n)0s")
    | gsub(" < 30 \\* 86400"; "")' "$1"
}

# A rule for a bad state matches nothing in a healthy cluster, so only the label of the state must exist.
# The metrics of backups and mirrors do not come from nodes; packages.sh checks the former.
# Held records are older than a week; tests/integration/default_retention_test.go checks their metric.
selectors_of_alerts() {
  api rules | jq -r '.data.groups[].rules[].query' | grep -oE '\b(up\b|(kafka|gregor|process)_\w+)(\{[^}]*\})?' |
    grep -vE '^gregor_backup_|gregor[-_]mirror|^gregor_sharegroup_held_bytes' | sed -E 's/current_state=~?"[^"]*"/current_state="leader"/' | sort -u
}

# all_have_data checks the queries in a file.
all_have_data() {
  local query
  [[ -s $1 ]] || fail "$1 has no queries"
  while read -r query; do await 90 has_data "$query"; done <"$1"
  echo "$(wc -l <"$1") queries return data"
}

no_alert() { api rules | jq -e '[.data.groups[].rules[] | select(.health != "ok" or .state != "inactive")] | ., length == 0'; }

trap '(($? == 0)) || tail -n 5 "$work"/*.log' EXIT
step 'start three nodes, clients and Prometheus'
start_cluster
start_load
start_prometheus

for board in deploy/grafana/*.json; do
  step "$board, with all values of its variables and with one"
  { queries_of "$board" .+ .+ .+; queries_of "$board" orders '(billing|senders)' localhost:9104; } | sort -u >"$work/queries"
  all_have_data "$work/queries"
done

step 'the metrics of the alerts exist, and a healthy cluster has no alert'
client consume orders --share senders --follow >/dev/null 2>&1 & # the slow member may have left by now
selectors_of_alerts >"$work/queries"
all_have_data "$work/queries"
await 60 no_alert

step 'the loss of a node makes alerts pending'
kill -9 "${nodes[2]}"
for alert in GregorNodeDown GregorBrokerFenced GregorUnderReplicated GregorControllerMissing; do
  await 90 has_data "ALERTS{alertname=\"$alert\"}"
done
