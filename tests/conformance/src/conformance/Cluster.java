package conformance;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;

import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.DescribeQuorumResponseData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.MetadataResponse;

/** The gregor processes of one test. Node ids are those of Apache's test framework: brokers from 0, separate controllers from 3000. */
public final class Cluster {
    private static final Path WORK = Path.of(System.getProperty("java.io.tmpdir"));
    private static final String JAAS = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"plain-admin\" "
        + "password=\"plain-admin-secret\" user_plain-admin=\"plain-admin-secret\" user_plain-user1=\"plain-user1-secret\";";

    private static final String APPLIED = "kafka_server_brokermetadatametrics_last_applied_record_offset";

    /**
     * The shortest time for which a cluster has no broker. gregor restarts in about 0.2 s, and Apache's test broker in 10 s.
     * ShareConsumerTest.testLeaderRestartWithoutLeadershipChange* needs an outage in which the client drops its metadata
     * (KIP-899) and its reconnect backoff for the broker ends. After a shorter one, the client fails its own request with a
     * DisconnectException and sends nothing.
     */
    private static final long MIN_OUTAGE_MS = 2000;

    public final String clusterId = Uuid.randomUuid().toString();
    private final Spec spec;
    private final Path dir;
    private final NavigableMap<Integer, Node> nodes = new TreeMap<>();
    private long outageEnd = System.nanoTime();                        // no broker restarts before this time

    public Cluster(Spec spec) {
        this.spec = spec;
        try {
            dir = Files.createTempDirectory(Files.createDirectories(WORK), "cluster");
            int firstController = spec.combined ? 0 : 3000;
            for (int i = 0; i < spec.brokers; i++) add(i, true, spec.combined && i < spec.controllers);
            for (int i = 0; i < spec.controllers; i++) if (!nodes.containsKey(firstController + i)) add(firstController + i, false, true);
            for (Node n : nodes.values()) configure(n);
            for (Node n : nodes.values()) n.format(flags(n));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException(e);
        }
    }

    private void add(int id, boolean broker, boolean controller) { nodes.put(id, new Node(id, broker, controller, dir.resolve("node" + id))); }

