#!/usr/bin/env bash
# Builds the archive and the packages for this machine. In a container with systemd, it then installs, runs, kills,
# backs up, upgrades and removes the deb and the rpm, with the commands of docs/guide/systemd.md.
# DIST names a folder with these three files and their checksums.txt, to test instead.
# shellcheck source=tests/deploy/lib.sh
. "$(dirname "$0")/lib.sh"
. tests/deploy/host_tools.sh
if ! isolated; then
  install_podman
  install_packages systemd rpm curl
  if [[ -z ${DIST:-} ]]; then
    install_goreleaser
    KITS='' TARGETS=linux_$(go env GOHOSTARCH) deploy/packages/build >"$cache/packages.log" 2>&1 || fail "$(cat "$cache/packages.log")"
  fi
  isolate 600 "$@"
fi
dist=${DIST:-$PWD/.cache/dist}
properties=/etc/gregor/server.properties
metrics=/var/lib/gregor-backup/gregor-backup.prom

inside() { podman exec -i host "$@"; }
unit() { inside systemctl show --value -p "$1" gregor; }
expect() { [[ $2 == "$3" ]] || fail "$1: got '$2', want '$3'"; }
has() { inside test "$@" || fail "not true in the container: test $*"; }
journal_has() { inside journalctl -u gregor | grep "$1"; }
serves_after() { [[ $(unit MainPID) != "$1" && $(unit ActiveState) == active ]]; }
expect_records() { expect records "$(inside gregor consume orders | sha256sum)" "$(seq 1000 | sha256sum)"; }

# boot starts systemd in a container without a network. It has this machine's /usr, below an overlay that takes the writes.
boot() {
  local root=$work/root-$1 name
  mkdir -p "$root"/{etc/systemd/system,usr,root,home,var/{log,tmp,lib/dpkg/{info,updates}}}
  for name in bin sbin lib lib64; do ln -s "usr/$name" "$root/$name"; done
  echo root:x:0:0::/root:/bin/sh >"$root/etc/passwd"
  echo root:x:0: >"$root/etc/group"
  touch "$root/etc/machine-id" "$root/var/lib/dpkg/info/passwd".{list,md5sums}
  cp -R /etc/{os-release,login.defs,alternatives,pam.d,security} "$root/etc"
  dpkg-query -s passwd | grep -E '^(Package|Status|Version|Architecture|Maintainer|Description):' >"$root/var/lib/dpkg/status"
  # Of the usual boot only the journal is left: other units would load modules or change the kernel's settings.
  for name in /usr/lib/systemd/system/{sysinit,basic,sockets,timers,local-fs}.target.wants/*; do
    [[ $name == *journald.s* || $name == *'*' ]] || ln -sf /dev/null "$root/etc/systemd/system/${name##*/}"
  done
  # Without SYS_ADMIN, systemd would run the unit without its mount namespace, and say nothing.
  podman run -d -t --name host --network none --systemd always --cap-add SYS_ADMIN -v /usr:/usr:O -v "$dist:/dist:ro" -v "$work/newer:/newer:ro" \
    --rootfs "$root" /usr/lib/systemd/systemd --unit=basic.target >/dev/null
  await 60 inside systemctl is-active basic.target
  inside sh -c 'echo other >/usr/bin/kafka-topics.sh'
}

