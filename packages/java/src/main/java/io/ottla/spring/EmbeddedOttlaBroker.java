package io.ottla.spring;

import io.ottla.Ottla;
import io.ottla.OttlaException;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.function.Function;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.common.KafkaException;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;

/** A running cluster. It extends Spring's broker, which it never starts, because tests inject that class too. */
final class EmbeddedOttlaBroker extends EmbeddedKafkaKraftBroker {
    private static final Duration ASSIGNMENT_TIMEOUT = Duration.ofMinutes(1);
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(20);

    private final Ottla cluster;
    private final Set<String> topics = ConcurrentHashMap.newKeySet();
    private volatile int adminTimeoutSeconds = EmbeddedKafkaBroker.DEFAULT_ADMIN_TIMEOUT;

    EmbeddedOttlaBroker(Ottla cluster, int partitions) {
        super(cluster.nodes().size(), partitions);
        this.cluster = cluster;
    }

    Ottla ottla() {
        return cluster;
    }

    @Override
    public void afterPropertiesSet() {
        // The cluster is already running.
    }

    @Override
    public void destroy() {
        SystemProperties.restore(this);
        cluster.close();
    }

    @Override
    public EmbeddedKafkaBroker brokerListProperty(String name) {
        if (name != null && !name.isBlank()) {
            SystemProperties.set(this, name, getBrokersAsString());
        }
        return super.brokerListProperty(name);
    }

    @Override
    public EmbeddedKafkaKraftBroker kafkaPorts(int... ports) {
        warnTooLate(Arrays.toString(ports), "ports");
        return super.kafkaPorts(ports);
    }

    @Override
    public EmbeddedKafkaBroker brokerProperties(Map<String, String> properties) {
        properties.forEach(this::brokerProperty);
        return this;
    }

    @Override
    public EmbeddedKafkaBroker brokerProperty(String name, Object value) {
        warnTooLate(name, "brokerProperties");
        return super.brokerProperty(name, value);
    }

    /** Spring's running broker ignores these calls too, so an exception would fail tests that pass with it. */
    private static void warnTooLate(String ignored, String attribute) {
        BrokerFactory.LOG.warning(
            "ignoring " + ignored + ", since the cluster is already running: use @EmbeddedOttla(" + attribute + ")");
    }

    @Override
    public String getBrokersAsString() {
        return cluster.bootstrapServers();
    }

    @Override
    public Set<String> getTopics() {
        return new HashSet<>(topics);
    }

    @Override
    public EmbeddedKafkaBroker adminTimeout(int seconds) {
        adminTimeoutSeconds = seconds;
        return super.adminTimeout(seconds);
    }

    @Override
    public void setAdminTimeout(int seconds) {
        adminTimeout(seconds);
    }

    @Override
    public void doWithAdmin(java.util.function.Consumer<AdminClient> callback) {
        try (AdminClient admin = AdminClient.create(cluster.clientProperties())) {
            callback.accept(admin);
        }
    }

    @Override
    public <T> T doWithAdminFunction(Function<AdminClient, T> callback) {
        try (AdminClient admin = AdminClient.create(cluster.clientProperties())) {
            return callback.apply(admin);
        }
    }

    @Override
    public void addTopics(String... names) {
        throwFirst(addTopicsWithResults(names));
    }

    @Override
    public void addTopics(NewTopic... newTopics) {
        throwFirst(addTopicsWithResults(newTopics));
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(String... names) {
        short replicas = (short) cluster.nodes().size();
        int partitions = getPartitionsPerTopic();
        return create(Stream.of(names).distinct().map(it -> new NewTopic(it, partitions, replicas)).toList());
    }

    /** As in Spring, only the methods that take a {@code NewTopic} check their arguments. */
    @Override
    public Map<String, Exception> addTopicsWithResults(NewTopic... newTopics) {
        for (NewTopic topic : newTopics) {
            if (topics.contains(topic.name())) {
                throw new IllegalArgumentException("topic already exists: " + topic);
            }
            if (topic.replicationFactor() > cluster.nodes().size()) {
                throw new IllegalArgumentException("the replication factor exceeds the number of nodes: " + topic);
            }
        }
        return create(List.of(newTopics));
    }

    private static void throwFirst(Map<String, Exception> errors) {
        errors.forEach((name, error) -> {
            if (error != null) {
                throw new KafkaException("cannot create topic " + name + ": " + error.getMessage(), error);
            }
        });
    }

    private Map<String, Exception> create(List<NewTopic> newTopics) {
        Map<String, Exception> errors = new HashMap<>();
        if (newTopics.isEmpty()) {
            return errors;
        }
        int timeoutMs = (int) Math.min(adminTimeoutSeconds * 1000L, Integer.MAX_VALUE);
        CreateTopicsOptions options = new CreateTopicsOptions().timeoutMs(timeoutMs);
        try (AdminClient admin = AdminClient.create(cluster.clientProperties())) {
            admin.createTopics(newTopics, options).values().forEach((name, created) -> {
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
}
