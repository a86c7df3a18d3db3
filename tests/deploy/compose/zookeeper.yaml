# In the style of confluentinc/cp-kafka before KRaft: one broker, a ZooKeeper, and the flags of Kafka 3.
services:
  zookeeper:
    image: ${IMAGE}
    command: zookeeper-server-start # only opens the port
    stop_signal: SIGKILL
    healthcheck:
      test: nc -z localhost 2181
  kafka:
    image: ${IMAGE}
    depends_on: [zookeeper]
    ports: ["9092:9092"]
    volumes: ["data:/var/lib/kafka/data"]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    healthcheck:
      test: kafka-broker-api-versions --bootstrap-server localhost:9092
  topics:
    image: ${IMAGE}
    profiles: [job]
    entrypoint: [/bin/sh, -c]
    command: ["echo hello | kafka-console-producer --broker-list kafka:29092 --topic from-job"]
volumes:
  data:
