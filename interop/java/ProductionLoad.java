import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The Java clients of bench/production.py: ProductionLoad FILE, whose lines are a key, a tab and a value.
 * It answers each of these lines of its input with "done", and exits at the first error:
 * "open SERVER TOPIC CONSUMERS PRODUCER_SETTING=VALUE...", "send SERVER RECORDS RATE" and "close SERVER".
 */
public final class ProductionLoad {
    private static final int TIMEOUT_SECONDS = 60;

    private final String topic;
    private final KafkaProducer<String, String> producer;
    private final List<Reader> readers = new ArrayList<>();

    private ProductionLoad(String server, String topic, int consumers, List<String> settings) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", server));
        settings.stream().map(it -> it.split("=")).forEach(it -> config.put(it[0], it[1]));
        this.topic = topic;
        producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        var partitions = producer.partitionsFor(topic).stream()
            .map(it -> new TopicPartition(topic, it.partition())).toList();
        for (int i = 0; i < consumers; i++) {
            readers.add(new Reader(server, partitions));
        }
        readers.forEach(Thread::start);
    }

    public static void main(String[] args) throws IOException, InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> exitOn(error));
        var records = Files.readAllLines(Path.of(args[0])).stream().map(it -> it.split("\t")).toList();
        Map<String, ProductionLoad> loads = new HashMap<>();
        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            String[] words = input.nextLine().split(" ");
            String server = words[1];
            switch (words[0]) {
                case "open" -> loads.put(server, new ProductionLoad(
                    server, words[2], Integer.parseInt(words[3]), List.of(words).subList(4, words.length)));
                case "send" -> loads.get(server).send(records, Integer.parseInt(words[2]), Integer.parseInt(words[3]));
                case "close" -> loads.remove(server).close();
                default -> throw new IllegalArgumentException("unknown command " + words[0]);
            }
            System.out.println("done");
        }
        System.exit(0);
    }

    private static void exitOn(Throwable error) {
        if (error != null) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    /** Returns when every consumer has the records. A rate of 0 is full speed. */
    private void send(List<String[]> records, int count, int rate) throws InterruptedException {
        long began = System.nanoTime();
        for (int i = 0; i < count; i++) {
            while (rate > 0 && i > (System.nanoTime() - began) / 1e9 * rate) {
                Thread.sleep(1);
            }
            String[] pair = records.get(i % records.size());
            producer.send(new ProducerRecord<>(topic, pair[0], pair[1]), (metadata, error) -> exitOn(error));
        }
        producer.flush();
        for (Reader reader : readers) {
            if (!reader.received.tryAcquire(count, TIMEOUT_SECONDS, TimeUnit.SECONDS) || reader.received.tryAcquire()) {
                throw new IllegalStateException("a consumer did not get exactly " + count + " records");
            }
        }
    }

    private void close() throws InterruptedException {
        producer.close();
        readers.forEach(reader -> reader.isClosed = true);
        for (Reader reader : readers) {
            reader.join();
        }
    }

    /** A consumer that counts the new records of all partitions. */
    private static final class Reader extends Thread {
        private final KafkaConsumer<byte[], byte[]> consumer;
        private final Semaphore received = new Semaphore(0);
        private volatile boolean isClosed;

        Reader(String server, List<TopicPartition> partitions) {
            Map<String, Object> config = Map.of("bootstrap.servers", server);
            consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            consumer.assign(partitions);
            consumer.endOffsets(partitions).forEach(consumer::seek);
        }

        @Override
        public void run() {
            try (consumer) {
                while (!isClosed) {
                    received.release(consumer.poll(Duration.ofMillis(100)).count());
                }
            }
        }
    }
}
