# One node, without TLS or logins. Build the image first, with `make image`.
# Clients on this machine connect to localhost:9092, and other services of this file to kafka:19092.
name: gregor-single
services:
  kafka:
    image: localhost/gregor:${TAG:-dev}
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data:/var/lib/kafka/data"]
    stop_grace_period: 1m
    environment:
      KAFKA_LISTENERS: HOST://:9092,CONTAINERS://:19092,CONTROLLER://localhost:9093
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,CONTAINERS://kafka:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,CONTAINERS:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: CONTAINERS
      # For the web console on localhost:9080, add "127.0.0.1:9080:9080" to the ports, and:
      # KAFKA_GREGOR_CONSOLE_LISTENER: :9080
      # KAFKA_GREGOR_CONSOLE_ALLOW_ANONYMOUS: "true"
      # For a schema registry on localhost:8081 and kafka:8081, add "127.0.0.1:8081:8081" to the ports, and:
      # KAFKA_GREGOR_REGISTRY_LISTENER: :8081
volumes:
  data:
