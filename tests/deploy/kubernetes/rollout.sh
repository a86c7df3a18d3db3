# shellcheck shell=bash
# A model of the StatefulSet controller and the kubelet, because the test cluster has only one version of Kubernetes. It
# takes the probe and its settings from the rendered chart, and runs the chart's ready.sh. Read rendered.sh first.
: "${chart:?}"

# load_probe CHART FOLDER
load_probe() {
  render "$1" --set brokers.replicas=5
  has 'kind("StatefulSet") | every(.spec | .podManagementPolicy == "Parallel" and .updateStrategy == null and .minReadySeconds == null)'
  read -r period successes failures kind < <(jq -r '.[] | select(.kind == "StatefulSet").spec.template.spec.containers[0].readinessProbe |
    "\(.periodSeconds) \(.successThreshold // 1) \(.failureThreshold // 3) \(.httpGet.path // .exec.command[1])"' <<<"${objects:?}")
  folder=$2
  jq -j 'map(.data.brokers | values)[0]' <<<"$objects" >"$folder/brokers"
  [[ $kind == /tmp/ready.sh ]] || fail "the model does not know the probe $kind"
  eval "$(jq -r 'map(.data["ready.sh"] | values)[0]' <<<"$objects" | sed -e '/^probe$/d' -e "s|/etc/gregor|$folder|")"
  in_sync() {
    local index=$INDEX
    [[ ! $1 =~ broker-([0-9]+) ]] || index=${BASH_REMATCH[1]}
    is_in_sync "$index"
  }
  unset EPOCHSECONDS # it is now the model's clock
}

# A pod stops in 4 s, and its successor is in sync 6 s after its start. A case defines `hinders INDEX`.
is_in_sync() { ((started[$1] + 6 <= EPOCHSECONDS)) && ! hinders "$1"; }

replace_pod() {
  local i
  for i in "${!started[@]}"; do
    ((i != $1)) || continue
    ((started[i] + 6 <= EPOCHSECONDS)) || flaws[two down]=1
    is_in_sync "$1" || continue
    ! hinders "$i" || flaws[stopped beside a lagging node]=1
  done
  is_new[$1]=1 ready[$1]=0 streak[$1]=0 started[$1]=$((EPOCHSECONDS + 4))
  echo starting >"$folder/state-$1"
}

run_probes() {
  local result
  # shellcheck disable=SC2034 # ready.sh reads them
  local ROLES=broker FIRST_ID=0 INDEX state_file
  for INDEX in "${!started[@]}"; do
    ((started[INDEX] <= EPOCHSECONDS)) || continue
    # shellcheck disable=SC2034
    state_file=$folder/state-$INDEX result=1
    probe >/dev/null || result=0
    streak[INDEX]=$((result == ready[INDEX] ? 0 : streak[INDEX] + 1))
    ((streak[INDEX] < (result ? successes : failures))) || ready[INDEX]=$result streak[INDEX]=0
  done
}

# Up to 1.36 the controller looks from the highest pod down, and stops at the first that is old or unready.
update_1.36() {
  local i
  for i in 4 3 2 1 0; do
    ((is_new[i])) || replace_pod $i
    ((ready[i])) || return 0
  done
}

# From 1.37 on it replaces all unready old pods. If all pods are ready, it replaces the highest old one.
update_1.37() {
  local i
  for i in 4 3 2 1 0; do ((is_new[i] || ready[i])) || replace_pod $i; done
  [[ ${ready[*]} == *0* ]] || update_1.36
}

# rollout VERSION CASE starts five pods from cold, and changes their template at second 100. It prints the number of new
# pods and of ready pods at the end, and what went wrong.
rollout() {
  local i started=(0 0 0 0 0) is_new=(0 0 0 0 0) ready=(0 0 0 0 0) streak=(0 0 0 0 0)
  local -A flaws=()
  eval "hinders() { $2 \"\$1\"; }"
  for i in "${!started[@]}"; do echo starting >"$folder/state-$i"; done
  for ((EPOCHSECONDS = 0; EPOCHSECONDS < 400; EPOCHSECONDS += period)); do
    run_probes
    ((EPOCHSECONDS < 100)) || "update_$1" || true
  done
  local IFS=+
  printf '%s\n' "new $((${is_new[*]}))" "ready $((${ready[*]}))" "${!flaws[@]}" | paste -sd,
}

during() { (($1 <= EPOCHSECONDS && EPOCHSECONDS < $2)); }
healthy() { false; }
no_controller_for_a_while() { during 102 160; }
bad_image() { ((is_new[$1])); }
bad_image_and_no_controller() { bad_image "$1" || during 200 260; }
bad_image_and_lagging_node() { bad_image "$1" || { (($1 == 1)) && during 200 260; }; }
image_that_fails_later() { ((is_new[$1] && started[$1] + 24 < EPOCHSECONDS)); }
lagging_lowest_node() { (($1 == 0)) && during 102 200; }
two_lagging_nodes() { (($1 < 2)) && during 102 200; }
lagging_node_after_the_update() { (($1 == 2)) && during 300 400; }

# check_rollouts FOLDER
check_rollouts() (
  local version
  load_probe "$chart" "$1"
  for version in 1.36 1.37; do
    for name in healthy no_controller_for_a_while lagging_lowest_node two_lagging_nodes; do
      is 'new 5,ready 5' rollout $version $name
    done
    for name in bad_image bad_image_and_no_controller bad_image_and_lagging_node; do
      is 'new 1,ready 4' rollout $version $name
    done
    is 'new 5,ready 4' rollout $version lagging_node_after_the_update # it blocks evictions
    is 'new 2,ready 4' rollout $version image_that_fails_later
  done
  # The model finds the faults of a plain /insyncz.
  period=2 successes=2 failures=3
  probe() { in_sync 127.0.0.1; }
  [[ $(rollout 1.37 bad_image_and_no_controller) == 'new 5,'*'two down'* ]] || fail 'the model lets no bad image spread'
  [[ $(rollout 1.36 lagging_lowest_node) == *'beside a lagging node'* ]] || fail 'the model stops no second node'
)
