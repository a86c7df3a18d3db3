#!/bin/bash
# The readiness probe. It decides only when Kubernetes may stop pods, because the Services ignore readiness.
#
# Up to 1.36, an update stops the next pod when the higher ones are ready, also if a lower one is down. From 1.37 on, it
# also stops every unready pod of the old version at once. So /insyncz alone is unsafe: without a controller, all nodes
# fail it together while they still serve. The probe therefore has two states:
#
#   starting  The pod becomes ready when it and all lower pods are in sync.
#   ready     The pod becomes unready only if it is the only one of its StatefulSet that is not in sync.
#
# The file has the state, and the time since which the state is about to change.
state_file=/tmp/readiness

# The first delay exceeds the second plus three failed probes. So a higher pod that has fallen behind is unready before
# a starting pod lets the update go on.
starting_seconds=15
behind_seconds=6

# in_sync HOST. The program timeout would leave a process behind, which the server as process 1 never collects.
in_sync() {
  local answer='' page
  exec {page}< <(exec wget -q -Y off -O - "http://$1:9404/insyncz" 2>/dev/null)
  read -r -t 3 -u "$page" answer
  kill $! 2>/dev/null
  wait $!
  exec {page}<&-
  [[ $answer == ok ]]
}

# peers_in_sync lower|all
peers_in_sync() {
  local id host list=brokers
  [[ $ROLES != controller ]] || list=voters
  while read -r id host; do
    if ((id == FIRST_ID + INDEX)); then
      [[ $1 == all ]] || return 0
    elif ! in_sync "$host"; then
      echo "node $id is not in sync"
      return 1
    fi
  done <"/etc/gregor/$list"
}

probe_starting() {
  in_sync 127.0.0.1 || { echo 'the node is not in sync: /insyncz has the reason'; return 1; }
  since=${since:-$now}
  ((now - since >= starting_seconds)) || { echo 'the node is in sync, and becomes ready within seconds'; return 1; }
  peers_in_sync lower || return
  state=ready since=
}

probe_ready() {
  if in_sync 127.0.0.1 || ! peers_in_sync all; then
    since=
    return 0
  fi
  since=${since:-$now}
  ((now - since < behind_seconds)) || state=starting since=0
}

probe() {
  local state since now=$EPOCHSECONDS
  read -r state since <"$state_file"
  if [[ $state == ready ]]; then probe_ready; else probe_starting; fi
  echo "${state:-starting} $since" >"$state_file"
  [[ $state == ready ]]
}

probe
