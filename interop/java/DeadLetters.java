import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.serialization.*;

/** Prints what a broker does with dead letter topics (KIP-1191): DeadLetters records|reject|resume BOOTSTRAP. */
public class DeadLetters {
    static final String NAME = "errors.deadletterqueue.topic.name", COPY = "errors.deadletterqueue.copy.record.enable";
    static final String ENABLE = "errors.deadletterqueue.group.enable";
    static final String CREATE = "errors.deadletterqueue.auto.create.topics.enable";
    static final long STARTED = System.currentTimeMillis(), TIMEOUT_MS = 90_000;
    static String bootstrap;
    static Admin admin;
    static KafkaProducer<String, String> producer;

    public static void main(String[] args) {
        bootstrap = args[1];
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap), new StringSerializer(), new StringSerializer());
        try {
            switch (args[0]) {
                case "records" -> { settings(); causes("bare", false); causes("copied", true); expiredLock(); creation(); }
                case "reject" -> reject(Boolean.parseBoolean(args[2]));
                default -> resume();
            }
        } catch (Throwable error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    static void settings() throws Exception {
        for (String name : List.of("dlq.fine", "", "__internal")) say("name '" + name + "'", alter(group("g"), NAME + "=" + name));
        say("copy", alter(group("g"), COPY + "=perhaps"));
        create("plain", 1, Map.of());
        say("enable", alter(topic("plain"), ENABLE + "=perhaps"));
        for (var resource : List.of(group("unset"), topic("plain"), new ConfigResource(ConfigResource.Type.BROKER, "1"))) {
            say("defaults " + resource.type(), describe(resource, entry -> entry.name().startsWith("errors.deadletterqueue.")));
        }
    }

    /** Three source partitions share two dead letter partitions. */
    static void causes(String name, boolean copies) throws Exception {
        create("dlq." + name, 2, Map.of(ENABLE, "true"));
        queue(name, 3, COPY + "=" + copies, "share.delivery.count.limit=2");
        for (int partition = 0; partition < 3; partition++) {
            send(name, partition, "key", "REJECT");
            send(name, partition, "key", "ACCEPT");
            send(name, partition, null, "RELEASE");
            send(name, partition, "tombstone", null);
        }
        try (var worker = worker(name)) {
            work(worker, 15, record -> record.value() == null ? AcknowledgeType.REJECT : AcknowledgeType.valueOf(record.value()));
            letters(name, 9);
        }
    }

    static void expiredLock() throws Exception {
        create("dlq.expired", 1, Map.of(ENABLE, "true"));
        queue("expired", 1, "share.delivery.count.limit=2", "share.record.lock.duration.ms=2000");
        send("expired", 0, "key", "value");
        try (var worker = worker("expired")) {
            work(worker, 1, record -> AcknowledgeType.RELEASE);
            until(() -> !worker.poll(Duration.ofMillis(100)).isEmpty());
            letters("expired", 1);
        }
    }

    static void creation() throws Exception {
        var all = new ConfigResource(ConfigResource.Type.BROKER, "");
        say("auto-creation", alter(all, CREATE + "=true", "log.message.timestamp.type=LogAppendTime"));
        queue("created", 1, COPY + "=true");
        send("created", 0, "key", "value");
        try (var worker = worker("created")) {
            work(worker, 1, record -> AcknowledgeType.REJECT);
            until(() -> admin.listTopics().names().get().contains("dlq.created"));
            letters("created", 1);
        }
        say("created settings", describe(topic("dlq.created"), entry -> entry.source() == ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG));
        say("created partitions", admin.describeTopics(List.of("dlq.created")).allTopicNames().get().get("dlq.created").partitions().size());
    }

    static void reject(boolean hasTopic) throws Exception {
        if (hasTopic) create("dlq.owed", 1, Map.of(ENABLE, "true"));
        queue("owed", 1, COPY + "=true");
        send("owed", 0, "key", "value");
        try (var worker = worker("owed")) {
            work(worker, 1, record -> AcknowledgeType.REJECT);
            if (!hasTopic) return;
            var spec = Map.of("owed", new ListShareGroupOffsetsSpec());
            until(() -> admin.listShareGroupOffsets(spec).all().get().get("owed").get(new TopicPartition("owed", 0)).lag().equals(Optional.of(0L)));
        }
        admin.deleteTopics(List.of("dlq.owed")).all().get();
    }

    /** The record that `reject` left in the archiving state becomes a dead letter, and is not delivered again. */
    static void resume() throws Exception {
        create("dlq.owed", 1, Map.of(ENABLE, "true"));
        send("owed", 0, "key", "next");
        try (var worker = worker("owed")) {
            work(worker, 1, record -> { say("delivered", record.value()); return AcknowledgeType.ACCEPT; });
            letters("owed", 1);
        }
    }

    static void queue(String name, int partitions, String... settings) throws Exception {
        create(name, partitions, Map.of());
        alter(group(name), settings);
        alter(group(name), "share.auto.offset.reset=earliest", NAME + "=dlq." + name);
    }

    static void create(String name, int partitions, Map<String, String> settings) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, partitions, (short) 1).configs(settings))).all().get();
        until(() -> admin.listTopics().names().get().contains(name));
    }

    static void send(String topic, int partition, String key, String value) throws Exception {
        var headers = new RecordHeaders().add("own", "1".getBytes(StandardCharsets.UTF_8));
        producer.send(new ProducerRecord<>(topic, partition, STARTED - 60_000, key, value, headers)).get();
    }

    static KafkaShareConsumer<String, String> worker(String name) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", name, "share.acknowledgement.mode", "explicit");
        var worker = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        worker.subscribe(List.of(name));
        return worker;
    }

    static void work(KafkaShareConsumer<String, String> worker, int deliveries,
                     Function<ConsumerRecord<String, String>, AcknowledgeType> verdict) throws Exception {
        int[] seen = {0};
        until(() -> {
            for (var record : worker.poll(Duration.ofMillis(100))) {
                worker.acknowledge(record, verdict.apply(record));
                seen[0]++;
            }
            worker.commitSync();
            return seen[0] >= deliveries;
        });
    }

    /** Sorted, because the order among source partitions and among causes depends on timing. */
    static void letters(String name, int count) throws Exception {
        List<String> lines = new ArrayList<>();
        try (var reader = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", bootstrap), new StringDeserializer(), new StringDeserializer())) {
            var partitions = reader.partitionsFor("dlq." + name).stream().map(it -> new TopicPartition(it.topic(), it.partition())).toList();
            reader.assign(partitions);
            reader.seekToBeginning(partitions);
            until(() -> {
                for (var record : reader.poll(Duration.ofMillis(100))) lines.add(show(record));
                return lines.size() >= count;
            });
            reader.poll(Duration.ofMillis(500)).forEach(record -> lines.add(show(record)));
        }
        lines.stream().sorted().forEach(line -> say(name, line));
    }

    static String show(ConsumerRecord<String, String> record) {
        List<String> headers = new ArrayList<>();
        record.headers().forEach(header -> headers.add(header.key() + "=" + new String(header.value(), StandardCharsets.UTF_8)));
        boolean isNew = Math.abs(record.timestamp() - System.currentTimeMillis()) < 50_000;
        return "partition=" + record.partition() + " key=" + record.key() + " value=" + record.value() + " "
            + record.timestampType() + (isNew ? "=now " : "=old ") + headers;
    }

    static String alter(ConfigResource resource, String... settings) throws Exception {
        var changes = Arrays.stream(settings).map(it -> it.split("=", 2))
            .map(it -> new AlterConfigOp(new ConfigEntry(it[0], it[1]), AlterConfigOp.OpType.SET)).toList();
        try {
            admin.incrementalAlterConfigs(Map.of(resource, changes)).all().get();
            return "ok";
        } catch (ExecutionException error) {
            return error.getCause().getClass().getSimpleName() + " " + error.getCause().getMessage();
        }
    }

    static List<String> describe(ConfigResource resource, Predicate<ConfigEntry> wanted) throws Exception {
        return admin.describeConfigs(List.of(resource)).all().get().get(resource).entries().stream().filter(wanted)
            .map(it -> it.name() + "=" + it.value() + " " + it.type() + " " + it.source() + (it.isReadOnly() ? " read-only" : "")).sorted().toList();
    }

    static ConfigResource group(String name) { return new ConfigResource(ConfigResource.Type.GROUP, name); }

    static ConfigResource topic(String name) { return new ConfigResource(ConfigResource.Type.TOPIC, name); }

    static void say(String name, Object fact) { System.out.println(name + ": " + fact); }

    static void until(Callable<Boolean> holds) throws Exception {
        long end = System.currentTimeMillis() + TIMEOUT_MS;
        while (!holds.call()) {
            if (System.currentTimeMillis() > end) throw new TimeoutException();
            Thread.sleep(20);
        }
    }
}
