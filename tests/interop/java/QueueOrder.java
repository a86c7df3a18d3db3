import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Reads a topic in the share group of the same name, and prints "KEY VALUE OUTCOME TIME_MS" before each acknowledgement.
 * It releases the first delivery of the value 2.
 *
 * usage: QueueOrder BOOTSTRAP TOPIC
 */
public class QueueOrder {
    public static void main(String[] args) {
        var text = new StringDeserializer();
        try (var member = new KafkaShareConsumer<>(Map.of("bootstrap.servers", args[0], "group.id", args[1],
                "share.acknowledgement.mode", "explicit"), text, text)) {
            member.subscribe(List.of(args[1]));
            while (true) {
                for (var r : member.poll(Duration.ofSeconds(1))) {
                    var failed = r.value().equals("2") && r.deliveryCount().orElseThrow() == 1;
                    var outcome = failed ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
                    System.out.print(r.key() + " " + r.value() + " " + outcome.name() + " " + System.currentTimeMillis() + "\n");
                    member.acknowledge(r, outcome);
                }
            }
        }
    }
}
