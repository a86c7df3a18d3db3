import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Reads a topic in the share group of the same name, like the first worker of docs/guide/queues.md.
 *
 * usage: QueueOrder BOOTSTRAP TOPIC
 */
public class QueueOrder {
    static volatile boolean stopping;

    public static void main(String[] args) throws InterruptedException {
        stopOnSigterm();
        var text = new StringDeserializer();
        try (var jobs = new KafkaShareConsumer<>(Map.of("bootstrap.servers", args[0], "group.id", args[1],
                "share.acknowledgement.mode", "explicit"), text, text)) {
            jobs.subscribe(List.of(args[1]));
            while (!stopping) {
                for (var job : jobs.poll(Duration.ofSeconds(1))) {
                    jobs.acknowledge(job, process(job) ? AcknowledgeType.ACCEPT : AcknowledgeType.RELEASE);
                }
            }
        }
        Runtime.getRuntime().halt(0); // otherwise the exit code after SIGTERM is 143
    }

    /** Makes SIGTERM set `stopping`. The JVM would end when the hook returns, so the hook waits for this thread. */
    static void stopOnSigterm() {
        var worker = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            stopping = true;
            try {
                worker.join();
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
        }));
    }

    /** Prints the job, and does what the end of its value says: see guideRun in queues_guide.go. */
    static boolean process(ConsumerRecord<String, String> job) throws InterruptedException {
        System.out.print(job.key() + " " + job.value() + " " + System.currentTimeMillis() + "\n");
        var gate = Path.of("open");
        while (job.value().endsWith("long") && !Files.exists(gate)) Thread.sleep(10);
        if (job.value().endsWith("bad")) return Files.exists(gate);
        return !job.value().endsWith("once") || job.deliveryCount().orElseThrow() != 1;
    }
}
