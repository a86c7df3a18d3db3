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
  [[ -z $token ]] || echo "gregor.http.metrics.token=$token"
  [[ -z $login ]] || printf 'listener.name.%s.plain.sasl.jaas.config=%s\n' internal "$login" controller "$login"
}

# A key store is one file, and the Secret has two. ..data is one version of the Secret, also while it changes.
write_keystore() {
  (cd /etc/gregor-tls/..data && cat tls.key && echo && cat tls.crt) >/tmp/keystore.new || return
  cmp -s /tmp/keystore.new /tmp/keystore.pem || mv /tmp/keystore.new /tmp/keystore.pem
}

lowercase_hex() { tr '[:upper:]' '[:lower:]' | od -An -v -tx1 | tr -d '\n'; }

# check_certificate HOST... fails unless the certificate has each name. A node with a wrong name would become ready,
# because it can connect to the others, and an upgrade would go on. The image has no openssl, so this searches the
# certificate's bytes for an alternative name: the tag 0x82, the length, and the name.
check_certificate() {
  local key bytes host name
  for key in tls.key tls.crt ca.crt; do
    [[ -s /etc/gregor-tls/$key ]] || fail "add the key \"$key\" to the Secret of tls.secret"
  done
  bytes=$(awk '/END CERTIFICATE/ { exit } begun { print $1 } /BEGIN CERTIFICATE/ { begun = 1 }' /etc/gregor-tls/tls.crt |
    tr -d '\r' | base64 -d | lowercase_hex) || bytes=
  [[ -n $bytes ]] || fail 'tls.crt in the Secret of tls.secret must be a certificate in the format PEM'
  for host; do
    for name in "$host" "*.${host#*.}"; do
      [[ ! $bytes =~ \ 82(\ 81)?$(printf '%b%s' "\\x$(printf %02x ${#name})" "$name" | lowercase_hex) ]] || continue 2
    done
    fail "the certificate in the Secret of tls.secret is not valid for $host: issue one with the alternative names $BOOTSTRAP and *.$DOMAIN"
  done
}

mkdir -p /tmp/gregor
cp /etc/gregor/client.properties /tmp/gregor/cluster.properties
token=
if [[ -d /etc/gregor-metrics ]]; then
  token=$(tr -d '\r' </etc/gregor-metrics/token) || fail 'add the key "token" to the Secret of metrics.secret'
  [[ $token =~ ^[-+/=._~[:alnum:]]+$ ]] || fail 'the token of metrics.secret must be one line of letters, digits and -+/=._~'
fi
login=
if [[ -d /etc/gregor-users ]]; then
  password=$(tr -d '\r' </etc/gregor-users/node) || fail 'add the key "node" to the Secret of auth.secret'
  [[ $password =~ ^[-+/=._[:alnum:]]+$ ]] || fail 'the password of "node" may have only letters, digits and -+/=._'
  login="org.apache.kafka.common.security.plain.PlainLoginModule required username=\"node\" password=\"$password\""
  echo "sasl.jaas.config=$login;" >>/tmp/gregor/cluster.properties
  login+=" user_node=\"$password\";"
fi
