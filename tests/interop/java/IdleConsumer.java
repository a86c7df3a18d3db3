import java.lang.management.ManagementFactory;
import java.lang.management.ThreadMXBean;
import java.time.Duration;
import java.util.*;
import java.util.function.IntSupplier;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.Metric;

/**
 * Reads TOPIC until a record arrives, and then polls for 22 s more. For these 22 s it prints the CPU time of
 * all Java threads in percent of one core, and how often per second the client has checked its sockets. It also
 * prints how many connections were closed. The request timeout is 3 s. The time outlasts the short heartbeat
 * intervals after a rebalance, by two of the longest intervals.
 * KIND is classic, consumer or share.
 *
 * usage: IdleConsumer BOOTSTRAP TOPIC GROUP KIND
 */
public class IdleConsumer {
    public static void main(String[] args) {
        String text = "org.apache.kafka.common.serialization.StringDeserializer";
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", args[0], "group.id", args[2], "key.deserializer", text, "value.deserializer", text));
        config.put("request.timeout.ms", 3000);
        Duration wait = Duration.ofMillis(100);
        if (args[3].equals("share")) {
            try (KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(config)) {
                consumer.subscribe(List.of(args[1]));
                measure(() -> consumer.poll(wait).count(), consumer.metrics());
            }
            return;
        }
        config.putAll(Map.of("group.protocol", args[3], "auto.offset.reset", "earliest", "enable.auto.commit", false));
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(config)) {
            consumer.subscribe(List.of(args[1]));
            measure(() -> consumer.poll(wait).count(), consumer.metrics());
        }
    }

    static void measure(IntSupplier poll, Map<?, ? extends Metric> metrics) {
        while (poll.getAsInt() == 0) continue;
        Metric selects = find(metrics, "select-total"), closes = find(metrics, "connection-close-total");
        long began = System.nanoTime(), cpu = cpuNanos();
        double before = (double) selects.metricValue(), closedBefore = (double) closes.metricValue();
        while (System.nanoTime() - began < 22_000_000_000L) poll.getAsInt();
        double nanos = System.nanoTime() - began;
        System.out.printf(Locale.ROOT, "%.1f %% of a core, %.0f selects a second, %.0f connections closed%n",
            100 * (cpuNanos() - cpu) / nanos, 1e9 * ((double) selects.metricValue() - before) / nanos,
            (double) closes.metricValue() - closedBefore);
    }

    static Metric find(Map<?, ? extends Metric> metrics, String name) {
        return metrics.values().stream().filter(m -> m.metricName().name().equals(name)).findAny().orElseThrow();
    }

    static long cpuNanos() {
        ThreadMXBean threads = ManagementFactory.getThreadMXBean();
        return Arrays.stream(threads.getAllThreadIds()).map(threads::getThreadCpuTime).sum();
    }
}
