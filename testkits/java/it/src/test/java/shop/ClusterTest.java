package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.gregorbroker.GregorException;
import io.github.gregorbroker.GregorTest;
import io.github.gregorbroker.KafkaCluster;
import java.nio.file.Files;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

@GregorTest
class ClusterTest {
    private static final Queue<KafkaCluster> USED = new ConcurrentLinkedQueue<>();

    private static void assertFails(String cause, Executable call) {
        String message = assertThrows(GregorException.class, call).getMessage();
        assertTrue(message.contains(cause), message);
    }

    /** Returns the offset of a new record. */
    private static long write(KafkaCluster kafka, Map<String, Object> settings) throws Exception {
        var config = new HashMap<>(settings);
        config.put("bootstrap.servers", kafka.bootstrapServers());
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            return producer.send(new ProducerRecord<>("orders", "book")).get().offset();
        }
    }

    @RepeatedTest(3)
    void parallelTestsHaveTheirOwnClusters(KafkaCluster kafka) {
        kafka.createTopic("orders", 1);
        assertFails("\"orders\" exists already", () -> kafka.createTopic("orders", 1));
        USED.add(kafka);
    }

    @AfterAll
    static void theirClustersAreClosed() {
        USED.forEach(kafka -> assertFails("closed", kafka::heal));
    }

    @Test
    @GregorTest(listen = "localhost:0")
    void faults(KafkaCluster kafka) throws Exception {
        assertTrue(kafka.bootstrapServers().startsWith("localhost:"));
        kafka.createTopic("orders", 1, 1, Map.of("retention.ms", "-1"));
        kafka.stop(1);
        assertFails("not running", () -> kafka.kill(1));
        kafka.restart(1);
        kafka.cut(1);
        kafka.slow(1, Duration.ofHours(1));
        assertFails("no node 2", () -> kafka.cut(1, 2));
        assertFails("no node 2", () -> kafka.slow(1, Duration.ZERO, 2));
        assertFails("-1000 ms", () -> kafka.advanceClock(Duration.ofSeconds(-1)));
        kafka.heal();
        kafka.waitInSync();
        kafka.loseAnswer();
        assertEquals(1, write(kafka, Map.of("enable.idempotence", false)));
    }

    @Test
    @GregorTest(tls = true, users = "alice:secret")
    void loginAndClose(KafkaCluster kafka) throws Exception {
        assertEquals(0, write(kafka, Map.of(
                "security.protocol", "SASL_SSL",
                "ssl.truststore.type", "PEM",
                "ssl.truststore.location", kafka.caFile().orElseThrow().toString(),
                "sasl.mechanism", "SCRAM-SHA-256",
                "sasl.jaas.config",
                "org.apache.kafka.common.security.scram.ScramLoginModule required username=alice password=secret;")));
        kafka.close();
        assertFalse(Files.exists(kafka.caFile().orElseThrow()));
    }

    @Test
    void errorsNameTheirCause(KafkaCluster kafka) {
        assertFails("misspelled", () -> KafkaCluster.builder().property("misspelled", 1).start());
        assertFails("no topic \"<é$1\\\"\\n\\\\\"", () -> kafka.leader("<é$1\"\n\\", 0));
    }

    @Test
    @GregorTest(topics = "orders")
    void anInterruptedCallDoesNotShiftTheAnswers(KafkaCluster kafka) {
        assertFails("interrupted", () -> {
            Thread.currentThread().interrupt();
            for (int i = 0; i < 100; i++) { // a call that has its answer already does not wait
                kafka.restart(1);
            }
        });
        assertTrue(Thread.interrupted());
        assertEquals(1, kafka.leader("orders", 0));
    }

    @Nested
    class Shared {
        private static KafkaCluster shared;

        @BeforeAll
        static void start(KafkaCluster kafka) {
            shared = kafka;
        }

        @Test
        void getsTheClusterOfItsClass(KafkaCluster kafka) {
            assertSame(shared, kafka);
        }

        @Test
        @GregorTest
        void getsItsOwn(KafkaCluster kafka) {
            assertNotSame(shared, kafka);
        }
    }
}
