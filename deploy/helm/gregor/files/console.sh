#!/bin/bash
# Runs the console. It ends if no broker answers at its start, and a pod that crashes can fail `helm install --wait`.
trap 'kill $! 2>/dev/null; wait; exit' TERM
while :; do
  gregor console "$@" &
  wait $! && exit
  sleep 2
done
