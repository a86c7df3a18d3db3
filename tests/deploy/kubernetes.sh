#!/usr/bin/env bash
# Runs the Helm chart on a real Kubernetes, under the policy "restricted". A client writes during each step, and
# every acknowledged record is read at the end.
#
#   tests/deploy/kubernetes.sh [upgrade] [combined] [split] [protected] [small] [extras] [spread] [recovery] [backup] [mirror] [year]
#   make deploy-test ONLY=kubernetes CASES='split backup'
# shellcheck source=tests/deploy/lib.sh
. "$(dirname "$0")/lib.sh"
if ! isolated; then
  install_kubernetes
  prepare_image
  isolate 10800 "$@"
fi
# shellcheck source=tests/deploy/kubernetes/cluster.sh
. tests/deploy/kubernetes/cluster.sh
# shellcheck source=tests/deploy/kubernetes/cases.sh
. tests/deploy/kubernetes/cases.sh
# shellcheck source=tests/deploy/kubernetes/first_year.sh
. tests/deploy/kubernetes/first_year.sh

step 'start Kubernetes'
start_podman
build_image
podman save -q -o "$work/image.tar" "$image"
start_kubernetes
ctr -n k8s.io images import "$work/image.tar" >/dev/null
ctr -n k8s.io images tag "$image" "$image-next" >/dev/null
trap '(($? == 0)) || show_state' EXIT
read -ra names <<<"${*:-${CASES:-upgrade combined split protected small extras spread recovery backup mirror year}}"
for name in "${names[@]}"; do "test_$name"; done
