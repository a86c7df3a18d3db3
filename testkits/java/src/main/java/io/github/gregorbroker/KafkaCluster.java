package io.github.gregorbroker;

import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * A running cluster with temporary data on free ports. It ends at {@link #close}, or with the JVM.
 *
 * <p>Nodes are numbered from 1. Threads may share a cluster. Its methods throw {@link GregorException}.
 *
 * @see GregorTest
 */
public final class KafkaCluster implements AutoCloseable {
    /** The peer that stands for all clients in {@code cut} and {@code slow}. */
    public static final int CLIENTS = 0;

    private final Session session;
    private final Map<String, String> addresses;

    private KafkaCluster(List<String> flags) {
        session = new Session(flags);
        addresses = session.awaitAddresses();
    }

    /** Starts a cluster of one node. */
    public static KafkaCluster start() {
        return builder().start();
    }

    /** Returns a builder for a cluster with options. */
    public static Builder builder() {
        return new Builder();
    }

    /** Returns the brokers as {@code host:port}, with commas, in the order of the nodes. */
    public String bootstrapServers() {
        return addresses.get("bootstrapServers");
    }

    /** Returns the schema registry, which a healthy node serves. */
    public String schemaRegistryUrl() {
        return addresses.get("schemaRegistryUrl");
    }

    /** Returns the PEM file that clients must trust, if the cluster uses TLS. */
    public Optional<Path> caFile() {
        return Optional.ofNullable(addresses.get("caFile")).map(Path::of);
    }

    /** Returns the last lines of the nodes' log. */
    public String log() {
        return session.log();
    }

    /** Creates a topic with up to three replicas, and waits until all running nodes know its leaders. */
    public void createTopic(String topic, int partitions) {
        createTopic(topic, partitions, 0, Map.of());
    }

    /** Creates a topic with configurations. A number that is 0 means the cluster's default. */
    public void createTopic(String topic, int partitions, int replicas, Map<String, String> configs) {
        session.request(
                "createTopic",
                Map.of("topic", topic, "partitions", partitions, "replicas", replicas, "configs", configs));
    }

    /** Returns the node that leads a partition. After {@link #kill}, it waits for the election. */
    public int leader(String topic, int partition) {
        return Integer.parseInt(session.request("leader", Map.of("topic", topic, "partition", partition)).get("node"));
    }

    /** Shuts a node down cleanly. */
    public void stop(int node) {
        session.request("stop", Map.of("node", node));
    }

    /** Crashes a node, as SIGKILL does. */
    public void kill(int node) {
        session.request("kill", Map.of("node", node));
    }

    /** Starts a node with its data and address. A running node is stopped first. */
    public void restart(int node) {
        session.request("restart", Map.of("node", node));
    }

    /** Silently stops all traffic of a node. */
    public void cut(int node) {
        session.request("cut", Map.of("node", node));
    }

    /** Silently stops the traffic between a node and another node or {@link #CLIENTS}. */
    public void cut(int node, int peer) {
        session.request("cut", Map.of("node", node, "peer", peer));
    }

    /** Delays each direction of all links of a node. */
    public void slow(int node, Duration delay) {
        session.request("slow", Map.of("node", node, "ms", delay.toMillis()));
    }

    /** Delays each direction between a node and another node or {@link #CLIENTS}. */
    public void slow(int node, Duration delay, int peer) {
        session.request("slow", Map.of("node", node, "ms", delay.toMillis(), "peer", peer));
    }

    /** Carries out the next write, but closes its connection instead of answering. It does not work with TLS. */
    public void loseAnswer() {
        session.request("loseAnswer", Map.of());
    }

    /** Undoes {@code cut}, {@code slow} and {@code loseAnswer}. */
    public void heal() {
        session.request("heal", Map.of());
    }

    /** Waits up to a minute until all replicas on running nodes are in sync. */
    public void waitInSync() {
        session.request("waitInSync", Map.of());
    }

    /** Moves the nodes' clock for retention and expiry forward. */
    public void advanceClock(Duration by) {
        session.request("advanceClock", Map.of("ms", by.toMillis()));
    }

    /** Ends the cluster and deletes its data. The first call throws if the process had failed. */
    @Override
    public void close() {
        session.close();
    }

    /** The options of a cluster. */
    public static final class Builder {
        private final List<String> flags = new ArrayList<>();

        private Builder() {}

        /** Sets the number of nodes, which is 1 by default. */
        public Builder nodes(int count) {
            return with("--nodes=" + count);
        }

        /** Adds a topic with up to three replicas. */
        public Builder topic(String name, int partitions) {
            return with("--topic=" + name + ":" + partitions);
        }

        /** Adds a user for SCRAM-SHA-256 and SCRAM-SHA-512. All clients must then log in. */
        public Builder user(String name, String password) {
            return with("--user=" + name + ":" + password);
        }

        /** Makes the brokers and the schema registry use TLS. */
        public Builder tls() {
            return with("--tls");
        }

        /** Sets one of Kafka's server properties on all nodes. */
        public Builder property(String key, Object value) {
            return with("--override=" + key + "=" + value);
        }

        /** Gives node 1 a fixed address, such as {@code localhost:9092}. The others get the next ports. */
        public Builder listen(String address) {
            return with("--listen=" + address);
        }

        /** Starts a new cluster, and waits until it serves. */
        public KafkaCluster start() {
            return new KafkaCluster(flags);
        }

        Builder with(String flag) {
            flags.add(flag);
            return this;
        }
    }
}
