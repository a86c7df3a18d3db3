# shellcheck shell=bash
# The case "year": what happens to a release after its installation, under a checked load. Read cases.sh first.
: "${work:?}" "${image:?}" "${chart:?}" "${last_chart:?}" "${namespace:?}"

# change FLAG... is an upgrade that does not wait for the pods, of which one may be sick.
change() { helm upgrade kafka "$chart" -n "$namespace" --reuse-values --timeout 5m "$@" >/dev/null; }

# set_password USER JSON changes one key of the Secret. null removes it.
set_password() { k patch secret users --type merge -p "{\"data\": {\"$1\": $2}}" >/dev/null; }
encoded() { printf '"%s"' "$(printf %s "$1" | base64)"; }

# as USER PASSWORD ARGUMENT... runs a command of gregor with another login.
as() (log_in "$1" "$2" && outside "${@:3}")

healthy_pod_ids() { k get pod kafka-broker-{1,2} -o jsonpath='{.items[*].metadata.uid}'; }

year_begins() {
  local values=$work/year.yaml
  cat >"$values" <<END
dnsCacheSeconds: 5
tls: {secret: tls}
auth: {secret: users}
console: {enabled: true}
schemaRegistry: {enabled: true}
external: {enabled: true, host: kafka-%d.example.com, firstPort: 31190}
topics: [{name: events, partitions: 2, replicas: 3, config: {retention.ms: 604800000}}]
acls:
  - {principal: "User:alice", operations: [read, describe], topic: events}
  - {principal: "User:alice", operations: [describe], topic: events}
  - {principal: "User:carol", operations: [read], topic: events}
END
  step "$namespace: Argo CD's first Job runs before the Secrets exist"
  helm template kafka "$chart" -n "$namespace" -f tests/deploy/kubernetes/values.yaml -f "$values" -s templates/hooks.yaml \
    --set-json 'extraEnvFrom=[{"secretRef": {"name": "later"}}]' | objects_named kafka-before >"$work/before.yaml"
  k apply -f "$work/before.yaml" >/dev/null
  k wait --for condition=Complete job/kafka-before --timeout 3m >/dev/null
  k delete -f "$work/before.yaml" >/dev/null

  create_authority
  more_names=$(printf ',DNS:%s' kafka-{0,1,2}.example.com "kafka-registry.$namespace.svc.cluster.local")
  issue_certificate 1
  k create secret generic users --from-literal={node=node,admin=admin,alice=alice,bob=bob,carol=carol}-password >/dev/null
  log_in admin
  install 3 "$last_chart" -f "$values"
}

# What the operator has changed manually must survive the new chart.
year_upgrades_the_chart() {
  step "$namespace: the new chart, with an audit log and JSON logs"
  outside user set-password bob <<<manual >/dev/null
  outside topic add-partitions events --to 4 >/dev/null
  upgrade --set "image.tag=${image##*:}-next,audit.enabled=true,log.format=json"
  settle
  is "$image-next" k get pod kafka-broker-0 -o jsonpath='{.spec.containers[0].image}'
  k logs kafka-broker-0 --tail 1 | jq -e .level >/dev/null
  await 60 inside audit verify-topic audit
  as bob manual topic list >/dev/null
  k logs job/kafka-after | grep 'bob keeps a password' >/dev/null || fail 'the Job has not warned of the manual password'
  describes events '^events .* 4 ' >/dev/null
}

year_follows_the_secret() {
  local before
  step "$namespace: a leaked password, a removed user and a removed ACL"
  before=$(pod_ids)
  set_password alice "$(encoded new)"
  set_password carol null
  change --set-json 'acls=[{"principal": "User:alice", "operations": ["read"], "topic": "events"}]'
  await 30 as alice new consume events
  refuses password as alice alice-password topic list
  as carol carol-password consume events >/dev/null
  change --set-json 'prune={"kinds": ["users", "acls"], "scope": ["*"]}'
  await 30 refuses password as carol carol-password topic list
  is 1 count outside acl list -o json
  as bob manual topic list >/dev/null

  step "$namespace: a new password for the nodes"
  recipe node.second 's/kafka-users/users/; s/sleep [0-9]*/sleep 40/'
  refuses password outside_as_node node-password
  is "$before" pod_ids
  delete_pod kafka-broker-1
}

outside_as_node() {
  log_in node "$1"
  sed -i 's/SCRAM-SHA-512/PLAIN/; s/scram.Scram/plain.Plain/' "$work/node.properties"
  "$BINARY" topic list -b "kafka.$namespace.svc.cluster.local:9094" --command-config "$work/node.properties"
}

