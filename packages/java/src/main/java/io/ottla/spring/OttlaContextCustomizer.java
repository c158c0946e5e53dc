package io.ottla.spring;

import io.ottla.Ottla;
import java.io.IOException;
import java.io.StringReader;
import java.io.UncheckedIOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Stream;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.Environment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.MergedContextConfiguration;

/** Starts the cluster of an application context. Tests with equal options can share a cached context. */
record OttlaContextCustomizer(EmbeddedOttla options) implements ContextCustomizer {
    @Override
    public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
        ConfigurableEnvironment environment = context.getEnvironment();
        List<String> topics =
            Stream.of(options.topics()).map(environment::resolveRequiredPlaceholders).distinct().toList();
        Ottla.Builder builder = Ottla.builder().nodes(options.count());
        topics.forEach(topic -> builder.topics(topic + ":" + options.partitions()));
        brokerSettings(environment).forEach((name, value) -> builder.overrides(name + "=" + value));
        Ottla cluster = builder.start();

        var beans = (DefaultSingletonBeanRegistry) context.getBeanFactory();
        var broker = new EmbeddedOttlaBroker(cluster, options.partitions(), topics);
        beans.registerSingleton("ottla", cluster);
        beans.registerSingleton(EmbeddedKafkaBroker.BEAN_NAME, broker);
        // Beans are destroyed in reverse order, so the cluster outlives the application's clients.
        beans.registerDisposableBean(EmbeddedKafkaBroker.BEAN_NAME, broker);
        // System properties would leak into the other cached contexts.
        environment.getPropertySources().addFirst(new MapPropertySource("ottla", addresses(cluster)));
    }

    private Properties brokerSettings(Environment environment) {
        Properties settings = new Properties();
        settings.setProperty("num.partitions", Integer.toString(options.partitions()));
        String lines = environment.resolveRequiredPlaceholders(String.join("\n", options.brokerProperties()));
        try {
            settings.load(new StringReader(lines));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        for (String name : List.of("listeners", "advertised.listeners", "port", "log.dir", "log.dirs")) {
            if (settings.containsKey(name)) {
                throw new IllegalArgumentException("remove " + name + " from brokerProperties: @EmbeddedOttla uses "
                    + "a temporary directory and free ports, which are in ${spring.embedded.kafka.brokers}");
            }
        }
        return settings;
    }

    private Map<String, Object> addresses(Ottla cluster) {
        Map<String, Object> properties = new HashMap<>();
        properties.put(EmbeddedKafkaBroker.SPRING_EMBEDDED_KAFKA_BROKERS, cluster.bootstrapServers());
        properties.put("spring.kafka.bootstrap-servers", cluster.bootstrapServers());
        properties.put("ottla.schema-registry-url", cluster.schemaRegistryUrl());
        if (!options.bootstrapServersProperty().isEmpty()) {
            properties.put(options.bootstrapServersProperty(), cluster.bootstrapServers());
        }
        return properties;
    }
}
