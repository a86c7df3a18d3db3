# shellcheck shell=bash
# The cases of kubernetes.sh. Each has a namespace with a release named kafka.
: "${work:?}" "${node_address:?}" "${image:?}"
# shellcheck source=tests/deploy/kubernetes/rendered.sh
. tests/deploy/kubernetes/rendered.sh
namespace=default
client=() # the flags with which a client outside the pods reaches the release

k() { kubectl -n "$namespace" "$@"; }
outside() { "$BINARY" "$@" "${client[@]}"; }
inside() { k exec kafka-broker-0 -- gregor "$@"; }
upgrade() { helm upgrade kafka $chart -n "$namespace" --reuse-values --wait --timeout 10m "$@" >/dev/null; }
pod_ids() { k get pods -l app.kubernetes.io/name=gregor -o jsonpath='{range .items[*]}{.metadata.uid}{"\n"}{end}' | sort; }
voters() { inside quorum | awk '$2 == "leader" || $2 == "follower" { print $1, $4 }' | sort -n; }
count() { "$@" | wc -l; }
brokers() { inside cluster brokers | tail -n +2; }

show_state() {
  local pod
  k get pods -o wide
  k get events | tail -n 20
  for pod in $(k get pods -o name); do
    echo "---- $pod"
    k logs --tail 30 "$pod" || true
  done
  tail -n 20 "$work/load.log"
}

create_namespace() {
  namespace=$1
  kubectl create namespace "$1" >/dev/null
  kubectl label namespace "$1" pod-security.kubernetes.io/enforce=restricted >/dev/null
  await 120 k get serviceaccount default
}

# install VOTERS CHART FLAG...
install() {
  step "$namespace: install"
  helm install kafka "${@:2}" -n "$namespace" -f tests/deploy/kubernetes/values.yaml --wait --timeout 10m >/dev/null
  await 60 is "$1" count voters
  await 60 outside topic create orders --partitions 12
  : >"$work/acknowledged"
  rm -f "$work/stop"
  write_until_stopped >"$work/load.log" 2>&1 &
  load=$!
  settle
}

write_until_stopped() {
  local batch=0
  until [[ -e $work/stop ]]; do
    batch=$((batch + 1))
    seq -f "$batch-%g" 300 >"$work/batch"
    if sed 's/.*/&=&/' "$work/batch" | outside produce orders -k =; then cat "$work/batch" >>"$work/acknowledged"; fi
    sleep 0.3
  done
}

has_grown() { (($(wc -l <"$work/acknowledged") > $1)); }

# settle waits until all pods are in sync, and the client writes again.
settle() {
  await 300 k wait --for condition=Ready pods -l app.kubernetes.io/name=gregor
  await 300 inside cluster wait --timeout 1m
  await 180 has_grown "$(wc -l <"$work/acknowledged")"
}

# roll restarts all pods. At most one broker at a time may be unready, and writes must pause for less than 2 s.
roll() {
  local before watch writer pause
  step "$namespace: rolling upgrade"
  before=$(pod_ids)
  await 60 outside topic create times --partitions 12 --config message.timestamp.type=LogAppendTime
  rm -f "$work/rolled"
  write_times >/dev/null &
  writer=$!
  kubectl -n "$namespace" get pods -l app.kubernetes.io/component=broker --watch \
    -o jsonpath='{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{.metadata.deletionTimestamp}{"\n"}' >"$work/states" &
  watch=$!
  upgrade --set 'config.log\.retention\.ms=864000000' --set "image.name=$image-next"
  settle
  kill $watch
  [[ -z $(comm -12 <(echo "$before") <(pod_ids)) ]] || fail 'a pod was not replaced'
  is 1 most_brokers_down
  touch "$work/rolled"
  wait $writer
  pause=$(longest_pause)
  step "$namespace: writes paused for at most $pause ms"
  ((pause < 2000)) || fail 'writes have paused for 2 s or more'
}

# The records have the time at which they were sent. The keys spread them over all partitions.
write_times() {
  local key=0
  until [[ -e $work/rolled ]]; do
    echo "$((key++))=$((${EPOCHREALTIME/[.,]/} / 1000))"
    sleep 0.05
  done | outside produce times -k = --timeout 5m
}

# longest_pause prints the longest time, in ms, from sending a record to its append. The producer sends no record
# while an earlier one lacks its acknowledgement, so this includes the waits for those.
longest_pause() {
  outside consume times -o json | jq -s 'if length < 100 then error("too few records") else map(.timestamp - (.value | tonumber)) | max end'
}

