#!/bin/bash
# Without arguments, this backs the cluster up. Arguments are a command of gregor that reads the backup, such as
# "restore --execute" or "backup list".
# shellcheck source=deploy/helm/gregor/files/common.sh
. /etc/gregor/common.sh

(($# == 0)) || exec gregor "$@" --from "$BACKUP_PLACE"

# Kubernetes sends its signal only to the first process.
trap 'kill $! 2>/dev/null; wait; exit 1' TERM
gregor backup --to "$BACKUP_PLACE" --execute &
wait $! # a run with gaps fails the Job here, and nothing is pruned
[[ -z $BACKUP_KEEP ]] || exec gregor backup prune --from "$BACKUP_PLACE" --keep "$BACKUP_KEEP" --execute
