#!/bin/bash
# Runs the mirror. The profile "source" also serves the commands that an operator runs in this pod.
# shellcheck source=deploy/helm/gregor/files/common.sh
. /etc/gregor/common.sh

{
  if [[ -d /etc/gregor-source ]]; then
    cat /etc/gregor-source/source.properties || fail 'add the key "source.properties" to the Secret of mirror.secret'
  fi
  printf '\n\nbootstrap.servers=%s\n' "$MIRROR_SOURCE"
} >/tmp/gregor/source.properties

# The mirror ends if a cluster does not answer at its start, and a pod that crashes can fail `helm install --wait`.
trap 'kill $! 2>/dev/null; wait; exit' TERM
while :; do
  GREGOR_METRICS_TOKEN=$token gregor mirror run --source source "$@" &
  mirror=$!
  while kill -0 $mirror 2>/dev/null && ! login_has_changed; do sleep 5; done
  kill $mirror 2>/dev/null || true # it reads the nodes' password only at its start
  wait $mirror || (($? != 2)) || exit 2 # no repetition cures wrong arguments
  sleep 5 &
  wait $!
done
