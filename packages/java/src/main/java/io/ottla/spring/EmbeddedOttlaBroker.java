package io.ottla.spring;

import io.ottla.Ottla;
import io.ottla.OttlaException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.common.KafkaException;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

/** A running cluster behind the interface that Spring's {@code KafkaTestUtils} take. */
final class EmbeddedOttlaBroker implements EmbeddedKafkaBroker {
    private static final Duration ASSIGNMENT_TIMEOUT = Duration.ofMinutes(1);
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(20);

    private final Ottla cluster;
    private final int partitions;
    private final Set<String> topics = ConcurrentHashMap.newKeySet();
    private volatile int adminTimeoutSeconds = DEFAULT_ADMIN_TIMEOUT;

    EmbeddedOttlaBroker(Ottla cluster, int partitions, List<String> topics) {
        this.cluster = cluster;
        this.partitions = partitions;
        this.topics.addAll(topics);
    }

    @Override
    public void destroy() {
        cluster.close();
    }

    @Override
    public String getBrokersAsString() {
        return cluster.bootstrapServers();
    }

    @Override
    public Set<String> getTopics() {
        return Set.copyOf(topics);
    }

    @Override
    public int getPartitionsPerTopic() {
        return partitions;
    }

    @Override
    public EmbeddedKafkaBroker kafkaPorts(int... ports) {
        throw new IllegalStateException("the cluster is already running, on free ports");
    }

    @Override
    public EmbeddedKafkaBroker brokerProperties(Map<String, String> properties) {
        throw new IllegalStateException("the cluster is already running: use @EmbeddedOttla(brokerProperties)");
    }

    @Override
    public EmbeddedKafkaBroker brokerListProperty(String property) {
        throw new IllegalStateException("the cluster is already running: use @EmbeddedOttla(bootstrapServersProperty)");
    }

    @Override
    public EmbeddedKafkaBroker adminTimeout(int seconds) {
        adminTimeoutSeconds = seconds;
        return this;
    }

    @Override
    public void addTopics(String... names) {
        addTopics(withDefaults(names));
    }

    @Override
    public void addTopics(NewTopic... newTopics) {
        addTopicsWithResults(newTopics).forEach((name, error) -> {
            if (error != null) {
                throw new KafkaException("cannot create topic " + name, error);
            }
        });
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(String... names) {
        return addTopicsWithResults(withDefaults(names));
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(NewTopic... newTopics) {
        Map<String, Exception> errors = new HashMap<>();
        CreateTopicsOptions options = new CreateTopicsOptions().timeoutMs(adminTimeoutSeconds * 1000);
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", getBrokersAsString()))) {
            admin.createTopics(List.of(newTopics), options).values().forEach((name, created) -> {
                // A topic that the application has already created can be consumed too.
                topics.add(name);
                try {
                    created.get();
                    errors.put(name, null);
                } catch (ExecutionException error) {
                    errors.put(name, error);
                } catch (InterruptedException error) {
                    Thread.currentThread().interrupt();
                    errors.put(name, error);
                }
            });
        }
        return errors;
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer) {
        consumeFromAllEmbeddedTopics(consumer, false);
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, topics.toArray(String[]::new));
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, String name) {
        consumeFromEmbeddedTopics(consumer, false, name);
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, boolean seekToEnd, String name) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, name);
    }

    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, String... names) {
        consumeFromEmbeddedTopics(consumer, false, names);
    }

    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd, String... names) {
        List<String> wanted = List.of(names);
        if (!topics.containsAll(wanted)) {
            throw new IllegalStateException("cannot consume " + wanted + ": the embedded topics are " + topics);
        }
        // An earlier assignment must not be mistaken for the new one.
        consumer.unsubscribe();
        consumer.subscribe(wanted);
        long start = System.nanoTime();
        while (consumer.assignment().isEmpty()) {
            if (System.nanoTime() - start > ASSIGNMENT_TIMEOUT.toNanos()) {
                throw new OttlaException("no partition of " + wanted + " was assigned to the consumer");
            }
            consumer.poll(POLL_TIMEOUT);
        }
        if (seekToEnd) {
            consumer.seekToEnd(consumer.assignment());
        } else {
            consumer.seekToBeginning(consumer.assignment());
        }
        // Seeks are lazy, and the offsets must be fixed before the test produces.
        consumer.assignment().forEach(consumer::position);
    }

    private NewTopic[] withDefaults(String... names) {
        short replicas = (short) cluster.nodes().size();
        return Stream.of(names).map(name -> new NewTopic(name, partitions, replicas)).toArray(NewTopic[]::new);
    }
}