most_brokers_down() {
  awk '{ was = down[$1]; down[$1] = $2 != "True"; n += down[$1] - was; if (n > most) most = n } END { print most }' "$work/states"
}

delete_pod() {
  step "$namespace: kill and delete $1"
  kill -9 "$(pid_of "$1")"
  k delete pod "$1" >/dev/null
  await 120 k get pod "$1"
  settle
}

stopped_pod_refuses_connections() {
  local connect
  step "$namespace: a stopped pod refuses connections"
  connect=": </dev/tcp/$(k get pod "$1" -o jsonpath='{.status.podIP}')/9092"
  k delete pod "$1" --wait=false >/dev/null
  await 60 refuses 'Connection refused' bash -c "$connect"
  sleep 2 # by now, Kubernetes would have removed the address of a container that has ended
  refuses 'Connection refused' bash -c "$connect"
  settle
}

delete_all_pods() {
  local before
  step "$namespace: delete all pods"
  before=$(pod_ids)
  k delete pods -l app.kubernetes.io/name=gregor --wait=false >/dev/null
  await 300 all_are_replaced "$before"
  settle
}

all_are_replaced() { [[ -z $(comm -12 <(echo "$1") <(pod_ids)) ]] && is "$(wc -l <<<"$1")" count pod_ids; }

evict() {
  kubectl create --raw "/api/v1/namespaces/$namespace/pods/$1/eviction" -f - \
    <<<"{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$1\"}}"
}

deployed_revision() { helm history kafka -n "$namespace" -o yaml | awk '$1 == "revision:" { n = $2 } $2 == "deployed" { print n }'; }

# roll_back REVISION has no --wait, with which Helm fails at once if a pod is broken.
roll_back() {
  helm rollback kafka "$1" -n "$namespace" --timeout 10m >/dev/null
  k rollout status statefulset/kafka-broker --timeout 10m >/dev/null
  settle
}

# The upgrade stops at the first pod, which no machine has room for. The budget then protects the others.
repair_stuck_upgrade() {
  local before revision
  step "$namespace: roll back an upgrade whose pod cannot start"
  revision=$(deployed_revision)
  helm upgrade kafka $chart -n "$namespace" --reuse-values --no-hooks --set brokers.resources.requests.cpu=10000 >/dev/null
  await 300 k wait --for jsonpath='{.status.conditions[0].reason}=Unschedulable' pod/kafka-broker-2
  await 120 k wait --for jsonpath='{.status.disruptionsAllowed}=0' poddisruptionbudget/kafka
  refuses 'disruption budget' evict kafka-broker-0
  roll_back "$revision"
  step "$namespace: evict a pod"
  before=$(k get pod kafka-broker-0 -o jsonpath='{.metadata.uid}')
  await 120 evict kafka-broker-0
  await 300 is_replaced kafka-broker-0 "$before"
  settle
}

is_replaced() { k get pod "$1" -o jsonpath='{.metadata.uid}' | grep -vxF "$2"; }

pid_of() {
  local container
  container=$(k get pod "$1" -o jsonpath='{.status.containerStatuses[0].containerID}')
  ctr -n k8s.io tasks list | awk -v id="${container#*//}" '$1 == id { print $2 }'
}

lose_volume() {
  step "$namespace: $1 loses its volume"
  k delete pvc "data-$1" --wait=false >/dev/null
  k delete pod "$1" >/dev/null
  await 120 k get pod "$1"
  settle
  k logs "$1" | grep -i formatting >/dev/null || fail "$1 did not get an empty volume"
}

# lose_voter POD ID. The pod must not begin a quorum of its own, and must not vote under its old directory id.
lose_voter() {
  local old number
  number=$(count voters)
  old=$(voters | grep "^$2 ")
  lose_volume "$1"
  await 120 has_new_directory "$2" "$old"
  is "$number" count voters
}

has_new_directory() { voters | grep "^$1 " | grep -vxF "$2"; }
has_replicas() { brokers | awk -v id="$1" '$1 == id && $NF > 0' | grep .; }

# grow VOTERS FLAG... adds the fourth broker.
grow() {
  step "$namespace: four brokers"
  upgrade --set brokers.replicas=4 "${@:2}"
  await 300 has_replicas 3
  settle
  is "$1" count voters
}

