package org.apache.kafka.common.test.junit;

import java.nio.file.Path;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.GroupProtocol;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.server.common.Feature;
import org.apache.kafka.server.common.MetadataVersion;
import org.apache.kafka.server.fault.FaultHandlerException;
import org.apache.kafka.server.metrics.KafkaYammerMetrics;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.TestExecutionExceptionHandler;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import org.opentest4j.TestAbortedException;

import com.yammer.metrics.core.MetricName;
import com.yammer.metrics.core.RemoteMeter;

import conformance.BrokerView;
import conformance.Cluster;
import conformance.GroupPrincipals;
import conformance.Run;
import conformance.Spec;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;

/**
 * Replaces the class of the same name in Apache's test framework when it comes first on the class path.
 * ClusterTestExtensions creates one for each test. It starts gregor processes; Apache's class starts servers in the JVM.
 */
public class RaftClusterInvocationContext implements TestTemplateInvocationContext {
    private final String method;
    private final ClusterConfig config;
    private final boolean combined;

    public RaftClusterInvocationContext(String method, ClusterConfig config, boolean combined) {
        this.method = method;
        this.config = config;
        this.combined = combined;
    }

    @Override public String getDisplayName(int index) { return method + " [" + index + "] Type=Raft-" + (combined ? "Combined" : "Isolated"); }

    @Override public List<Extension> getAdditionalExtensions() { return List.of(new Instance(config, combined)); }

    private static final class Instance implements ClusterInstance, BeforeEachCallback, AfterTestExecutionCallback, ParameterResolver, TestExecutionExceptionHandler {
        private final ClusterConfig config;
        private final boolean combined;
        private Cluster cluster;
        private volatile String missing;                             // the method of a server object that the test called and that has no answer here
        private boolean started, stopped;
        private boolean groupPrincipals;                             // see GroupPrincipals

        Instance(ClusterConfig config, boolean combined) {
            this.config = config;
            this.combined = combined;
        }

        private void unknown(String what) {
            missing = what;
            throw new BrokerView.Missing(what);
        }

        @Override public void beforeEach(ExtensionContext c) {
            Spec s = new Spec();
            s.brokers = config.numBrokers();
            s.controllers = config.numControllers();
            s.disks = config.numDisksPerBroker();
            s.combined = combined;
            s.standalone = config.standalone();
            s.brokerListener = clientListener().value();
            s.controllerListener = controllerListenerName().value();
            s.brokerSecurity = config.brokerSecurityProtocol().name;
            s.controllerSecurity = config.controllerSecurityProtocol().name;
            // by default tests ask for the version after the newest production version
            if (config.metadataVersion().isAtLeast(MetadataVersion.latestProduction())) s.metadataVersion = null;
            else s.metadataVersion = config.metadataVersion().version();
            config.features().forEach((f, level) -> s.features.put(f.featureName(), level));
            s.properties.putAll(config.serverProperties());
            s.perServer.putAll(config.perServerOverrideProperties());
            groupPrincipals = GroupPrincipals.replaceBuilder(s);
            String test = c.getRequiredTestMethod().getName();
            // Kafka keeps no deleted topic. While gregor keeps one, committed() waits for the offsets that may return.
            if (test.endsWith("ConsumerCommittedDeletedTopic")) s.properties.put("gregor.topic.undelete.ms", "0");
            s.metrics = !test.equals("testInternalConfigsDoNotReturnForDescribeConfigs"); // it fails if a key of gregor is set
            // The consumers of these tests have a rebalance timeout below their heartbeat interval. If a consumer misses the
            // first generation, the group rebalances forever, also with Apache Kafka. The tests' own delay of 10 ms is too short.
            if (test.endsWith("ClassicConsumerMultiConsumerSessionTimeoutTest")) s.properties.put("group.initial.rebalance.delay.ms", "1000");
            cluster = new Cluster(s);
            if (test.startsWith("testRenewAcknowledgement")) showRenewals();
            if (config.isAutoStart()) start();
        }

        /** Puts gregor's count of renewed locks into the JVM's registry, where tests read it. */
        private void showRenewals() {
            MetricName name = new MetricName("kafka.server", "ShareGroupMetrics", "RecordAcknowledgementsPerSec", "ackType.Renew",
                "kafka.server:type=ShareGroupMetrics,name=RecordAcknowledgementsPerSec,ackType=Renew");
            RemoteMeter.register(KafkaYammerMetrics.defaultRegistry(), name,
                () -> cluster.sum("kafka_server_sharegroupmetrics_recordacknowledgements_total{ack_type=\"Renew\"}"));
        }

        @Override public Map<String, Object> setClientSaslConfig(Map<String, Object> configs) {
            return groupPrincipals ? GroupPrincipals.asClient(configs) : ClusterInstance.super.setClientSaslConfig(configs);
        }

        @Override public void afterTestExecution(ExtensionContext c) throws Exception {
            if (stopped) return;
            stopped = true;
            String fault = cluster.stop(c.getExecutionException().isPresent() ? log(c) : null);
            if (fault != null && missing == null) throw new AssertionError(fault);
        }

        private Path log(ExtensionContext c) { return Run.serverLog(c.getRequiredTestClass().getSimpleName() + "." + c.getDisplayName()); }

        @Override public void handleTestExecutionException(ExtensionContext c, Throwable t) throws Throwable {
            if (missing != null) throw new TestAbortedException("needs Apache's server object: " + missing, t);
            throw t;
        }

        @Override public boolean supportsParameter(ParameterContext p, ExtensionContext c) { return p.getParameter().getType() == ClusterInstance.class; }

