package conformance;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;

import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.MetadataCache;

import kafka.server.KafkaBroker;
import kafka.server.KafkaConfig;

/**
 * Stands for a server object of Apache's in the JVM of the test. It asks the gregor process over the wire. A method that
 * no request can answer calls `unknown`, which ends the test as skipped.
 */
public final class BrokerView {
    private BrokerView() { }

    /** Is neither an Exception nor an AssertionError, because tests catch those and try again. */
    public static final class Missing extends Error {
        public Missing(String what) { super("needs Apache's server object: " + what); }
    }

    interface Answer { Object to(String method, Object[] args) throws Exception; }

    static <T> T proxy(Class<T> type, String name, Answer answer) {
        InvocationHandler h = (self, m, args) -> switch (m.getName()) {
            case "equals" -> self == args[0];
            case "hashCode" -> System.identityHashCode(self);
            case "toString" -> name;
            default -> answer.to(m.getName(), args == null ? new Object[0] : args);
        };
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, h));
    }

    public static KafkaBroker of(Cluster c, int id, Consumer<String> unknown) {
        MetadataCache cache = proxy(MetadataCache.class, "metadata of broker " + id, (m, a) -> metadata(c, id, m, a, unknown));
        return proxy(KafkaBroker.class, "broker " + id, (m, a) -> {
            switch (m) {
                case "startup" -> c.startBroker(id);
                case "shutdown" -> c.shutdownBroker(id);
                case "awaitShutdown" -> { }
                case "isShutdown" -> { return !c.alive(id); }
                case "brokerState" -> { return c.alive(id) ? BrokerState.RUNNING : BrokerState.NOT_RUNNING; }
                case "clusterId" -> { return c.clusterId; }
                case "boundPort" -> { return c.port(id); }
                case "config" -> {
                    Map<String, String> now = new HashMap<>(c.properties(id));
                    now.putAll(Wire.dynamicConfig(c.port(id), id));
                    return new KafkaConfig(now);
                }
                case "metadataCache" -> { return cache; }
                default -> unknown.accept("KafkaBroker." + m);
            }
            return null;
        });
    }

    private static Object metadata(Cluster c, int id, String m, Object[] a, Consumer<String> unknown) throws Exception {
        String topic = a.length > 0 && a[0] instanceof String s ? s : a.length > 0 && a[0] instanceof TopicPartition tp ? tp.topic() : null;
        MetadataResponse all = Wire.metadata(c.port(id), topic == null ? null : List.of(topic));
        MetadataResponse.TopicMetadata t = topic == null ? null : all.topicMetadata().iterator().next();
        boolean there = t != null && t.error() == Errors.NONE;
        switch (m) {
            case "getAllTopics" -> {
                Set<String> names = new HashSet<>();
                all.topicMetadata().forEach(x -> names.add(x.topic()));
                return names;
            }
            case "hasAliveBroker" -> { return all.brokersById().containsKey(a[0]); }
            case "getAliveBrokerNodes" -> { return List.<Node>copyOf(all.brokers()); }
            case "getTopicId" -> { return t.topicId(); }
            case "numPartitions" -> { return there ? Optional.of(t.partitionMetadata().size()) : Optional.empty(); }
            case "contains" -> { return there && (!(a[0] instanceof TopicPartition tp) || tp.partition() < t.partitionMetadata().size()); }
            case "getLeaderAndIsr" -> {
                return !there ? Optional.empty() : t.partitionMetadata().stream().filter(p -> a[1].equals(p.partition()))
                    .map(p -> new LeaderAndIsr(p.leaderId.orElse(-1), p.leaderEpoch.orElse(0), p.inSyncReplicaIds,
                        org.apache.kafka.metadata.LeaderRecoveryState.RECOVERED, 0)).findFirst();
            }
            default -> {
                unknown.accept("MetadataCache." + m);
                return null;
            }
        }
    }
}