shrink() {
  step "$namespace: three brokers"
  upgrade --set brokers.replicas=3 "$@"
  settle
  is 3 count brokers
  is 3 count voters
}

# refused_upgrade TEXT FLAG... passes if the Job before the upgrade refuses it, and no pod stops.
refused_upgrade() {
  local before
  step "$namespace: refuse ${*:2}"
  before=$(pod_ids)
  refuses pre-upgrade upgrade "${@:2}"
  k logs job/kafka-before | grep "$1" >/dev/null || fail "the Job did not say: $1"
  is "$before" pod_ids
}

# The fourth broker returns with its old volume, and must not keep the cordon of its drain.
grow_and_roll_back() {
  local revision
  step "$namespace: five brokers, and a rollback to three"
  revision=$(deployed_revision)
  upgrade --set brokers.replicas=5
  await 300 has_replicas 3
  await 300 has_replicas 4
  roll_back "$revision"
  is 3 count brokers
  is 3 count voters
}

install_again() {
  step "$namespace: uninstall, and install on the kept volumes"
  helm get values kafka -n "$namespace" -o yaml >"$work/values.yaml"
  helm uninstall kafka -n "$namespace" --cascade foreground --wait --timeout 10m >/dev/null
  await 300 is 0 count pod_ids
  helm install kafka $chart -n "$namespace" -f "$work/values.yaml" --wait --timeout 10m >/dev/null
  settle
}

read_all_and_uninstall() {
  local lost
  touch "$work/stop"
  wait "$load"
  outside consume orders | sort -u >"$work/read"
  lost=$(sort "$work/acknowledged" | comm -23 - "$work/read" | wc -l)
  step "$namespace: $(wc -l <"$work/acknowledged") records acknowledged, $lost of them lost"
  ((lost == 0)) || fail 'acknowledged records are lost'
  helm uninstall kafka -n "$namespace" --wait --timeout 10m >/dev/null
}

is_ready() { k get pod "$1" -o jsonpath='{.status.conditions[?(@.type=="Ready")].status}'; }
is_behind() { ! k exec "$1" -- wget -q -O - http://127.0.0.1:9404/insyncz; }

# The client uses the names of the pods, so it has the same stale addresses as the nodes.
test_upgrade() {
  local frozen
  create_namespace upgrade
  client=(-b "kafka.$namespace.svc.cluster.local:9092")
  install 3 $chart
  roll
  stopped_pod_refuses_connections kafka-broker-2
  step "$namespace: without a controller, a running pod stays ready"
  frozen=("$(pid_of kafka-broker-1)" "$(pid_of kafka-broker-2)")
  kill -STOP "${frozen[@]}"
  await 60 is_behind kafka-broker-0
  for _ in {1..25}; do
    is True is_ready kafka-broker-0
    sleep 1
  done
  kill -CONT "${frozen[@]}"
  settle
  step "$namespace: the only node that is not in sync becomes unready"
  frozen=("$(pid_of kafka-broker-1)")
  kill -STOP "${frozen[@]}"
  await 120 is False is_ready kafka-broker-1
  kill -CONT "${frozen[@]}"
  settle
  read_all_and_uninstall
}

test_combined() {
  local before
  create_namespace combined
  client=(-b "$node_address:31090,$node_address:31091,$node_address:31092")
  install 3 $chart --set external.enabled=true,external.allowAnonymous=true,racks.enabled=true
  is 3 grep -c zone-a <<<"$(brokers)"
  roll
  refused_upgrade 'Invalid value soon' --set 'config.log\.retention\.ms=soon'
  refused_upgrade 'set clusterId' --set clusterId=AAAAAAAAAAAAAAAAAAAAAg
  repair_stuck_upgrade
  delete_pod kafka-broker-1
  delete_all_pods
  lose_voter kafka-broker-0 0
  before=$(pod_ids)
  grow 4
  await 60 outside topic create wide --partitions 1 --replicas 4
  refused_upgrade 'cannot be drained' --set brokers.replicas=3
  outside topic delete wide >/dev/null
  shrink
  is "$before" pod_ids
  refused_upgrade 'controllers would stop' --set controllers.replicas=3
  grow_and_roll_back
  install_again
  read_all_and_uninstall
}

create_authority() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=CA -keyout "$work/ca.key" -out "$work/ca.crt" 2>/dev/null
}

