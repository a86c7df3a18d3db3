import java.io.BufferedOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The producer and consumer of Kafka's Java client; tests/scale/programs.go describes its arguments and output. */
public class Trickle {
    private static final PrintStream OUT = new PrintStream(new BufferedOutputStream(System.out));
    private static volatile boolean stopped;

    public static void main(String[] args) throws InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> fail(e));
        List<String> topics = List.of(args[1].split(","));
        int perTopic = Integer.parseInt(args[2]);
        List<TopicPartition> partitions = new ArrayList<>();
        for (String topic : topics) {
            for (int i = 0; i < perTopic; i++) partitions.add(new TopicPartition(topic, i));
        }
        new Thread(Trickle::readInput).start();
        new Thread(() -> consume(args[0], partitions, topics, perTopic)).start();
        produce(args[0], partitions, args[3], Integer.parseInt(args[4]));
    }

    private static void fail(Throwable e) {
        e.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    private static void readInput() {
        try {
            while (System.in.read() >= 0) stopped = true;
        } catch (IOException e) {
            fail(e);
        }
        Runtime.getRuntime().halt(0);
    }

    private static void produce(String servers, List<TopicPartition> partitions, String id, int perTick) throws InterruptedException {
        // With the default of 16 KiB, the buffer has room for batches of only 2,048 partitions.
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "batch.size", 1024, "delivery.timeout.ms", 600_000, "max.block.ms", 600_000);
        int n = 0;
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (; !stopped; Thread.sleep(100)) {
                for (int i = 0; i < perTick; i++, n++) {
                    TopicPartition to = partitions.get(n % partitions.size());
                    producer.send(new ProducerRecord<>(to.topic(), to.partition(), null, id + " " + n), (metadata, e) -> {
                        if (e != null) fail(e);
                    });
                }
            }
        }
        OUT.println("sent " + n);
        OUT.flush();
    }

    private static void consume(String servers, List<TopicPartition> partitions, List<String> topics, int perTopic) {
        // The client works through all partitions at each fetch, so a fetch for each record would use a whole core.
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "auto.offset.reset", "none", "max.poll.records", 100_000, "fetch.min.bytes", 1 << 20);
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(partitions);
            for (TopicPartition partition : partitions) consumer.seek(partition, 0);
            while (true) {
                for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofSeconds(1))) {
                    OUT.println("read " + (topics.indexOf(r.topic()) * perTopic + r.partition()) + " " + r.value());
                }
                OUT.flush();
            }
        }
    }
}
