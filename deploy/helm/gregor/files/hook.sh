#!/bin/bash
# hook.sh before|after runs around a change of the release. Further arguments of "after" are flags of `gregor apply`.
# Both steps compare the cluster with the values, so they may be repeated. The deadline of the Job ends all waiting.

# The first lookup shows that DNS knows the cluster's domain.
no_broker_exists() {
  nslookup -type=a "kubernetes.default.${BOOTSTRAP#*.*.}." >/dev/null && [[ $(nslookup -type=a "$BOOTSTRAP." || true) == *NXDOMAIN* ]]
}

# Argo CD runs the step "before" also at the installation, and may create the Secrets only afterwards.
if [[ $1 == before ]] && no_broker_exists; then exit 0; fi

# shellcheck source=deploy/helm/gregor/files/common.sh
. /etc/gregor/common.sh
installed=/etc/gregor-installed # the files of the nodes before the change

check_node() {
  configure "$@" >/tmp/server.properties
  gregor server /tmp/server.properties --check >/dev/null || fail 'refused: a node cannot start with these values'
}

# Only a certificate that has the outside name of the first broker needs those of the new ones. Otherwise the outside
# clients get another certificate, or do not verify it.
check_outside_names() {
  local id names=()
  [[ -v EXTERNAL_HOST ]] || return 0
  gregor chart check-certificate /etc/gregor-tls/tls.crt "${EXTERNAL_HOST//%d/0}" 2>/dev/null || return 0
  for id in $(ids brokers); do
    grep -qs "^$id " $installed/brokers || names+=("${EXTERNAL_HOST//%d/$id}")
  done
  gregor chart check-certificate /etc/gregor-tls/tls.crt "${names[@]}" ||
    fail 'refused: first add the outside names of the new brokers to the certificate in the Secret of tls.secret'
}

# All nodes read one ConfigMap. With a bad value in it, each node that restarts would fail, not only the first.
check_values() {
  local id host all
  if [[ -d /etc/gregor-tls ]]; then
    mapfile -t all < <(hosts brokers && hosts voters)
    check_certificate "$BOOTSTRAP" "${all[@]}"
    check_outside_names
    write_keystore
  fi
  read -r id host </etc/gregor/voters
  if grep -qxF "$id $host" /etc/gregor/brokers; then
    check_node "$id" "$host" broker,controller
  else
    check_node "$id" "$host" controller
    read -r id host </etc/gregor/brokers
    check_node "$id" "$host" broker
  fi
}

# password_files prints the files of the SCRAM users.
password_files() {
  [[ -z $login ]] || printf '%s\n' /etc/gregor-users/* | grep -vxF -e /etc/gregor-users/node -e /etc/gregor-users/node.second || true
}

check_passwords() {
  local file password
  for file in $(password_files); do
    password=$(tr -d '\r' <"$file")
    [[ -n $password && $password != *$'\n'* ]] || fail "the password of \"${file##*/}\" in the Secret of auth.secret must be one line, and not empty"
  done
}

# The nodes ignore a line break after the token. The Prometheus Operator passes it on, and Prometheus then sends no request.
check_scrape_token() {
  [[ ! -v SERVICE_MONITOR_TOKEN ]] || (($(tr -cd '\r\n' <"$SERVICE_MONITOR_TOKEN" | wc -c) == 0)) ||
    fail 'the token of metrics.secret ends in a line break, so the ServiceMonitor cannot scrape: write it without one, as with --from-literal'
}

# chart STEP FLAG...
chart() {
  local list flags=(--cluster-id="$CLUSTER_ID")
  for list in brokers voters; do flags+=("--$list=$(ids $list | paste -sd,)"); done
  gregor chart "$@" "${flags[@]}"
}

# restarts POOL. The file has the checksum of the pod template, or nothing if Kubernetes replaces no pod.
restarts() { [[ -s /etc/gregor/$1-revision ]] && ! cmp -s {/etc/gregor,"$installed"}/"$1-revision"; }

before() {
  local pool leaving flags=()
  check_values
  check_passwords
  check_scrape_token
  for pool in broker controller; do
    if restarts $pool; then flags+=("--restarts-${pool}s"); fi
  done
  leaving=$(chart before "${flags[@]}")
  [[ -n $leaving ]] || return 0
  gregor cluster drain "$leaving" || fail "refused: the brokers $leaving cannot be drained"
  gregor cluster drain "$leaving" --execute
}

# The keys of a Secret contain no character that YAML would need escaped.
declared_users() {
  local file
  echo 'users: ['
  for file in $(password_files); do
    echo "  {name: \"${file##*/}\", passwordFile: \"$file\", keepManualPassword: true},"
  done
  echo ']'
}

# apply_declared FLAG... gives up after a few tries, because the cluster may reject a declared topic or ACL for good.
apply_declared() {
  local pause
  { cat /etc/gregor/declared.yaml && declared_users; } >/tmp/declared.yaml
  (($# > 0)) || grep -q '{' /tmp/declared.yaml || return 0
  for pause in 1 2 4 8 0; do
    ! gregor apply /tmp/declared.yaml --keep-layout --execute "$@" || return 0
    sleep $pause
  done
  fail 'correct the values topics, acls, prune and confirm, or the Secret of auth.secret'
}

after() {
  check_passwords
  chart after
  apply_declared "$@"
  check_scrape_token # last, because the cluster works without it
}

"$@"