# issue_certificate SERIAL [SECRET NAMESPACE] writes a Secret, by default "tls", for the names in a namespace and $more_names.
issue_certificate() {
  local domain=${3:-$namespace}.svc.cluster.local
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=kafka -CA "$work/ca.crt" -CAkey "$work/ca.key" \
    -set_serial "$1" -addext basicConstraints=CA:FALSE -addext "subjectAltName=DNS:kafka.$domain,DNS:kafka-console.$domain,DNS:*.kafka-nodes.$domain${more_names:-}" \
    -keyout "$work/tls.key" -out "$work/tls.crt" 2>/dev/null
  k create secret generic "${2:-tls}" --from-file="$work/"{tls.key,tls.crt,ca.crt} --dry-run=client -o yaml | k apply -f - >/dev/null
}

serial_at() { openssl s_client -connect "$1.kafka-nodes.$namespace.svc.cluster.local:$2" </dev/null 2>/dev/null | openssl x509 -noout -serial; }

# log_in USER [PASSWORD] gives the client outside a login. The default is the password that the Secret has for the user.
log_in() {
  cat >"$work/$1.properties" <<END
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=$work/ca.crt
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="$1" password="${2:-$1-password}";
END
  client=(-b "kafka.$namespace.svc.cluster.local:9092" --command-config "$work/$1.properties")
}

# check_strangers asks each port of each pod without credentials.
check_strangers() {
  local address ports port
  step "$namespace: no port gives a name to a stranger"
  is 401 scrape http
  is 200 scrape http --oauth2-bearer "$token"
  while read -r address ports; do
    for port in $ports; do names_nothing "$address:$port" 'orders|alice'; done
  done < <(k get pods --field-selector status.phase=Running \
    -o jsonpath='{range .items[*]}{.status.podIP} {.spec.containers[*].ports[*].containerPort}{"\n"}{end}')
}

test_split() {
  local before token
  create_namespace split
  create_authority
  issue_certificate 1
  k create secret generic users --from-literal={node=node,admin=admin}$'-password\r\n' --from-literal=alice=$'alice-password\n' >/dev/null
  log_in admin
  install 3 $chart --set controllers.replicas=3,tls.secret=tls,auth.secret=users,console.enabled=true \
    --set-json 'acls=[{"principal": "User:alice", "operations": ["create"], "topic": "alice-", "prefixed": true},
      {"principal": "User:alice", "operations": ["all"], "topic": "alice-no", "permission": "deny"}]'
  (log_in alice && outside topic create alice-yes >/dev/null && refuses AUTHORIZATION_FAILED outside topic create alice-no)
  await 60 console_shows https 'type="password"' --cacert "$work/ca.crt"
  (log_in alice && refuses AUTHORIZATION_FAILED outside topic create mine)
  (log_in stranger && refuses password outside topic list)
  token=$(k get secret kafka-metrics -o jsonpath='{.data.token}' | base64 -d)
  check_strangers

  step "$namespace: new certificate"
  before=$(pod_ids)
  issue_certificate 2
  await 300 is serial=02 serial_at kafka-broker-2 9092
  await 300 is serial=02 serial_at kafka-controller-1 9093
  is "$before" pod_ids
  issue_certificate 3 wrong elsewhere
  refused_upgrade 'is not valid for' --set tls.secret=wrong
  k create secret generic empty --from-literal={node=node-password,bob=} >/dev/null
  refused_upgrade 'not empty' --set auth.secret=empty

  roll
  is 200 scrape http --oauth2-bearer "$token" # the upgrade has kept the token
  delete_pod kafka-broker-1
  lose_volume kafka-broker-2
  lose_voter kafka-controller-0 1000
  grow 5 --set controllers.replicas=5
  shrink --set controllers.replicas=3
  recover_quorum controller 0 1
  read_all_and_uninstall
}

scrape() { curl -s -m 20 --noproxy '*' --cacert "$work/ca.crt" -o /dev/null -w '%{http_code}' "${@:2}" "$1://kafka.$namespace.svc.cluster.local:9404/metrics"; }
declared_topics() { outside topic list | grep -c '^declared-'; }

