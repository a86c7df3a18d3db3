import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Pause FILE TOPIC PARTITIONS GROUP does the same as pause.py. */
public class Pause {
    public static void main(String[] args) throws Exception {
        var config = new Properties();
        try (var file = Files.newInputStream(Path.of(args[0]))) {
            config.load(file);
        }
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        Executors.newSingleThreadScheduledExecutor().scheduleWithFixedDelay(
            () -> write(producer, args[1], Integer.parseInt(args[2])), 0, 100, TimeUnit.MILLISECONDS);
        config.put("group.id", args[3]);
        config.put("enable.auto.commit", "false");
        read(new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer()), args[1]);
    }

    static void write(KafkaProducer<String, String> producer, String topic, int partitions) {
        for (int partition = 0; partition < partitions; partition++) {
            producer.send(new ProducerRecord<>(topic, partition, null, "x"),
                (stored, error) -> System.out.println(error == null ? "written " + stored.partition() : error));
        }
    }

    static void read(KafkaConsumer<String, String> consumer, String topic) {
        consumer.subscribe(List.of(topic));
        while (true) {
            consumer.poll(Duration.ofSeconds(1)).forEach(record -> System.out.println("read " + record.partition()));
            try {
                consumer.commitSync();
            } catch (KafkaException error) { // the next commit replaces this one
                System.err.println(error);
            }
        }
    }
}