    private void configure(Node n) {
        Map<String, String> p = n.properties;
        p.putAll(Map.of("log.cleaner.dedupe.buffer.size", "2097152"));
        p.putAll(spec.properties);
        p.remove("create.topic.policy.class.name"); // gregor does not start with it; the tests that need it are skipped
        p.replace("group.share.assignors", "org.apache.kafka.clients.consumer.RackAwareAssignor", "rack"); // the same rule as the test's class
        List<String> listeners = new ArrayList<>();
        if (n.broker) listeners.add(spec.brokerListener + "://localhost:" + n.port);
        if (n.controller) listeners.add(spec.controllerListener + "://localhost:" + n.controllerPort);
        p.put("process.roles", Stream.of(n.broker ? "broker" : "", n.controller ? "controller" : "").filter(r -> !r.isEmpty()).collect(Collectors.joining(",")));
        p.put("node.id", "" + n.id);
        if (spec.metrics) p.put("gregor.http.listener", "127.0.0.1:" + n.httpPort);
        if (spec.metrics) p.put("gregor.http.allow.anonymous", "true");
        p.putIfAbsent("listeners", String.join(",", listeners));
        p.putIfAbsent("listener.security.protocol.map", spec.brokerListener + ":" + spec.brokerSecurity + "," + spec.controllerListener + ":" + spec.controllerSecurity);
        p.putIfAbsent("inter.broker.listener.name", spec.brokerListener);
        p.putIfAbsent("controller.listener.names", spec.controllerListener);
        List<Node> controllers = nodes.values().stream().filter(c -> c.controller).toList();
        if (spec.standalone) p.put("controller.quorum.bootstrap.servers", controllers.stream().map(c -> "localhost:" + c.controllerPort).collect(Collectors.joining(",")));
        else p.put("controller.quorum.voters", controllers.stream().map(c -> c.id + "@localhost:" + c.controllerPort).collect(Collectors.joining(",")));
        p.put("metadata.log.dir", n.dir.resolve(n.broker ? "data0" : "metadata").toString());
        p.put("log.dirs", n.broker ? Stream.iterate(0, i -> i + 1).limit(spec.disks).map(i -> n.dir.resolve("data" + i).toString()).collect(Collectors.joining(","))
            : p.get("metadata.log.dir"));
        if (nodes.values().stream().filter(b -> b.broker).count() > 1) { // the tests expect Kafka's defaults, which gregor raises
            // Only on controllers: a broker's explicit value would overrule the one that a test gives the controller.
            if (n.controller) p.putIfAbsent("default.replication.factor", "1");
            p.putIfAbsent("min.insync.replicas", "1");
        }
        boolean brokerLogin = spec.brokerSecurity.contains("SASL"), controllerLogin = spec.controllerSecurity.contains("SASL");
        if (brokerLogin) Wire.LOGINS.add(n.port);
        if (controllerLogin) Wire.LOGINS.add(n.controllerPort);
        if (n.broker && brokerLogin || n.controller && controllerLogin) {
            p.putIfAbsent("sasl.enabled.mechanisms", "PLAIN");
            p.putIfAbsent("sasl.mechanism.inter.broker.protocol", "PLAIN");
            p.putIfAbsent("sasl.mechanism.controller.protocol", "PLAIN");
            p.putIfAbsent("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
            p.putIfAbsent("allow.everyone.if.no.acl.found", "false");
            p.putIfAbsent("super.users", "User:plain-admin");
            for (String l : List.of(spec.brokerListener, spec.controllerListener)) p.putIfAbsent("listener.name." + l.toLowerCase() + ".plain.sasl.jaas.config", JAAS);
        }
        p.putAll(spec.perServer.getOrDefault(n.id, Map.of()));
    }

    private List<String> flags(Node n) {
        List<String> f = new ArrayList<>(List.of("-t", clusterId));
        if (spec.metadataVersion != null) f.addAll(List.of("-r", spec.metadataVersion));
        spec.features.forEach((name, level) -> f.addAll(List.of("-f", name + "=" + level)));
        if (spec.standalone && n.controller) f.add(n.id == controllerIds().get(0) ? "--standalone" : "--no-initial-controllers");
        return f;
    }

    public void start() {
        try {
            long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(120);
            for (Node n : nodes.values()) n.start(true);
            for (Node n : nodes.values()) n.awaitReady(deadline);
            awaitBrokers();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException(e);
        }
    }

    private Node node(int id) {
        Node n = nodes.get(id);
        if (n == null) throw new IllegalArgumentException("no node " + id + " in this cluster");
        return n;
    }

    public List<Integer> brokerIds() { return nodes.values().stream().filter(n -> n.broker).map(n -> n.id).toList(); }

    public List<Integer> controllerIds() { return nodes.values().stream().filter(n -> n.controller).map(n -> n.id).toList(); }

    public boolean alive(int id) { return node(id).serves(); }

    public int port(int id) { return node(id).port; }

    public int controllerPort(int id) { return node(id).controllerPort; }

    public Map<String, String> properties(int id) { return node(id).properties; }

    public String bootstrapServers() { return brokerIds().stream().map(i -> "localhost:" + port(i)).collect(Collectors.joining(",")); }

    public String bootstrapControllers() { return controllerIds().stream().map(i -> "localhost:" + controllerPort(i)).collect(Collectors.joining(",")); }

    /** Stops a broker. If its node is also a controller, the node starts again as a controller only, because Apache's tests rely on it. */
    public void shutdownBroker(int id) { change(id, false); }

    public void startBroker(int id) { change(id, true); }

    private void change(int id, boolean on) {
        Node n = node(id);
        if (n.serves() == on) return;
        try {
            n.shutdown();
            if (on) TimeUnit.NANOSECONDS.sleep(outageEnd - System.nanoTime());
            else if (nodes.values().stream().noneMatch(Node::serves)) outageEnd = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(MIN_OUTAGE_MS);
            if (on || n.controller) {
                n.start(on);
                n.awaitReady(System.nanoTime() + TimeUnit.SECONDS.toNanos(120));
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Kills all processes and writes their output to keep, unless it is null. Returns which of them had ended before, or null. */
    public String stop(Path keep) throws IOException, InterruptedException {
        List<String> faults = new ArrayList<>();
        for (Node n : nodes.values()) if (n.fault() != null) faults.add(n.fault());
        for (Node n : nodes.values()) n.kill();
        if (keep != null) {
            Files.createDirectories(keep.getParent());
            Files.writeString(keep, "");
            for (Node n : nodes.values()) {
                if (!Files.exists(n.log())) continue;
                Files.writeString(keep, "== node " + n.id + " " + n.properties + "\n", java.nio.file.StandardOpenOption.APPEND);
                Files.write(keep, Files.readAllBytes(n.log()), java.nio.file.StandardOpenOption.APPEND);
            }
        }
        delete();
        return faults.isEmpty() ? null : String.join("; ", faults);
    }

    private void delete() throws IOException {
        if (!Files.exists(dir)) return;
        try (Stream<Path> all = Files.walk(dir)) {
            for (Path p : all.sorted(Comparator.reverseOrder()).toList()) Files.deleteIfExists(p);
        }
    }

    /** Waits until the check holds for each running broker. */
    private void each(long seconds, String what, Check check) throws InterruptedException {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds);
        for (Node n : nodes.values()) {
            while (n.serves() && !now(() -> check.holds(n))) {
                if (System.nanoTime() > deadline) throw new AssertionError("broker " + n.id + ": " + what);
                Thread.sleep(5);
            }
        }
    }

    interface Check { boolean holds(Node n) throws Exception; }

    private static boolean now(Callable<Boolean> c) throws InterruptedException {
        try {
            return c.call();
        } catch (InterruptedException e) {
            throw e;
        } catch (Exception notYet) {
            return false;
        }
    }

    /** Waits until each running broker lists all running brokers. */
    public void awaitBrokers() throws InterruptedException {
        long running = nodes.values().stream().filter(n -> n.serves()).count();
        if (running > 1) each(60, "did not list all brokers", n -> Wire.metadata(n.port, List.of()).brokers().size() >= running);
    }

    public void awaitTopic(String topic, int partitions) throws InterruptedException {
        each(60, "topic " + topic + " did not appear with " + partitions + " partitions", n -> {
            MetadataResponse.TopicMetadata t = Wire.metadata(n.port, List.of(topic)).topicMetadata().iterator().next();
            return t.error() == Errors.NONE && t.partitionMetadata().size() == partitions;
        });
    }

    public void awaitTopicGone(String topic) throws InterruptedException {
        each(60, "topic " + topic + " is still there", n ->
            Wire.metadata(n.port, List.of(topic)).topicMetadata().iterator().next().error() == Errors.UNKNOWN_TOPIC_OR_PARTITION);
        each(60, "topic " + topic + " still has folders", n -> {
            for (String d : n.properties.get("log.dirs").split(",")) {
                try (Stream<Path> in = Files.list(Path.of(d))) {
                    if (in.anyMatch(f -> f.getFileName().toString().matches(java.util.regex.Pattern.quote(topic) + "-\\d+"))) return false;
                }
            }
            return true;
        });
    }

    /** Waits until each running broker has applied the metadata that the controllers have committed by now. */
    public void awaitMetadata() throws InterruptedException {
        if (!spec.metrics) return;
        long[] committed = {-1};
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(60);
        while (committed[0] < 0) {
            if (System.nanoTime() > deadline) throw new AssertionError("no controller is the leader");
            for (Node n : nodes.values()) {
                if (n.controller && n.alive() && now(() -> (committed[0] = highWatermark(n)) >= 0)) break;
            }
            Thread.sleep(5);
        }
        each(60, "did not apply the metadata up to offset " + committed[0], n -> n.metric(APPLIED) >= committed[0] - 1);
    }

    /** Returns the sum of a metric over all running brokers. */
    public long sum(String metric) {
        long sum = 0;
        try {
            for (Node n : nodes.values()) if (n.serves()) sum += (long) n.metric(metric);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        return sum;
    }

    /** Returns -1 if the controller is not the leader. */
    private static long highWatermark(Node n) throws IOException {
        DescribeQuorumResponseData.PartitionData p = Wire.quorum(n.controllerPort).topics().get(0).partitions().get(0);
        return p.errorCode() == 0 ? p.highWatermark() : -1;
    }
}