# The pods ask each other's HTTP port, although it has TLS and a token, and their variables name a proxy that is down.
test_protected() {
  create_namespace protected
  create_authority
  issue_certificate 1
  k create secret generic users --from-literal={node=node,admin=admin}-password >/dev/null
  k create secret generic scraper --from-literal=token=$'sesame\n' >/dev/null
  log_in admin
  install 3 $chart -f - <<END
tls: {secret: tls}
auth: {secret: users}
metrics: {secret: scraper}
config: {gregor.http.ssl.enable: true}
extraEnv: [{name: http_proxy, value: "http://127.0.0.1:3128"}]
topics: [$(seq -s , -f '{name: declared-%g}' 100)]
END
  is 100 declared_topics
  is 403 scrape http --oauth2-bearer sesame
  is 401 scrape https
  is 200 scrape https --oauth2-bearer sesame
  lose_voter kafka-broker-0 0
  refused_upgrade 'add the key "token"' --set metrics.secret=users
  upgrade --set-json 'topics=[{"name": "declared-7", "partitions": 2, "config": {"retention.ms": "2d"}}]' --set 'confirm.deletion={declared-7}'
  await 60 describes declared-7 '^declared-7 .* 2 '
  await 60 describes declared-7 '^retention.ms +172800000'
  read_all_and_uninstall
}

objects_named() { awk -v RS='---\n' -v name="$1" 'index($0, "name: " name "\n") { print "---\n" $0 }'; }

# Two releases of one broker share a namespace. The first is installed in the order of Argo CD, which runs the Job
# "before" first. The second has the longest name.
test_small() {
  local release values=(-f tests/deploy/kubernetes/values.yaml --set 'brokers.replicas=1,config.default\.replication\.factor=1')
  create_namespace small
  step "$namespace: helm template and kubectl apply"
  helm template kafka $chart -n "$namespace" "${values[@]}" >"$work/all.yaml"
  objects_named kafka-before <"$work/all.yaml" | k apply -f - >/dev/null
  k wait --for condition=Complete job/kafka-before --timeout 5m >/dev/null
  k apply -f "$work/all.yaml" >/dev/null
  k wait --for condition=Complete job/kafka-after --timeout 10m >/dev/null
  step "$namespace: a second release, with a load balancer"
  helm install "$(name_of_length 45)" $chart -n "$namespace" "${values[@]}" --timeout 10m \
    --set external.enabled=true,external.allowAnonymous=true,external.type=LoadBalancer,external.host=kafka-%d.example.com >/dev/null
  for release in kafka "$(name_of_length 45)"; do
    client=(-b "$release.$namespace.svc.cluster.local:9092")
    await 60 outside topic create orders
    outside produce orders <<<"$release" >/dev/null
    await 120 is "$release" outside consume orders --group readers
  done
}

# console_request SCHEME PATH FLAG... asks the pod, because this machine has no route to the address of a Service.
console_request() {
  local host=kafka-console.$namespace.svc.cluster.local:9080 pod
  pod=$(k get endpointslices -l kubernetes.io/service-name=kafka-console -o jsonpath='{.items[0].endpoints[0].addresses[0]}')
  curl -sSL -m 20 --noproxy '*' --resolve "$host:$pod" "${@:3}" "$1://$host/$2"
}

# console_shows SCHEME TEXT FLAG... looks at the list of topics.
console_shows() { console_request "$1" topics "${@:3}" | grep -F "$2"; }

describes() { outside topic describe "$1" | grep -E "$2"; }
is_tiered() { outside produce "$1" <<<record && k exec kafka-broker-0 -- find /mnt/store -name '*.log' | grep .; }

# A release of the last chart gets the newer values in one upgrade.
test_extras() {
  create_namespace extras
  client=(-b "kafka.$namespace.svc.cluster.local:9092")
  install 1 $last_chart --set 'brokers.replicas=1,config.default\.replication\.factor=1'
  step "$namespace: tiered storage, the console, topics and a service account"
  k apply --dry-run=server -f <(helm template $chart -f tests/deploy/kubernetes/all-values.yaml --set serviceMonitor.enabled=false) >/dev/null
  k create secret generic store --from-literal=AWS_ACCESS_KEY_ID=key >/dev/null
  upgrade -f - <<END
serviceAccount: {create: true}
commonLabels: {team: data}
console: {enabled: true}
tieredStorage: {url: "file:///mnt/store/tiered", secret: store}
extraVolumes: [{name: bucket, emptyDir: {}}]
extraVolumeMounts: [{name: bucket, mountPath: /mnt/store}]
confirm: {deletion: [orders]}
topics:
  - {name: orders, partitions: 13, config: {retention.ms: 86400000}}
  - {name: archive, config: {remote.storage.enable: true, segment.ms: 100}}
END
  k exec kafka-broker-0 -- env | grep -x AWS_ACCESS_KEY_ID=key >/dev/null
  await 60 describes orders '^orders .* 13 '
  await 60 describes orders '^retention.ms +86400000'
  await 60 console_shows http archive
  await 180 is_tiered archive
  step "$namespace: refuse a new name and a bad topic"
  refuses 'set fullnameOverride to kafka' upgrade --set nameOverride=other
  refuses post-upgrade upgrade --set-json 'topics=[{"name": "wide", "replicas": 2}]'
  k logs job/kafka-after | grep INVALID_REPLICATION_FACTOR >/dev/null
  read_all_and_uninstall
}

