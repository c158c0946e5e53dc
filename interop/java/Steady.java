import java.time.Duration;
import java.util.List;
import java.util.Properties;

import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** What python/steady.py does, with Apache Kafka's own client. */
public class Steady {
    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", arguments[0]);
        Thread input = new Thread(() -> {
            try {
                System.in.readAllBytes();
            } catch (java.io.IOException closed) {
                // It has ended as well.
            }
        });
        input.setDaemon(true);
        input.start();
        if (arguments.length > 2) {
            settings.put("group.id", arguments[2]);
            read(settings, arguments[1], input);
        } else {
            write(settings, arguments[1], input);
        }
    }

    static void read(Properties settings, String topic, Thread input) throws InterruptedException {
        settings.put("enable.auto.commit", "false");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (input.isAlive()) {
                try {
                    if (!consumer.poll(Duration.ofMillis(100)).isEmpty()) {
                        consumer.commitSync();
                        System.out.println(System.currentTimeMillis());
                    }
                } catch (KafkaException error) {
                    System.out.println("failed " + error);
                }
                Thread.sleep(20);
            }
        }
    }

    static void write(Properties settings, String topic, Thread input) throws InterruptedException {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            long due = System.nanoTime();
            while (input.isAlive()) {
                producer.send(new ProducerRecord<>(topic, "steady"), (metadata, error) ->
                    System.out.println(error == null ? "" + System.currentTimeMillis() : "failed " + error));
                due += 5_000_000;
                Thread.sleep(Math.max(0, (due - System.nanoTime()) / 1_000_000));
            }
        }
    }
}