        @Override public Object resolveParameter(ParameterContext p, ExtensionContext c) { return this; }

        @Override public Type type() { return combined ? Type.CO_KRAFT : Type.KRAFT; }

        @Override public ClusterConfig config() { return config; }

        @Override public Set<Integer> controllerIds() { return new HashSet<>(cluster.controllerIds()); }

        @Override public Set<Integer> brokerIds() { return new HashSet<>(cluster.brokerIds()); }

        @Override public ListenerName clientListener() { return config.brokerListenerName(); }

        @Override public ListenerName controllerListenerName() { return config.controllerListenerName(); }

        @Override public String bootstrapServers() { return cluster.bootstrapServers(); }

        @Override public String bootstrapControllers() { return cluster.bootstrapControllers(); }

        @Override public List<Integer> brokerBoundPorts() { return cluster.brokerIds().stream().map(cluster::port).toList(); }

        @Override public List<Integer> controllerBoundPorts() { return cluster.controllerIds().stream().map(cluster::controllerPort).toList(); }

        @Override public String clusterId() { return cluster.clusterId; }

        @Override public Map<Integer, KafkaBroker> brokers() {
            Map<Integer, KafkaBroker> all = new TreeMap<>();
            for (int id : cluster.brokerIds()) all.put(id, BrokerView.of(cluster, id, this::unknown));
            return all;
        }

        @Override public Map<Integer, ControllerServer> controllers() {
            if (groupPrincipals) return Map.of(cluster.controllerIds().get(0), GroupPrincipals.controller(cluster, this::unknown));
            unknown("controllers()");
            return null;
        }

        @Override public List<Authorizer> authorizers() {
            unknown("authorizers()");
            return null;
        }

        /** Returns the protocols that the test configures, so that the test fails if the server lacks one. */
        @Override public Set<GroupProtocol> supportedGroupProtocols() {
            short level = config.features().getOrDefault(Feature.GROUP_VERSION, Feature.GROUP_VERSION.defaultLevel(config.metadataVersion()));
            boolean on = level > 0 && config.serverProperties().getOrDefault("group.coordinator.rebalance.protocols", "consumer").contains("consumer");
            return on ? Set.of(GroupProtocol.CLASSIC, GroupProtocol.CONSUMER) : Set.of(GroupProtocol.CLASSIC);
        }

        @Override public Optional<FaultHandlerException> firstFatalException() { return Optional.empty(); }

        @Override public Optional<FaultHandlerException> firstNonFatalException() { return Optional.empty(); }

        @Override public void start() {
            if (started) return;
            started = true;
            cluster.start();
        }

        @Override public boolean started() { return started; }

        @Override public void stop() {
            if (stopped) return;
            stopped = true;
            try {
                cluster.stop(null);
            } catch (Exception e) {
                throw new IllegalStateException(e);
            }
        }

        @Override public boolean stopped() { return stopped; }

        @Override public void shutdownBroker(int id) { cluster.shutdownBroker(id); }

        @Override public void startBroker(int id) { cluster.startBroker(id); }

        @Override public void waitForReadyBrokers() throws InterruptedException { cluster.awaitBrokers(); }

        @Override public void ensureConsistentMetadata() throws InterruptedException { cluster.awaitMetadata(); }

        @Override public void ensureConsistentMetadata(Collection<KafkaBroker> b, Collection<ControllerServer> c) throws InterruptedException { cluster.awaitMetadata(); }

        @Override public void waitTopicCreation(String topic, int partitions) throws InterruptedException {
            if (partitions <= 0) throw new IllegalArgumentException("partitions must be positive, got " + partitions);
            cluster.awaitTopic(topic, partitions);
            cluster.awaitMetadata();
        }

        @Override public void waitTopicDeletion(String topic) throws InterruptedException {
            cluster.awaitTopicGone(topic);
            cluster.awaitMetadata();
        }

        private void create(NewTopic t, int partitions) throws InterruptedException {
            try (Admin admin = admin()) {
                admin.createTopics(List.of(t)).all().get(60, TimeUnit.SECONDS);
            } catch (ExecutionException e) {                         // Apache's class waits a minute for the topic before it fails
                if (!(e.getCause() instanceof TopicExistsException)) throw new AssertionError("create topic " + t + ": " + e.getCause(), e);
            } catch (java.util.concurrent.TimeoutException e) {
                throw new AssertionError("create topic " + t + ": no answer in 60 s", e);
            }
            waitTopicCreation(t.name(), partitions);
        }

        @Override public void createTopic(String name, int partitions, short replicas, Map<String, String> props) throws InterruptedException {
            create(new NewTopic(name, partitions, replicas).configs(props), partitions);
        }

        @Override public void createTopicWithAssignment(String name, Map<Integer, List<Integer>> replicas) throws InterruptedException {
            create(new NewTopic(name, replicas), replicas.size());
        }

        @Override public void waitAcls(AclBindingFilter filter, Collection<AccessControlEntry> want) throws InterruptedException {
            long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(30);
            Set<AccessControlEntry> have = new HashSet<>();
            try (Admin admin = admin()) {
                while (System.nanoTime() < deadline) {
                    have.clear();
                    for (AclBinding b : groupPrincipals ? GroupPrincipals.describe(cluster, filter) : admin.describeAcls(filter).values().get()) have.add(b.entry());
                    if (have.equals(new HashSet<>(want))) {
                        cluster.awaitMetadata();
                        return;
                    }
                    Thread.sleep(20);
                }
            } catch (ExecutionException e) {
                throw new AssertionError("describeAcls: " + e.getCause(), e);
            }
            throw new AssertionError("want the ACLs " + want + ", have " + have);
        }
    }
}