# add_machine NAME CPUS [LABEL] adds a machine without a kubelet, which is enough for the scheduler.
add_machine() {
  kubectl create -f - >/dev/null <<END
apiVersion: v1
kind: Node
metadata: {name: $1, labels: {kubernetes.io/hostname: $1, unreal: "yes", ${3:-}}}
spec: {taints: [{key: unreal, effect: NoSchedule}]}
status: {capacity: {cpu: $2, memory: $2Gi, pods: 100}}
END
}

machines() { k get pods -o jsonpath='{range .items[*]}{.spec.nodeName}{"\n"}{end}' | cut -d- -f1 | sort | xargs; }

spreads_over() {
  helm install kafka $chart -n "$namespace" --no-hooks -f - >/dev/null \
    <<<'brokers: {nodeSelector: {unreal: "yes"}, tolerations: [{operator: Exists}], resources: {requests: {cpu: 1}}}'
  await 120 is "$1" machines
  helm uninstall kafka -n "$namespace" >/dev/null
  kubectl delete nodes -l unreal >/dev/null
  k delete pods --all --force >/dev/null 2>&1
}

# By free resources alone, the large machines would get all pods.
test_spread() {
  local zone=topology.kubernetes.io/zone
  create_namespace spread
  step "$namespace: machines without zones"
  add_machine a 64 && add_machine b 4 && add_machine c 4
  spreads_over 'a b c'
  step "$namespace: zones"
  add_machine d-1 64 "$zone: d" && add_machine d-2 64 "$zone: d" && add_machine e-1 4 "$zone: e" && add_machine f-1 4 "$zone: f"
  spreads_over 'd e f'
}

roles_of() { k exec "$1" -- sed -n 's/^process.roles=//p' /tmp/server.properties; }

# recipe TEXT EDIT runs the block of the guide that has the text, after an edit with sed.
recipe() {
  local block
  block=$(recipe_block "$1")
  sed -e "$2" -e "s/kubectl /&-n $namespace /" <<<"$block" >"$work/recipe.sh"
  bash -eo pipefail "$work/recipe.sh" >"$work/recipe.log" 2>&1 </dev/null || fail "$(cat "$work"/recipe.{sh,log})"
}

# recover_quorum POOL INDEX... takes the volumes of most voters, and follows the guide with the copy of the last broker.
recover_quorum() {
  local pool=$1 number edit pods pod
  shift
  step "$namespace: recover the quorum"
  number=$(count voters)
  pods=$(k get pods -l app.kubernetes.io/name=gregor -o name)
  edit="s/broker-0/broker-$(($(count brokers) - 1))/; s|--execute|--from /var/lib/gregor/copy &|; s/in 1 2;/in $(seq -s ' ' $((number - 1)));/"
  [[ $pool == controller ]] || edit+='; s/controller broker/broker/; s/controller/broker/g'
  k delete pvc "${@/#/data-kafka-$pool-}" --wait=false >/dev/null
  k delete pod --now "${@/#/kafka-$pool-}" >/dev/null
  recipe 'patch statefulset' "$edit"
  for pod in $pods; do await 300 k exec "$pod" -- test -s /tmp/server.properties; done
  recipe 'tar -C' "$edit"
  grep -q ': epoch ' "$work/recipe.log" || fail 'no pod has shown its copy of the metadata'
  recipe 'rollout undo' "$edit"
  await 300 is "$number" count voters
  settle
  upgrade
}

