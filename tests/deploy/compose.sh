#!/usr/bin/env bash
# Runs the files of deploy/compose, and files in the styles of the images that gregor's image replaces.
# A client outside writes records, and reads them after all containers were replaced.
# FILES='single bitnami-secure' runs some of the files.
# shellcheck source=tests/deploy/lib.sh
. "$(dirname "$0")/lib.sh"
if ! isolated; then
  install_podman
  install_packages curl
  install_conda compose docker-compose
  command -v keytool >/dev/null || install_packages default-jre-headless
  prepare_image
  isolate 900 "$@"
fi
start_podman
build_image
start_docker_api
export IMAGE=$image SECRETS=$work/secrets TAG=dev

create_secrets() (
  mkdir "$SECRETS"
  cd "$SECRETS"
  local java=(-J-XX:TieredStopAtLevel=1 -noprompt -storetype JKS -storepass store-secret -alias kafka)
  keytool -genkeypair "${java[@]}" -keystore kafka.keystore.jks -keypass store-secret -keyalg EC -dname CN=kafka -ext san=dns:kafka,dns:localhost
  keytool -exportcert "${java[@]}" -keystore kafka.keystore.jks -file kafka.crt
  keytool -importcert "${java[@]}" -keystore kafka.truststore.jks -file kafka.crt
  echo store-secret >credentials
  echo 'KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="alice-secret"; };' >jaas.conf
  cat >client.properties <<PROPERTIES
security.protocol=SASL_SSL
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="alice-secret";
ssl.truststore.location=$SECRETS/kafka.truststore.jks
ssl.truststore.password=store-secret
PROPERTIES
  sed s/alice-secret/wrong/ client.properties >wrong.properties
  chmod -R go+rX .
)

compose() {
  docker-compose -p "$name" -f "$file" "$@" >"$work/output" 2>&1 </dev/null || fail "docker-compose $*: $(cat "$work/output")"
}
client() { "$BINARY" "$@" -b localhost:9092 "${login[@]}"; }
has_records() { [[ $(client consume orders | sort -n) == "$(seq "$1")" ]]; }
show_logs() { podman ps -aq | xargs -r -n 1 podman logs --names --tail 30; }

up() {
  local container
  compose up -d
  for container in $(podman ps -aq); do await 60 podman healthcheck run "$container"; done
}

check_job() {
  compose run --rm topics
  await 60 client topic describe from-job
}

# No systemd runs the health check for which the job waits.
has_topic_of_job() { podman healthcheck run "$name-kafka-1" && client topic describe payments; }

# The manual has a service that creates topics.
check_manual() {
  compose exec -T kafka gregor topic describe orders -b kafka:19092
  {
    echo services:
    sed -n '/^  topics:/,/command:/p' docs/guide/containers.md
  } >"$work/manual.yaml"
  compose -f "$work/manual.yaml" run --rm topics &
  await 60 has_topic_of_job
  wait $!
}

check_login() {
  local output
  output=$("$BINARY" topic list --command-config "$SECRETS/wrong.properties" 2>&1) && fail 'a wrong password was accepted'
  [[ $output == *password* ]] || fail "a wrong password gave: $output"
  output=$(podman ps -q | xargs -n 1 podman logs 2>&1)
  [[ $output != *-secret* ]] || fail 'the log has a password'
}

# Each port that the node has opened answers a request without credentials with no name.
check_strangers() {
  local container=$name-kafka-1 address port
  address=$(podman inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "$container")
  is 401 curl -s -m 20 --noproxy '*' -o /dev/null -w '%{http_code}' "http://$address:9404/metrics"
  for port in $(podman exec "$container" netstat -ltn | awk '/LISTEN/ { sub(/.*:/, "", $4); print $4 }'); do
    names_nothing "$address:$port" 'orders|readers|alice'
  done
}

has_three_voters() { [[ $(client quorum | grep -cE ' (leader|follower) ') == 3 ]]; }

check_loss_of_node() {
  await 60 has_three_voters
  await 60 client doctor
  compose stop kafka-2
  seq 101 200 | client produce orders >/dev/null
  await 60 has_records 200
}

# Two nodes with empty volumes are a majority, but must wait for the third, which has the metadata.
check_loss_of_two_volumes() {
  compose down
  podman volume rm "${name}_data-1" "${name}_data-2" >/dev/null
  compose up -d kafka-1 kafka-2
  await 60 bash -c "podman logs $name-kafka-1-1 2>&1 | grep 'waiting before it is formatted'"
}

check() {
  local count=100
  up
  client topic create orders --partitions 3 >/dev/null
  seq 100 | client produce orders >/dev/null
  [[ $(client consume orders --group readers 2>/dev/null | wc -l) == 100 ]] || fail 'the group has not read 100 records'
  case $name in
    single) check_manual ;;
    cluster) check_loss_of_node; count=200 ;;
    *-secure) check_login; check_strangers ;;
    *) check_job ;;
  esac
  compose down
  up
  await 60 has_records "$count"
  [[ $name != cluster ]] || check_loss_of_two_volumes
  compose down --volumes
}

create_secrets >"$work/output" 2>&1 || fail "$(cat "$work/output")"
trap '(($? == 0)) || show_logs' EXIT
for name in ${FILES:-single cluster apache confluent bitnami zookeeper apache-secure confluent-secure bitnami-secure}; do
  step "$name"
  file=tests/deploy/compose/$name.yaml login=()
  [[ -f $file ]] || file=deploy/compose/$name.yaml
  [[ $name != *-secure ]] || login=(--command-config "$SECRETS/client.properties")
  check
done
