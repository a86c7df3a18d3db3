# shellcheck shell=bash
# The start of the nodes and of the Jobs. It has the functions that both use, and writes the profile with which
# gregor's commands reach the cluster.
set -euo pipefail
umask 077

fail() { echo "$*" >&2; exit 1; }

# The file has a line "ID HOST" for each node that the values ask for.
ids() { cut -d' ' -f1 "/etc/gregor/$1"; }
hosts() { cut -d' ' -f2 "/etc/gregor/$1"; }

# http_get HOST PATH asks the HTTP port of a node. extraEnv may name a proxy, and busybox does not know no_proxy.
http_get() { timeout 5 wget -q -Y off -O - "http://$1:9404/$2" 2>/dev/null; }

# configure ID HOST ROLES prints the server.properties of a node.
configure() {
  local host=$2 roles=$3 listeners=() advertised=() IFS=,
  if [[ $roles == *broker* ]]; then
    listeners+=(CLIENT://:9092 INTERNAL://:9094)
    advertised+=("CLIENT://$host:9092" "INTERNAL://$host:9094")
  fi
  if [[ $roles == *broker* && -v EXTERNAL_HOST ]]; then
    listeners+=(EXTERNAL://:9095)
    advertised+=("EXTERNAL://${EXTERNAL_HOST//%d/$1}:$((EXTERNAL_PORT + $1))")
  fi
  if [[ $roles == *controller* ]]; then
    listeners+=(CONTROLLER://:9093)
    advertised+=("CONTROLLER://$host:9093")
    echo controller.quorum.auto.join.enable=true
  fi
  cat /etc/gregor/server.properties
  echo "node.id=$1"
  echo "process.roles=$roles"
  echo "listeners=${listeners[*]}"
  echo "advertised.listeners=${advertised[*]}"
  echo "controller.quorum.bootstrap.servers=$(hosts voters | sed 's/$/:9093/' | xargs | tr ' ' ,)"
  # A controller starts without a zone too. Doctor then says that it has not checked the quorum.
  if [[ -n ${RACK-} || ($roles == *broker* && -v RACK) ]]; then
    echo "broker.rack=${RACK:?the pod has no label with its zone: see racks in values.yaml}"
  fi
  [[ -z $token ]] || echo gregor.http.metrics.token.location=/etc/gregor-metrics/token
  [[ -z $login ]] || login_properties 0
}

# login_properties REVISION prints the keys with which the nodes log in to each other.
login_properties() { printf 'listener.name.%s.plain.sasl.jaas.config=%s revision="%d";\n' internal "$login" "$1" controller "$login" "$1"; }

# A key store is one file, and the Secret has two. ..data is one version of the Secret, also while it changes.
write_keystore() {
  (cd /etc/gregor-tls/..data && cat tls.key && echo && cat tls.crt) >/tmp/keystore.new || return
  cmp -s /tmp/keystore.new /tmp/keystore.pem || mv /tmp/keystore.new /tmp/keystore.pem
}

# check_certificate HOST... fails unless the certificate has each name. A node with a wrong name would become ready,
# because it can connect to the others, and an upgrade would go on.
check_certificate() {
  local key
  for key in tls.key tls.crt ca.crt; do
    [[ -s /etc/gregor-tls/$key ]] || fail "add the key \"$key\" to the Secret of tls.secret"
  done
  gregor chart check-certificate /etc/gregor-tls/tls.crt "$@" ||
    fail "put a certificate with the alternative names $BOOTSTRAP and *.$DOMAIN into the Secret of tls.secret"
}

# read_node_password FILE
read_node_password() {
  local password
  password=$(tr -d '\r' <"$1") || fail "add the key \"${1##*/}\" to the Secret of auth.secret"
  [[ $password =~ ^[-+/=._[:alnum:]]+$ ]] || fail "the password of \"${1##*/}\" may have only letters, digits and -+/=._"
  echo "$password"
}

# read_login sets the variable login, and writes the profile. After an error, both are unchanged.
read_login() {
  local folder password second=
  cp /etc/gregor/client.properties /tmp/profile.new || return
  if [[ -d /etc/gregor-users ]]; then
    folder=$(realpath /etc/gregor-users/..data)
    password=$(read_node_password "$folder/node") || return
    [[ ! -f $folder/node.second ]] || second=$(read_node_password "$folder/node.second") || return
    login="org.apache.kafka.common.security.plain.PlainLoginModule required username=\"node\" password=\"$password\""
    echo "sasl.jaas.config=$login;" >>/tmp/profile.new
    login+=" user_node=\"$password\"${second:+ secondPassword=\"$second\"}"
  fi
  mv /tmp/profile.new /tmp/gregor/cluster.properties
}

# login_has_changed reads the Secret again.
login_has_changed() {
  local before=$login
  [[ -n $login ]] && read_login && [[ $login != "$before" ]]
}

mkdir -p /tmp/gregor
token=
if [[ -d /etc/gregor-metrics ]]; then
  token=$(tr -d '\r' </etc/gregor-metrics/token) || fail 'add the key "token" to the Secret of metrics.secret'
  [[ $token =~ ^[-+/=._~[:alnum:]]+$ ]] || fail 'the token of metrics.secret must be one line of letters, digits and -+/=._~'
fi
login=
read_login