# A new cluster has five voters. Each partition has a replica on every node, because three lose their volumes.
test_recovery() {
  create_namespace recovery
  client=(-b "kafka.$namespace.svc.cluster.local:9092")
  install 5 $chart --set 'brokers.replicas=6,config.default\.replication\.factor=6'
  is broker roles_of kafka-broker-5
  recover_quorum broker 0 1 2
  read_all_and_uninstall
}

# read_backup ARGUMENTS runs the guide's Job with a JSON list of arguments, and prints its log.
read_backup() {
  recipe 'job restore' "s/\[\"restore\", \"--execute\"\]/$1/"
  k wait --for condition=Complete job/restore --timeout 5m >/dev/null
  k logs job/restore
  k delete job restore >/dev/null
}

has_job() { k get jobs -l app.kubernetes.io/name=gregor -o jsonpath='{.items[*].status.conditions[*].type}' | grep -w "$1"; }
has_succeeded() { k get cronjob kafka-gregor-backup -o jsonpath='{.status.lastSuccessfulTime}' | grep .; }

# A cluster with logins is backed up and lost. A new installation, which declares the same topic, gets its records.
test_backup() {
  create_namespace backup
  create_authority
  issue_certificate 1
  k create secret generic users --from-literal={node=node,admin=admin}-password >/dev/null
  k create -f - >/dev/null <<END
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: saved}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
END
  cat >"$work/values.yaml" <<END
brokers: {replicas: 1}
config: {default.replication.factor: 1, offsets.topic.num.partitions: 1}
dnsCacheSeconds: 0
tls: {secret: tls}
auth: {secret: users}
topics: [{name: orders, partitions: 1}]
backup: {claim: saved, schedule: "* * * * *", keep: 30d, suspend: true}
END
  local flags=(-n "$namespace" -f tests/deploy/kubernetes/values.yaml -f "$work/values.yaml" --timeout 10m)
  log_in admin
  step "$namespace: install, and back up"
  helm install kafka $chart "${flags[@]}" >/dev/null
  seq 1000 | outside produce orders >/dev/null
  k patch cronjob kafka-gregor-backup -p '{"spec": {"suspend": false}}' >/dev/null
  await 300 has_succeeded
  k logs -l batch.kubernetes.io/job-name --tail 20 | grep 'KEPT RUNS' >/dev/null || fail 'the Job has not pruned'
  step "$namespace: a run without a broker fails"
  k scale statefulset kafka-broker --replicas 0 >/dev/null
  await 300 has_job Failed
  step "$namespace: restore into a new installation"
  helm uninstall kafka -n "$namespace" --cascade foreground --wait --timeout 10m >/dev/null
  k delete pvc data-kafka-broker-0 >/dev/null
  helm install kafka $chart "${flags[@]}" >/dev/null
  await 120 outside topic describe orders
  is '' outside consume orders
  read_backup '["restore"]' | grep orders >/dev/null
  read_backup '["restore", "--execute"]' | grep 'orders .* restored' >/dev/null
  is "$(seq 1000)" outside consume orders
  if has_succeeded; then fail 'the restore counts as a backup'; fi
  helm uninstall kafka -n "$namespace" --wait --timeout 10m >/dev/null
}

# A second release copies the first, and takes over.
test_mirror() {
  create_namespace mirror
  local flags=(-n "$namespace" -f tests/deploy/kubernetes/values.yaml --wait --timeout 10m --set external.enabled=false
    --set 'brokers.replicas=1,dnsCacheSeconds=0,config.default\.replication\.factor=1,config.offsets\.topic\.num\.partitions=1')
  step "$namespace: install the copy before its source"
  k create secret generic old --from-literal=source.properties=security.protocol=PLAINTEXT >/dev/null
  helm install kafka $chart "${flags[@]}" --set mirror.source=old:9092,mirror.secret=old >/dev/null
  helm install old $chart "${flags[@]}" >/dev/null
  await 120 k exec old-broker-0 -- gregor topic create orders --partitions 1
  seq 1000 | k exec -i old-broker-0 -- gregor produce orders >/dev/null
  await 120 is "$(seq 1000)" inside consume orders
  k exec old-broker-0 -- wget -q -O - http://kafka-mirror:9465/metrics | grep gregor_mirror_ >/dev/null
  step "$namespace: promote"
  k exec deploy/kafka-mirror -- gregor mirror promote --source source --fence --execute >/dev/null
  echo new | k exec -i kafka-broker-0 -- gregor produce orders >/dev/null
  helm uninstall kafka old -n "$namespace" --wait --timeout 10m >/dev/null
}
