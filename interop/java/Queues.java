import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import java.util.function.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/** Queues with Apache Kafka's own clients: Queues features|faults|backlog BOOTSTRAP [RECORDS]. */
public class Queues {
    static final String ERRORS = "__dlq.errors.";
    static String bootstrap;
    static Admin admin;
    static KafkaProducer<String, String> producer;

    interface Case { void run(String name) throws Exception; }

    public static void main(String[] args) throws Exception {
        bootstrap = args[1];
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        producer = producer(Map.of());
        try {
            switch (args[0]) {
                case "features" -> features();
                case "faults" -> faults("faults");
                default -> backlog("backlog", Integer.parseInt(args[2]));
            }
        } catch (Throwable error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    static void features() throws Exception {
        Map<String, Case> cases = new TreeMap<>(Map.of(
            "dead-letters", Queues::deadLetters, "lock-expiry", Queues::lockExpiry, "back-off", Queues::backOff,
            "delay", Queues::delay, "ttl", Queues::ttl, "key-order", Queues::keyOrder, "priorities", Queues::priorities,
            "window", Queues::window, "transactions", Queues::transactions));
        for (var entry : cases.entrySet()) {
            entry.getValue().run(entry.getKey());
            System.out.println("  " + entry.getKey() + ": ok");
        }
    }

    static void deadLetters(String name) throws Exception {
        queue(name, 1, "queue.delivery.limit=3");
        send(name, 0, "k", "reject", "own=1");
        send(name, 0, "k", "release");
        send(name, 0, "k", "accept");
        try (var worker = worker(name)) {
            var seen = work(worker, 5, r -> AcknowledgeType.valueOf(r.value().toUpperCase(Locale.ROOT)));
            equal(values(seen), List.of("reject", "release", "accept", "release", "release"));
        }
        var letters = letters(name, 2);
        equal(values(letters), List.of("reject", "release"));
        equal(headers(letters.get(0)), Map.of("own", "1", ERRORS + "topic", name, ERRORS + "partition", "0", ERRORS + "offset", "0",
            ERRORS + "group", name, ERRORS + "delivery.count", "1", ERRORS + "message", "Offset rejected by client."));
        equal(headers(letters.get(1)).get(ERRORS + "message"), "Offset delivery count exceeded the threshold.");
        until("the lag is 0", () -> lag(name) == 0);
    }

    /** A renewed lock holds. A consumer that stops answering uses up the attempts. */
    static void lockExpiry(String name) throws Exception {
        queue(name, 1, "queue.delivery.limit=1", "share.record.lock.duration.ms=3000");
        send(name, 0, null, "slow");
        try (var worker = worker(name)) {
            long end = now() + 7000;
            work(worker, 1, r -> AcknowledgeType.RENEW);
            while (now() < end) {
                equal(work(worker, 1, r -> AcknowledgeType.RENEW).get(0).deliveryCount().get(), (short) 1);
                Thread.sleep(200);
            }
            equal(lag(name), 1L);
            equal(values(letters(name, 1)), List.of("slow"));
        }
    }

    static void backOff(String name) throws Exception {
        queue(name, 1, "queue.backoff.ms=500", "queue.backoff.max.ms=1500", "queue.delivery.limit=0");
        send(name, 0, null, "retry");
        List<Long> times = new ArrayList<>();
        try (var worker = worker(name)) {
            work(worker, 5, r -> { times.add(now()); return AcknowledgeType.RELEASE; });
        }
        long[] pauses = {500, 1000, 1500, 1500};
        for (int i = 0; i < pauses.length; i++) within("pause " + i, times.get(i + 1) - times.get(i), pauses[i]);
    }

    static void delay(String name) throws Exception {
        queue(name, 1, "queue.delay.ms=4000", "queue.headers.enable=true");
        try (var worker = worker(name)) {
            send(name, 0, null, "0", "ottla.delay.ms=0");
            work(worker, 1, r -> AcknowledgeType.ACCEPT);
            long start = now();
            send(name, 0, null, "6000", "ottla.deliver.at=" + (start + 6000));
            send(name, 0, null, "4000");
            send(name, 0, null, "2000", "ottla.delay.ms=2000");
            var seen = work(worker, 3, r -> {
                within("delay", now() - start, Long.parseLong(r.value()));
                return AcknowledgeType.ACCEPT;
            });
            equal(values(seen), List.of("2000", "4000", "6000"));
        }
    }

    /** No consumer ever joins. */
    static void ttl(String name) throws Exception {
        queue(name, 1, "queue.ttl.ms=5000", "queue.headers.enable=true");
        long start = now();
        send(name, 0, null, "5000");
        send(name, 0, null, "3500", "ottla.expires.at=" + (start + 3500));
        send(name, 0, null, "2000", "ottla.ttl.ms=2000");
        var letters = letters(name, 3);
        equal(values(letters), List.of("2000", "3500", "5000"));
        for (var letter : letters) {
            within("expiry", letter.timestamp() - start, Long.parseLong(letter.value()));
            equal(headers(letter).get(ERRORS + "message"), "Offset expired.");
        }
    }

    /** Four workers share one partition, whose batches are compressed and mix the keys. */
    static void keyOrder(String name) throws Exception {
        queue(name, 1, "queue.order=key", "queue.delivery.limit=0");
        int keys = 40, each = 25;
        Map<String, Integer> next = new ConcurrentHashMap<>();
        Set<String> busy = ConcurrentHashMap.newKeySet();
        Set<Thread> threads = ConcurrentHashMap.newKeySet();
        AtomicInteger left = new AtomicInteger(keys * each);
        var running = workers(name, 4, () -> left.get() > 0, r -> {
            threads.add(Thread.currentThread());
            check(busy.add(r.key()), "two records of key " + r.key());
            equal(Integer.parseInt(r.value()), next.getOrDefault(r.key(), 0));
            boolean fails = ThreadLocalRandom.current().nextInt(10) == 0;
            if (!fails) { next.merge(r.key(), 1, Integer::sum); left.decrementAndGet(); }
            sleep(5);
            busy.remove(r.key());
            return fails ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
        });
        until("all workers have joined", () -> admin.describeShareGroups(List.of(name)).all().get().get(name).members().stream()
            .filter(member -> !member.assignment().topicPartitions().isEmpty()).count() == 4);
        try (var zipped = producer(Map.of("compression.type", "zstd", "linger.ms", 100))) {
            for (int i = 0; i < keys * each; i++) zipped.send(new ProducerRecord<>(name, "k" + i % keys, "" + i / keys));
        }
        for (var worker : running) worker.get(120, TimeUnit.SECONDS);
        equal(threads.size(), 4);
    }

    static void priorities(String name) throws Exception {
        for (String source : List.of("header", "partition")) {
            String queue = name + "-" + source;
            queue(queue, 3, "queue.priority=" + source);
            for (int i = 0; i < 9; i++) send(queue, source.equals("header") ? 0 : i % 3, null, "" + i % 3, "ottla.priority=" + i % 3);
            until("the queue has its records", () -> lag(queue) == 9);
            try (var worker = worker(queue, "share.acquire.mode=record_limit", "max.poll.records=1")) {
                equal(String.join("", values(work(worker, 9, r -> AcknowledgeType.ACCEPT))), "222111000");
            }
        }
    }

    /** The first record waits for an hour. Kafka's window would end 2,000 offsets after it. */
    static void window(String name) throws Exception {
        queue(name, 1, "queue.headers.enable=true");
        send(name, 0, null, "later", "ottla.delay.ms=3600000");
        for (int i = 0; i < 50_000; i++) producer.send(new ProducerRecord<>(name, "now"));
        try (var worker = worker(name)) {
            equal(Set.copyOf(values(work(worker, 50_000, r -> AcknowledgeType.ACCEPT))), Set.of("now"));
        }
        until("the lag is 1", () -> lag(name) == 1);
    }

    static void transactions(String name) throws Exception {
        queue(name, 1, "share.isolation.level=read_committed", "queue.order=key");
        try (var writer = producer(Map.of("transactional.id", name))) {
            writer.initTransactions();
            for (String value : List.of("first", "aborted", "second")) {
                writer.beginTransaction();
                writer.send(new ProducerRecord<>(name, "k", value)).get();
                if (value.equals("aborted")) writer.abortTransaction(); else writer.commitTransaction();
            }
        }
        try (var worker = worker(name)) {
            equal(values(work(worker, 2, r -> AcknowledgeType.ACCEPT)), List.of("first", "second"));
        }
        until("the lag is 0", () -> lag(name) == 0);
    }

    /** Produces until its input ends. A record's number says what workers do with it. */
    static void faults(String name) throws Exception {
        queue(name, 3, "queue.order=key", "queue.backoff.ms=50", "queue.delivery.limit=4", "queue.headers.enable=true",
            "share.record.lock.duration.ms=5000");
        int keys = 200;
        Set<Integer> confirmed = ConcurrentHashMap.newKeySet(), accepted = ConcurrentHashMap.newKeySet();
        Set<Integer> answered = ConcurrentHashMap.newKeySet(), skipped = ConcurrentHashMap.newKeySet();
        AtomicBoolean isRunning = new AtomicBoolean(true);
        AtomicInteger deliveries = new AtomicInteger();
        var running = workers(name, 3, isRunning::get, r -> {
            int n = Integer.parseInt(r.value());
            deliveries.incrementAndGet();
            check(n % 13 != 0 || now() >= r.timestamp() + 500, n + " is early");
            check(n % 31 != 0, n + " has expired");
            if (n >= keys && !answered.contains(n - keys)) skipped.add(n - keys);
            if (n % 23 == 0 || (n % 7 == 0 && r.deliveryCount().get() == 1)) return AcknowledgeType.RELEASE;
            answered.add(n);
            if (n % 11 == 0) return AcknowledgeType.REJECT;
            accepted.add(n);
            return AcknowledgeType.ACCEPT;
        });
        var input = CompletableFuture.runAsync(() -> new Scanner(System.in).hasNextLine(), task -> new Thread(task).start());
        for (int n = 0; !input.isDone(); n++) {
            var record = record(name, null, "k" + n % keys, "" + n, n % 13 == 0 ? "ottla.delay.ms=500" : "none=", n % 31 == 0 ? "ottla.ttl.ms=0" : "none=");
            int number = n;
            producer.send(record, (metadata, error) -> { if (error == null) confirmed.add(number); });
            if (n == 300) { until("workers get records", () -> deliveries.get() > 0); System.out.println("running"); }
            sleep(10);
        }
        producer.flush();
        until("the queue is empty", () -> { for (var it : running) if (it.isDone()) it.get(); return lag(name) == 0; });
        isRunning.set(false);
        for (var worker : running) worker.get();
        Set<Integer> dead = new HashSet<>(), unanswered = new HashSet<>();
        var letters = letters(name, 0);
        for (var letter : letters) {
            dead.add(Integer.parseInt(letter.value()));
            if (!headers(letter).get(ERRORS + "message").contains("rejected")) unanswered.add(Integer.parseInt(letter.value()));
        }
        for (int n : confirmed) {
            check(accepted.contains(n) || dead.contains(n), n + " is lost");
            check(!skipped.contains(n) || unanswered.contains(n), "the next record of its key came before " + n);
        }
        System.out.printf("  %d confirmed, %d deliveries, %d accepted, %d dead letters for %d records; none lost, early or out of order%n",
            confirmed.size(), deliveries.get(), accepted.size(), letters.size(), dead.size());
    }

    /** Fills a queue, and works on its head. Priorities keep the window full. */
    static void backlog(String name, int records) throws Exception {
        queue(name, 1, "queue.order=key", "queue.ttl.ms=86400000", "queue.priority=header");
        try (var fast = producer(Map.of("batch.size", 262_144, "linger.ms", 50))) {
            for (int i = 0; i < records; i++) fast.send(new ProducerRecord<>(name, Integer.toString(i, 36), "0123456789"));
        }
        try (var worker = worker(name, "share.acquire.mode=record_limit")) {
            work(worker, 50_000, r -> AcknowledgeType.ACCEPT);
        }
        check(lag(name) > records - 60_000, "the backlog is gone");
    }

    /** A topic and a group of one name, with a dead letter topic. */
    static void queue(String name, int partitions, String... settings) throws Exception {
        var letters = new NewTopic("dlq." + name, Optional.of(2), Optional.empty()).configs(Map.of("errors.deadletterqueue.group.enable", "true"));
        admin.createTopics(List.of(new NewTopic(name, Optional.of(partitions), Optional.empty()), letters)).all().get();
        var all = pairs(settings);
        all.putAll(Map.of("share.auto.offset.reset", "earliest", "queue.topics", name,
            "errors.deadletterqueue.topic.name", "dlq." + name, "errors.deadletterqueue.copy.record.enable", "true"));
        List<AlterConfigOp> changes = new ArrayList<>();
        all.forEach((key, value) -> changes.add(new AlterConfigOp(new ConfigEntry(key, (String) value), AlterConfigOp.OpType.SET)));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), changes)).all().get();
        until("the queue exists", () -> lag(name) == 0);
    }

    /** -1 while it is not known. */
    static long lag(String name) throws InterruptedException {
        try {
            var offsets = admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec())).partitionsToOffsetInfo(name).get().values();
            if (offsets.isEmpty() || offsets.stream().anyMatch(it -> it == null || it.lag().isEmpty())) return -1;
            return offsets.stream().mapToLong(it -> it.lag().get()).sum();
        } catch (ExecutionException error) {
            return -1;
        }
    }

    static KafkaProducer<String, String> producer(Map<String, Object> more) {
        var config = pairs("bootstrap.servers=" + bootstrap);
        config.putAll(more);
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    static ProducerRecord<String, String> record(String topic, Integer partition, String key, String value, String... headers) {
        var record = new ProducerRecord<>(topic, partition, key, value);
        pairs(headers).forEach((name, text) -> record.headers().add(name, ((String) text).getBytes(StandardCharsets.UTF_8)));
        return record;
    }

    static void send(String topic, int partition, String key, String value, String... headers) throws Exception {
        producer.send(record(topic, partition, key, value, headers)).get();
    }

    static KafkaShareConsumer<String, String> worker(String name, String... more) {
        var config = pairs(more);
        config.putAll(pairs("bootstrap.servers=" + bootstrap, "group.id=" + name, "share.acknowledgement.mode=explicit"));
        var worker = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        worker.subscribe(List.of(name));
        return worker;
    }

    static List<ConsumerRecord<String, String>> work(KafkaShareConsumer<String, String> worker, int count,
            Function<ConsumerRecord<String, String>, AcknowledgeType> handle) {
        List<ConsumerRecord<String, String>> seen = new ArrayList<>();
        for (long end = now() + 120_000; seen.size() < count; ) {
            check(now() < end, "only " + seen.size() + " of " + count + " records came");
            for (var record : worker.poll(Duration.ofMillis(200))) {
                seen.add(record);
                worker.acknowledge(record, handle.apply(record));
            }
        }
        worker.commitSync().forEach((partition, error) -> check(error.isEmpty(), "cannot acknowledge: " + error));
        return seen;
    }

    static List<FutureTask<Void>> workers(String name, int count, BooleanSupplier goesOn,
            Function<ConsumerRecord<String, String>, AcknowledgeType> handle) {
        List<FutureTask<Void>> running = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            running.add(new FutureTask<>(() -> {
                try (var worker = worker(name, "share.acquire.mode=record_limit", "max.poll.records=8")) {
                    while (goesOn.getAsBoolean()) {
                        for (var record : worker.poll(Duration.ofMillis(200))) worker.acknowledge(record, handle.apply(record));
                    }
                }
                return null;
            }));
            new Thread(running.get(i)).start();
        }
        return running;
    }

    /** All dead letters, once there are at least so many. */
    static List<ConsumerRecord<String, String>> letters(String name, int count) {
        var config = pairs("bootstrap.servers=" + bootstrap, "auto.offset.reset=earliest");
        try (var reader = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            reader.assign(List.of(new TopicPartition("dlq." + name, 0), new TopicPartition("dlq." + name, 1)));
            long stored = reader.endOffsets(reader.assignment()).values().stream().mapToLong(end -> end).sum();
            List<ConsumerRecord<String, String>> all = new ArrayList<>();
            for (long end = now() + 60_000; all.size() < Math.max(count, stored); ) {
                check(now() < end, "only " + all.size() + " dead letters came");
                reader.poll(Duration.ofMillis(200)).forEach(all::add);
            }
            return all;
        }
    }

    static Map<String, Object> pairs(String... pairs) {
        Map<String, Object> map = new HashMap<>();
        for (String pair : pairs) map.put(pair.split("=", 2)[0], pair.split("=", 2)[1]);
        return map;
    }

    static Map<String, String> headers(ConsumerRecord<String, String> record) {
        Map<String, String> map = new HashMap<>();
        record.headers().forEach(header -> map.put(header.key(), new String(header.value(), StandardCharsets.UTF_8)));
        return map;
    }

    static List<String> values(List<ConsumerRecord<String, String>> records) {
        return records.stream().map(ConsumerRecord::value).toList();
    }

    static void until(String what, Callable<Boolean> isSo) throws Exception {
        for (long end = now() + 120_000; !isSo.call(); sleep(200)) check(now() < end, "timed out until " + what);
    }

    /** Never early, apart from the rounding of two clocks; late by what a busy host adds. */
    static void within(String what, long ms, long expected) {
        check(ms >= expected - 2 && ms < expected + 1500, what + " took " + ms + " ms instead of " + expected);
    }

    static void equal(Object actual, Object expected) { check(actual.equals(expected), actual + " instead of " + expected); }

    static void check(boolean holds, String otherwise) { if (!holds) throw new AssertionError(otherwise); }

    static long now() { return System.currentTimeMillis(); }

    static void sleep(long ms) { java.util.concurrent.locks.LockSupport.parkNanos(ms * 1_000_000); }
}
