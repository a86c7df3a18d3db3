import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The producers of Kafka's Java client; tests/faults/processes/programs.go describes the arguments and the output. */
public class Produce {
    private static final String TOPIC = "chaos", TXN_TOPIC = "chaos-txn";
    private static final Properties SETTINGS = new Properties();
    private static long seed;
    private static int rate, partitions;
    private static volatile boolean ended;

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        seed = Long.parseLong(args[0]);
        rate = Integer.parseInt(args[1]);
        partitions = Integer.parseInt(args[2]);
        for (String setting : Arrays.copyOfRange(args, 5, args.length)) {
            String[] parts = setting.split("=", 2);
            SETTINGS.put(parts[0], parts[1]);
        }
        List<Client> clients = new ArrayList<>();
        for (String id : args[3].split(",")) clients.add(new Idempotent(Integer.parseInt(id)));
        for (String id : args[4].split(",")) clients.add(new Transactional(Integer.parseInt(id)));
        clients.forEach(Thread::start);
        System.in.readAllBytes();
        ended = true;
        for (Client client : clients) client.join();
        report("end");
    }

    private static long micros() { return ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now()); }

    private static void report(Object... fields) {
        System.out.println(Arrays.stream(fields).map(String::valueOf).collect(Collectors.joining(" ")).replace('\n', ' '));
        if (System.out.checkError()) Runtime.getRuntime().halt(1); // the parent has ended
    }

    /** Makes a call of the transactional API again after a timeout, as its documentation demands. */
    private static void repeat(Runnable call) {
        while (true) {
            try {
                call.run();
                return;
            } catch (TimeoutException e) {
                System.err.println(Instant.now() + " repeating a call: " + e);
            }
        }
    }

    /** Runs a producer, and replaces it after each error from which it cannot recover. */
    private abstract static class Client extends Thread {
        final int id;
        final String name;
        final Properties settings = new Properties();
        long next = 1; // the number of the next record

        Client(int id) {
            this.id = id;
            name = "chaos-" + id;
            settings.putAll(SETTINGS);
            settings.put("client.id", name);
        }

        abstract void session(KafkaProducer<byte[], byte[]> producer) throws InterruptedException;

        byte[] payload(long n) { return (id + "/" + n + "/" + "x".repeat(80)).getBytes(StandardCharsets.UTF_8); }

        void log(String text) { System.err.println(Instant.now() + " producer " + id + ": " + text); }

        @Override
        public void run() {
            while (!ended) {
                var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
                try {
                    session(producer);
                } catch (KafkaException | IllegalStateException e) {
                    report("fatal", id, e, "caused by", e.getCause());
                } catch (InterruptedException e) {
                    throw new AssertionError(e);
                } finally {
                    producer.close(Duration.ofSeconds(1));
                }
            }
        }
    }

    /** Sends records at a fixed rate, without waiting for their answers. */
    private static class Idempotent extends Client {
        Idempotent(int id) {
            super(id);
            settings.put("compression.type", "lz4");
        }

        @Override
        void session(KafkaProducer<byte[], byte[]> producer) throws InterruptedException {
            while (!ended) {
                for (int i = 0; i < 3; i++) { // the pauses exceed linger.ms, so a partition has several batches in flight
                    send(producer, next++);
                    Thread.sleep(7);
                }
                Thread.sleep(Math.max(0, 3000 / rate - 21));
            }
            producer.flush();
        }

        private void send(KafkaProducer<byte[], byte[]> producer, long n) {
            int partition = (int) ((n - 1) / 3 % partitions);
            long sent = micros();
            producer.send(new ProducerRecord<>(TOPIC, partition, sent / 1000, null, payload(n)), (answer, e) -> {
                report("send", id, partition, n, sent, micros(), e == null ? answer.offset() : -1);
                if (e != null) report("failed", id, "record " + n + ": " + e);
            });
        }
    }

    /** Runs one transaction after another, and aborts some of them while their records have no answer. */
    private static class Transactional extends Client {
        private final Random random;
        private long first, offset; // of the current transaction
        private Semaphore answers; // has a permit for each of its records that was answered

        Transactional(int id) {
            super(id);
            settings.put("transactional.id", name);
            random = new Random(seed + id);
        }

        @Override
        void session(KafkaProducer<byte[], byte[]> producer) throws InterruptedException {
            repeat(producer::initTransactions);
            while (!ended) {
                transaction(producer);
                if (random.nextDouble() < 0.6) Thread.sleep(random.nextInt(100, 700)); // the other transactions follow at once
            }
        }

        private void transaction(KafkaProducer<byte[], byte[]> producer) throws InterruptedException {
            long begin = micros(), open = 0;
            String outcome = "aborted";
            first = next;
            offset = -1;
            answers = new Semaphore(0);
            producer.beginTransaction();
            try {
                try {
                    if (work(producer)) {
                        outcome = "unknown";
                        repeat(producer::commitTransaction);
                        outcome = "committed";
                        return;
                    }
                } catch (KafkaException e) { // if the error is fatal, the abort fails too
                    log("the transaction of record " + first + ": " + e + " caused by " + e.getCause());
                }
                open = next - first - answers.availablePermits();
                repeat(producer::abortTransaction);
                outcome = "aborted";
            } finally {
                report("txn", id, first, next - first, begin, micros(), outcome, open, offset);
            }
        }

        /** Sends the records and offsets of a transaction, and returns whether to commit it. */
        private boolean work(KafkaProducer<byte[], byte[]> producer) throws InterruptedException {
            Semaphore answered = answers;
            List<Integer> all = IntStream.range(0, partitions).boxed().collect(Collectors.toList());
            for (int waves = Math.max(1, random.nextInt(-1, 4)); waves > 0; waves--) {
                Collections.shuffle(all, random);
                for (int partition : all.subList(0, random.nextInt(2, partitions + 1))) {
                    producer.send(new ProducerRecord<>(TXN_TOPIC, partition, null, payload(next++)), (answer, e) -> answered.release());
                }
                if (waves > 1) Thread.sleep(7);
            }
            if (random.nextDouble() < 0.2) {
                offset = first;
                var offsets = Map.of(new TopicPartition(TOPIC, 0), new OffsetAndMetadata(first));
                repeat(() -> producer.sendOffsetsToTransaction(offsets, group()));
            }
            double habit = random.nextDouble();
            if (habit < 0.2) { // the application fails in the middle of its work
                Thread.sleep(random.nextInt(15));
                return false;
            }
            if (habit < 0.4) return true; // the application leaves the waiting to the commit
            // The application has a deadline, so under a fault it aborts while batches wait for their retry.
            int count = (int) (next - first);
            if (!answered.tryAcquire(count, random.nextInt(200, 1000), TimeUnit.MILLISECONDS)) return false;
            answered.release(count);
            return true;
        }

        @SuppressWarnings("removal") // the only other source of this object is a consumer
        private ConsumerGroupMetadata group() { return new ConsumerGroupMetadata(name); }
    }
}
