# shellcheck shell=bash
# Functions for the parts of `make deploy-test`. A part has this form:
#
#   . "$(dirname "$0")/lib.sh"
#   if ! isolated; then        # with the network
#     install_podman
#     prepare_image
#     isolate 600 "$@"         # runs the part again in new namespaces, and exits
#   fi
#   start_podman               # with loopback only
#   build_image
#
# The working directory is the root of the repository. In the namespaces, $work is an empty folder.
set -euo pipefail
part=$(realpath "$0")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
cache=$PWD/.cache/deploy
work=${DEPLOY_TEST_WORK:-}
image=localhost/gregor:dev
mkdir -p "$cache"

step() { echo "-- $*"; }
fail() { echo "FAIL: $*" >&2; exit 1; }

# await SECONDS COMMAND... repeats the command until it succeeds. It prints the output only if time runs out.
await() {
  local deadline=$((SECONDS + $1)) output
  shift
  until output=$("$@" 2>&1); do
    ((SECONDS < deadline)) || fail "timeout: $*"$'\n'"$output"
    sleep 0.5
  done
}

# is TEXT COMMAND... passes if the command prints the text.
is() { [[ $("${@:2}") == "$1" ]] || { echo "$2 is not $1, but $("${@:2}")" >&2; false; }; }

# refuses TEXT COMMAND... passes if the command fails with the text.
refuses() {
  local output
  ! output=$("${@:2}" 2>&1) || fail "was not refused: ${*:2}"
  [[ $output == *"$1"* ]] || fail "${*:2} did not say '$1': $output"
}

# names_nothing HOST:PORT EXPRESSION fails if a page of the port matches, with or without TLS. It sends no credentials.
names_nothing() {
  local pages
  pages=$(curl -skL -m 5 --noproxy '*' {http,https}"://$1/"{,metrics,'livez?verbose',readyz,insyncz,debug/pprof/heap,topics,subjects} | tr -d '\0' || true)
  ! grep -aE "$2" <<<"$pages" || fail "$1 gives a name to a stranger"
}

# install_packages NAME... installs the Debian packages that are missing.
install_packages() {
  local name missing=()
  for name; do
    [[ $(dpkg-query -W -f '${db:Status-Status}' "$name" 2>/dev/null) == installed ]] || missing+=("$name")
  done
  ((${#missing[@]} > 0)) || return 0
  apt-get -qq update
  DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=300 install --no-install-recommends "${missing[@]}" >/dev/null
}

# install_conda FOLDER PACKAGE... installs packages of conda-forge, and adds $cache/FOLDER/bin to PATH.
install_conda() {
  local prefix=$cache/$1
  shift
  if [[ $(cat "$prefix/installed" 2>/dev/null) != "$*" ]]; then
    command -v micromamba >/dev/null || fail "install micromamba, which this part needs for: $*"
    rm -rf "$prefix"
    micromamba create -q -y -r "$cache/mamba" -p "$prefix" --override-channels -c conda-forge "$@"
    echo "$*" >"$prefix/installed"
  fi
  export PATH=$prefix/bin:$PATH
}

install_podman() { install_packages podman runc netavark aardvark-dns iptables catatonit; }

install_kubernetes() {
  install_podman
  install_packages containerd containernetworking-plugins openssl curl jq
  install_conda kubernetes kubernetes-{server,node,client}=1.34 kubernetes-helm=4 etcd coredns
}

# prepare_image does the steps of `make image` that need the network. It sets BINARY to the image's gregor.
prepare_image() {
  deploy/image/build --files
  export BINARY=${BINARY:-$PWD/.cache/image/gregor-$(go env GOHOSTARCH)}
}

isolated() { [[ -n $work ]]; }

# isolate SECONDS ARGUMENT... runs the part again in new network, mount and PID namespaces, and exits with its
# code. The part's processes, mounts and interfaces end with the namespaces, also after a failure or the timeout.
isolate() {
  local limit=$1 code=0
  shift
  ((EUID == 0)) || fail 'this part needs root, to create namespaces'
  install_packages iproute2
  work=$(mktemp -d -t gregor.XXXXXX)
  exec {cgroups}</sys/fs/cgroup
  flock -s "$cgroups"
  trap clean_up EXIT
  DEPLOY_TEST_WORK=$work DEPLOY_TEST_NEW=1 timeout --foreground -s KILL "$limit" \
    unshare --net --mount --pid --mount-proc --kill-child "$part" "$@" {cgroups}<&- || code=$?
  ((code != 137)) || echo "FAIL: not finished after $limit s" >&2
  exit "$code"
}

clean_up() {
  # Parts that run at the same time share the cgroups of podman and containerd, so the last one removes them.
  if flock -n -x "$cgroups"; then
    find /sys/fs/cgroup -depth -type d \( -path '*/libpod_parent*' -o -path '*/k8s.io*' \) -exec rmdir {} + 2>/dev/null || true
  fi
  rm -rf "$work"
}

# start_podman configures a podman with images, volumes and networks of its own.
start_podman() {
  isolated || fail 'call isolate before start_podman'
  export CONTAINERS_CONF=$work/containers.conf CONTAINERS_STORAGE_CONF=$work/storage.conf ENGINE=podman
  export DISABLE_HC_SYSTEMD=true # no systemd runs the health checks here
  mkdir -p /var/lib/containers
  mount -t tmpfs tmpfs /var/lib/containers
  # crun refuses hybrid cgroups, and podman's default limits may be above the hard limits.
  cat >"$CONTAINERS_CONF" <<CONF
[containers]
log_driver = "k8s-file"
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "netavark"
network_config_dir = "$work/networks"
CONF
  cat >"$CONTAINERS_STORAGE_CONF" <<CONF
[storage]
driver = "overlay"
graphroot = "$work/storage"
runroot = "/run/containers/storage"
CONF
}

# build_image builds $image from the files of prepare_image.
build_image() {
  podman build -q --format docker --network none -t "$image" ".cache/image/$(go env GOHOSTARCH)" >/dev/null
}

# start_docker_api lets Docker's clients use the podman of start_podman.
start_docker_api() {
  podman system service -t 0 "unix://$work/podman.sock" 2>"$work/podman.log" &
  export DOCKER_HOST=unix://$work/podman.sock
  await 60 podman --url "$DOCKER_HOST" version
}

if [[ -n ${DEPLOY_TEST_NEW:-} ]]; then
  unset DEPLOY_TEST_NEW
  trap 'exit 130' INT TERM # process 1 ignores the signals that it does not handle
  ip link set lo up
  mount -t tmpfs tmpfs /run
  mount -t tmpfs tmpfs /dev/shm
  mount --make-rshared /
fi
