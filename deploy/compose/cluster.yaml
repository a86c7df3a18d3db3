# Three nodes, each a broker and a controller, without TLS or logins. Build the image first, with `make image`.
# Clients on this machine connect to localhost:9092 to 9094, and other services of this file to kafka-1:19092.
name: gregor-cluster

x-node: &node
  image: localhost/gregor:${TAG:-dev}
  stop_grace_period: 1m

x-environment: &environment
  CLUSTER_ID: ${CLUSTER_ID:-Z3JlZ29yLWNvbXBvc2UtMw} # `gregor random-uuid` prints a new one
  KAFKA_PROCESS_ROLES: broker,controller
  # A dynamic quorum, in which nodes with lost volumes cannot begin a second cluster.
  KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: kafka-1:9093,kafka-2:9093,kafka-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: HOST://:9092,CONTAINERS://:19092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,CONTAINERS:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: CONTAINERS
  # Each partition has three replicas, so the cluster works while one node is down.
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 3
  KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 3
  KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 2
  KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR: 3
  KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: 2
  # For the web console on localhost:9080, add "127.0.0.1:9080:9080" to the ports of one node, and:
  # KAFKA_GREGOR_CONSOLE_LISTENER: :9080
  # KAFKA_GREGOR_CONSOLE_ALLOW_ANONYMOUS: "true"
  # For a schema registry on localhost:8081 and kafka-1:8081, add "127.0.0.1:8081:8081" to the ports of one node, and:
  # KAFKA_GREGOR_REGISTRY_LISTENER: :8081

services:
  kafka-1:
    <<: *node
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data-1:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,CONTAINERS://kafka-1:19092,CONTROLLER://kafka-1:9093
  kafka-2:
    <<: *node
    ports: ["127.0.0.1:9093:9092"]
    volumes: ["data-2:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9093,CONTAINERS://kafka-2:19092,CONTROLLER://kafka-2:9093
  kafka-3:
    <<: *node
    ports: ["127.0.0.1:9094:9092"]
    volumes: ["data-3:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9094,CONTAINERS://kafka-3:19092,CONTROLLER://kafka-3:9093

volumes:
  data-1:
  data-2:
  data-3:
