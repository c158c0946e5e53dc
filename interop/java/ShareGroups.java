import java.time.Duration;
import java.util.*;
import java.util.function.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/** Share groups without queue settings: ShareGroups BOOTSTRAP. Each case has a topic and a group of its name. */
public class ShareGroups {
    static String bootstrap;
    static Admin admin;
    static KafkaProducer<String, String> producer;

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap, "linger.ms", 0), new StringSerializer(), new StringSerializer());
        acknowledgements("acknowledgements");
        lockExpiry("lock-expiry");
        window("window");
        queueHeaders("queue-headers");
        System.exit(0);
    }

    static void acknowledgements(String name) throws Exception {
        create(name, Map.of("share.delivery.count.limit", "3"));
        for (String value : List.of("ACCEPT", "RELEASE", "REJECT")) producer.send(new ProducerRecord<>(name, "k", value)).get();
        try (var consumer = consumer(name, 10)) {
            say(name, "deliveries", drain(consumer, r -> AcknowledgeType.valueOf(r.value())));
        }
        sayOffsets(name);
    }

    static void lockExpiry(String name) throws Exception {
        create(name, Map.of("share.record.lock.duration.ms", "2000"));
        producer.send(new ProducerRecord<>(name, "slow")).get();
        try (var slow = consumer(name, 1); var other = consumer(name, 1)) {
            var held = take(slow).iterator().next();
            say(name, "deliveries to the next member", drain(other, r -> AcknowledgeType.ACCEPT));
            slow.acknowledge(held);
            slow.commitSync();
        }
        sayOffsets(name);
    }

    /** One held record stalls the partition when the window is full. */
    static void window(String name) throws Exception {
        create(name, Map.of("share.partition.max.record.locks", "100", "share.record.lock.duration.ms", "60000"));
        for (int i = 0; i < 150; i++) producer.send(new ProducerRecord<>(name, "" + i)).get();
        try (var slow = consumer(name, 1); var other = consumer(name, 10)) {
            var held = take(slow).iterator().next();
            say(name, "records behind a held one", drain(other, r -> AcknowledgeType.ACCEPT).size());
            sayOffsets(name);
            slow.acknowledge(held);
            slow.commitSync();
            say(name, "records after it is accepted", drain(other, r -> AcknowledgeType.ACCEPT).size());
        }
    }

    /** Keys and the headers of queues have no effect. */
    static void queueHeaders(String name) throws Exception {
        create(name, Map.of());
        for (String header : List.of("ottla.delay.ms=3600000", "ottla.expires.at=1", "ottla.ttl.ms=soon", "ottla.priority=9")) {
            var record = new ProducerRecord<>(name, "k", header);
            record.headers().add(header.split("=")[0], header.split("=")[1].getBytes());
            producer.send(record).get();
        }
        try (var consumer = consumer(name, 10)) {
            List<String> values = new ArrayList<>();
            take(consumer).forEach(record -> values.add(record.value()));
            say(name, "first poll", values);
        }
    }

    static void create(String name, Map<String, String> settings) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get();
        Map<String, String> all = new HashMap<>(settings);
        all.put("share.auto.offset.reset", "earliest");
        var changes = all.entrySet().stream().map(it -> new AlterConfigOp(new ConfigEntry(it.getKey(), it.getValue()), AlterConfigOp.OpType.SET));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), changes.toList())).all().get();
    }

    static KafkaShareConsumer<String, String> consumer(String name, int records) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", name, "max.poll.records", records,
            "share.acknowledgement.mode", "explicit", "share.acquire.mode", "record_limit");
        var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(name));
        return consumer;
    }

    static ConsumerRecords<String, String> take(KafkaShareConsumer<String, String> consumer) {
        return consumer.poll(Duration.ofSeconds(60));
    }

    /** Answers records until none comes for three seconds. Returns their offsets and delivery counts. */
    static List<String> drain(KafkaShareConsumer<String, String> consumer, Function<ConsumerRecord<String, String>, AcknowledgeType> answer) {
        List<String> seen = new ArrayList<>();
        for (var records = take(consumer); !records.isEmpty(); records = consumer.poll(Duration.ofSeconds(3))) {
            for (var record : records) {
                seen.add(record.offset() + "#" + record.deliveryCount().get());
                consumer.acknowledge(record, answer.apply(record));
            }
            consumer.commitSync();
        }
        return seen;
    }

    static void sayOffsets(String name) throws Exception {
        var offsets = admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec())).partitionsToOffsetInfo(name).get();
        var info = offsets.get(new TopicPartition(name, 0));
        say(name, "start offset and lag", info.startOffset() + " " + info.lag().orElse(-1L));
    }

    static void say(String name, String what, Object value) { System.out.println(name + " " + what + ": " + value); }
}