# The newer deb has another configuration file, so that dpkg must choose. rpm installs the same package again.
make_newer_deb() {
  mkdir "$work/newer"
  dpkg-deb -R "$dist"/*.deb "$work/unpacked"
  sed -i 's/^Version: /&1:/' "$work/unpacked/DEBIAN/control"
  echo '# newer' >>"$work/unpacked$properties"
  dpkg-deb -Znone -b "$work/unpacked" "$work/newer/gregor.deb" >/dev/null
}

deb_install() { inside sh -c 'dpkg -i /dist/*.deb'; }
deb_upgrade() { inside dpkg -i --force-confold /newer/gregor.deb; }
deb_remove() { inside dpkg --purge gregor; }
# rpm's database is empty, so it does not know that the dependencies are there.
rpm_install() { inside sh -c 'rpm -i --nodeps /dist/*.rpm'; }
rpm_upgrade() { inside sh -c 'rpm -U --nodeps --replacepkgs /dist/*.rpm'; }
rpm_remove() { inside rpm -e gregor; }

check_installation() {
  expect 'the unit' "$(unit ActiveState) $(unit UnitFileState)" 'inactive disabled'
  expect "$properties" "$(inside stat -c '%U:%G %a' $properties)" 'root:gregor 640'
  expect "another Kafka's script" "$(inside cat /usr/bin/kafka-topics.sh)" other
  has -s /usr/share/bash-completion/completions/gregor
  has -s /usr/share/doc/gregor/docs/guide/systemd.md
  if inside systemctl start gregor 2>/dev/null; then fail 'the unit has started without a formatted folder'; fi
  await 30 journal_has 'is not formatted'
  inside systemctl stop gregor
}

check_start() {
  local pid
  inside runuser -u gregor -- gregor format -c $properties -t "$(inside gregor random-uuid)" --standalone
  inside systemctl enable --now gregor
  # No retry: systemctl returns only when the node serves.
  inside curl -fsS http://localhost:9404/readyz
  expect status "$(unit StatusText)" 'Serving as node 1'
  inside gregor topic create orders --partitions 1
  seq 1000 | inside gregor produce orders
  expect 'the script' "$(inside /usr/lib/gregor/bin/kafka-topics.sh --bootstrap-server localhost:9092 --list)" orders
  pid=$(unit MainPID)
  expect user "$(inside stat -c %U "/proc/$pid")" gregor
  expect sandbox "$(inside grep -E '^(CapBnd|NoNewPrivs):' "/proc/$pid/status" | xargs)" 'CapBnd: 0000000000000000 NoNewPrivs: 1'
  expect 'the root of the node' "$(inside findmnt -N "$pid" -n -o VFS-OPTIONS / | tail -n 1 | cut -d, -f1)" ro
}

check_kill() {
  local pid
  pid=$(unit MainPID)
  inside sh -c "kill -9 $pid"
  await 90 serves_after "$pid"
  expect_records
}

backup_metric() { inside sed -n "s/^gregor_backup_$1\({.*}\)\? //p" $metrics; }
set_backup() { inside sed -i "s|^BACKUP_$1=.*|BACKUP_$1=$2|" /etc/gregor/backup.env; }
back_up() { inside systemctl reset-failed && inside systemctl start gregor-backup; } # systemd limits the rate of starts
count_runs() { inside gregor backup list --from /mnt/backup/kafka | tail -n +2 | wc -l; }

check_backup() {
  local time
  expect 'the timer' "$(inside systemctl is-enabled gregor-backup.timer)" disabled
  expect backup.env "$(inside stat -c '%U:%G %a' /etc/gregor/backup.env)" 'root:gregor 640'
  refuses failed back_up # without a place
  expect 'the time without a backup' "$(backup_metric last_complete_timestamp_seconds)" 0

  inside install -d -o gregor -g gregor /mnt/backup/kafka
  set_backup PLACE /mnt/backup/kafka
  back_up
  back_up
  expect 'runs without BACKUP_KEEP' "$(count_runs)" 2
  set_backup KEEP 0s
  back_up
  expect 'runs with BACKUP_KEEP' "$(count_runs)" 1
  time=$(backup_metric last_complete_timestamp_seconds)
  ((time > 0)) || fail 'the metrics have no complete run'
  expect 'the greatest age' "$(backup_metric max_age_seconds)" 10800
  expect 'the modes of the metrics' "$(inside stat -c %a ${metrics%/*} $metrics | xargs)" '755 644'

  set_backup OPTIONS '"-b localhost:1 --timeout 1s"'
  set_backup MAX_AGE 1s
  refuses failed back_up
  expect 'the metrics after a failed run' "$(backup_metric last_complete_timestamp_seconds) $(backup_metric max_age_seconds)" "$time 1"
  set_backup PLACE s3:/mistyped
  refuses failed back_up
  expect 'the time without a readable place' "$(backup_metric last_complete_timestamp_seconds)" "$time"

  inside gregor topic delete orders
  await 60 inside runuser -u gregor -- gregor restore orders --from /mnt/backup/kafka --execute
  expect_records
  inside systemctl enable --now gregor-backup.timer
}

mirror_unit() { inside systemctl show --value -p "$1" gregor-mirror; }
has_copy() { [[ $(inside gregor consume copied) == hello ]]; }

check_mirror() {
  expect 'the mirror' "$(inside systemctl is-enabled gregor-mirror)" disabled
  expect mirror.env "$(inside stat -c '%U:%G %a' /etc/gregor/mirror.env)" 'root:gregor 640'
  inside sed -i 's|^MIRROR_SOURCE=.*|MIRROR_SOURCE=localhost:19092|' /etc/gregor/mirror.env
  inside systemctl enable --now gregor-mirror # before its source
  inside systemd-run --quiet --unit old gregor --listen localhost:19092 --data /tmp/old
  await 60 inside gregor topic create copied -b localhost:19092
  echo hello | inside gregor produce copied -b localhost:19092
  await 60 has_copy
  inside gregor mirror promote --source localhost:19092 --execute
  inside systemctl stop gregor-mirror old
  expect 'the stop of the mirror' "$(mirror_unit Result)" success
}

check_upgrade() {
  local pid
  pid=$(unit MainPID)
  inside mkdir -p /mnt/disk2/gregor /etc/default /etc/systemd/system/gregor.service.d
  inside chown gregor: /mnt/disk2/gregor
  inside sed -i 's|^log.dirs=.*|&,/mnt/disk2/gregor|' $properties
  "$1_upgrade"
  inside grep -q disk2 $properties || fail 'the upgrade has replaced the configuration'
  expect 'the unit' "$(unit MainPID) $(unit UnitFileState)" "$pid enabled"
}

check_second_disk() {
  inside systemctl stop gregor
  expect 'the stop' "$(unit Result) $(unit ExecMainStatus)" 'success 0'
  inside runuser -u gregor -- gregor format -c $properties -t "$(inside sed -n 's/^cluster.id=//p' /var/lib/gregor/meta.properties)" --standalone --ignore-formatted
  printf '[Service]\nReadWritePaths=/mnt/disk2/gregor\n' | inside tee /etc/systemd/system/gregor.service.d/override.conf >/dev/null
  echo 'GREGOR_OPTIONS=--log-format json' | inside tee /etc/default/gregor >/dev/null
  inside systemctl daemon-reload
  inside systemctl start gregor
  await 30 journal_has '"msg":"Kafka Server started"'
  inside gregor logdir move orders --broker 1 --to /mnt/disk2/gregor
  await 60 inside test -d /mnt/disk2/gregor/orders-0
  expect_records
}

check_removal() {
  "$1_remove"
  expect 'the unit' "$(unit MainPID) $(unit LoadState)" '0 not-found'
  has ! -e /usr/bin/gregor -a ! -e /usr/lib/gregor -a ! -L /etc/systemd/system/multi-user.target.wants/gregor.service
  has ! -L /etc/systemd/system/timers.target.wants/gregor-backup.timer -a -d /mnt/backup/kafka/gregor-backup
  has ! -L /etc/systemd/system/multi-user.target.wants/gregor-mirror.service
  has -s /var/lib/gregor/meta.properties -a -d /var/lib/gregor/__cluster_metadata-0 -a -d /mnt/disk2/gregor/orders-0
  expect "another Kafka's script" "$(inside cat /usr/bin/kafka-topics.sh)" other
}

# check_init starts the service from the files of gregor init, which must use the package's folders.
check_init() {
  local admin=(--command-config /root/prod/admin/client.properties)
  inside gregor init /root/prod --nodes localhost >/dev/null
  inside sh -c 'install -o gregor -g gregor -m 600 /root/prod/localhost/* /etc/gregor/'
  inside systemctl enable --now gregor
  inside gregor topic create orders "${admin[@]}"
  await 60 inside gregor doctor "${admin[@]}"
  has -s /var/lib/gregor/meta.properties
  has -s /var/log/gregor/audit.log
  inside systemctl stop gregor
  inside mv /var/lib/gregor /var/lib/not-mounted
  if inside systemctl start gregor 2>/dev/null; then fail 'the unit has started without its data'; fi
  await 30 journal_has 'this node has run before'
  inside systemctl stop gregor
  inside mv -T /var/lib/not-mounted /var/lib/gregor
  "$1_remove"
  has -s /var/lib/gregor/meta.properties
}

step 'checksums and archive'
(cd "$dist" && sha256sum -c checksums.txt)
expect 'files with a checksum' "$(grep -cE '\.(deb|rpm|tar\.gz)$' "$dist/checksums.txt")" 3
mkdir "$work/archive"
tar -C "$work/archive" --strip-components 1 -xf "$dist"/*.tar.gz
"$work/archive/gregor" version
ls "$work"/archive/{LICENSE,CHANGELOG.md,licenses/go/LICENSE,completions/gregor.{bash,zsh,fish},deploy/systemd/gregor.service,docs/guide/systemd.md} >/dev/null
grep -rHoP --include='*.md' --exclude-dir=licenses '\]\(\K[\w./-]+(?=[#)])' "$work/archive" | while IFS=: read -r page link; do
  [[ -e ${page%/*}/$link ]] || fail "$page links to $link, which the archive lacks"
done
[[ $(<"$dist/checksums.txt") != *'~'* ]] || fail 'GitHub would rename a file with ~ in its name'

start_podman
make_newer_deb
trap '(($? == 0)) || inside journalctl -n 40 --no-pager' EXIT
for format in deb rpm; do
  step "$format: install and start"
  boot $format
  "${format}_install"
  check_installation
  check_start
  step "$format: kill -9"
  check_kill
  step "$format: backup and restore"
  check_backup
  step "$format: mirror"
  check_mirror
  step "$format: upgrade, and a second disk"
  check_upgrade $format
  check_second_disk
  step "$format: remove"
  check_removal $format
  podman rm -f -t 0 host >/dev/null
  step "$format: gregor init"
  boot $format-init
  "${format}_install"
  check_init $format
  podman rm -f -t 0 host >/dev/null
done