trusts() { k exec "$1" -- cat /etc/gregor-tls/ca.crt | cmp - "$work/ca.crt"; }
all_trust() {
  local pod
  for pod in kafka-broker-{0,1,2} deploy/kafka-console; do trusts "$pod" || return; done
}

# publish_trust replaces only ca.crt, and waits until the nodes have had time to load it.
publish_trust() {
  k patch secret tls -p "{\"data\": {\"ca.crt\": \"$(base64 -w 0 "$work/ca.crt")\"}}" >/dev/null
  await 120 all_trust
  sleep 12
}

all_have_serial() {
  local pod
  for pod in kafka-broker-{0,1,2}; do is "serial=$1" serial_at "$pod" 9092 || return; done
}

console_logs_in() {
  rm -f "$work/cookies"
  console_request https login --cacert "$work/ca.crt" -c "$work/cookies" -H 'Sec-Fetch-Site: same-origin' -d name=admin -d secret=admin-password >/dev/null
  console_shows https events --cacert "$work/ca.crt" -b "$work/cookies"
}

year_changes_the_authority() {
  local console
  step "$namespace: a new certificate authority"
  console=$(k get pods -l app.kubernetes.io/name=gregor-console -o name)
  await 60 console_logs_in
  mkdir "$work/new"
  (work=$work/new create_authority)
  cat "$work/new/ca.crt" "$work/ca.crt" >"$work/both.crt" # the first certificate signs
  mv "$work/both.crt" "$work/ca.crt"
  cp "$work/new/ca.key" "$work/ca.key"
  publish_trust
  issue_certificate 2
  await 120 all_have_serial 02
  cp "$work/new/ca.crt" "$work/both.crt"
  mv "$work/both.crt" "$work/ca.crt"
  publish_trust
  await 60 console_logs_in
  is "$console" k get pods -l app.kubernetes.io/name=gregor-console -o name
}

# registry_answers NAME. The route lets kube-proxy's rules apply to this machine's own requests.
registry_answers() {
  ip route replace 10.96.0.0/24 dev cni0
  curl -sSf -m 5 --noproxy '*' --cacert "$work/ca.crt" -u admin:admin-password "https://$1.$namespace.svc.cluster.local:8081/subjects" >/dev/null
}

# Only members of the group 2000 can then open the volume, so that only new values repair the pod.
make_sick() {
  local folder
  folder=$(kubectl get pv "$(k get pvc "data-$1" -o jsonpath='{.spec.volumeName}')" -o jsonpath='{.spec.hostPath.path}')
  chown 0:2000 "$folder"
  chmod 770 "$folder"
  kill -9 "$(pid_of "$1")"
  await 120 is False is_ready "$1"
}

year_has_a_sick_broker() {
  local healthy
  step "$namespace: broker 0 is sick"
  await 60 registry_answers kafka
  make_sick kafka-broker-0
  healthy=$(healthy_pod_ids)
  await 60 registry_answers kafka-registry
  sleep 2 # for kube-proxy
  for _ in {1..20}; do registry_answers kafka-registry; done

  step "$namespace: a shorter retention and a fourth broker pass"
  change --set-json 'topics=[{"name": "events", "config": {"retention.ms": "1h"}}]' --set 'confirm.deletion={events}'
  await 30 describes events '^retention.ms +3600000'
  refused_upgrade 'is not valid for kafka-3.example.com' --set brokers.replicas=4
  more_names+=,DNS:kafka-3.example.com
  issue_certificate 3
  change --set brokers.replicas=4
  is 4 count outside cluster brokers -o json
  is "$healthy" healthy_pod_ids
}

year_repairs_the_broker() {
  local healthy fix=(--set-json 'podSecurityContext.supplementalGroups=[2000]')
  step "$namespace: a restart is refused, and the recipe repairs the sick broker"
  healthy=$(healthy_pod_ids)
  refuses pre-upgrade change "${fix[@]}" --timeout 45s
  k logs job/kafka-before | grep 'node 0 is not in sync.*Repair a sick pod' >/dev/null || fail 'the Job has not named the sick node and the recipe'
  recipe 'type=OnDelete' "s|helm upgrade.*values.yaml|helm upgrade kafka $chart -n $namespace --reuse-values ${fix[*]@Q}|"
  await 300 is True is_ready kafka-broker-0
  is "$healthy" healthy_pod_ids
  upgrade --set updateStrategy.type=RollingUpdate
  settle
  is '[2000]' k get pod kafka-broker-1 -o jsonpath='{.spec.securityContext.supplementalGroups}'
}

test_year() {
  local more_names
  create_namespace year
  year_begins
  year_upgrades_the_chart
  year_follows_the_secret
  year_changes_the_authority
  year_has_a_sick_broker
  year_repairs_the_broker
  shrink
  read_all_and_uninstall
}
