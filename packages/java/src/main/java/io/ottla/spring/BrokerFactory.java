package io.ottla.spring;

import io.ottla.Ottla;
import java.io.IOException;
import java.io.StringReader;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import java.util.logging.Logger;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.springframework.core.env.Environment;
import org.springframework.core.io.DefaultResourceLoader;
import org.springframework.core.io.support.PropertiesLoaderUtils;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

/** Starts the cluster that an {@link EmbeddedOttla} describes. */
final class BrokerFactory {
    static final String BOOTSTRAP_SERVERS = "spring.kafka.bootstrap-servers";
    static final Logger LOG = Logger.getLogger(EmbeddedOttla.class.getName());

    private BrokerFactory() {
    }

    static EmbeddedOttlaBroker start(EmbeddedOttla options, int firstNodeId, Environment environment) {
        Ottla.Builder builder = Ottla.builder().nodes(options.count()).tls(options.tls());
        builder.users(resolve(options.users(), environment));
        Properties settings = settings(options, environment);
        settings.forEach((name, value) -> builder.overrides(name + "=" + value));
        // Options outrank settings, so an option is passed only where the settings leave it open.
        if (!settings.containsKey("node.id") && !settings.containsKey("broker.id")) {
            builder.nodeId(firstNodeId);
            if (firstNodeId != 0) {
                LOG.info("node IDs start at 1, since the test injects Ottla; node.id in brokerProperties changes that");
            }
        }
        if (usesPorts(options.ports(), settings)) {
            builder.ports(options.ports());
        }
        var broker = new EmbeddedOttlaBroker(builder.start(), options.partitions());
        broker.brokerListProperty(serversProperty(options)).adminTimeout(options.adminTimeout());
        try {
            broker.addTopics(resolve(options.topics(), environment));
        } catch (RuntimeException error) {
            broker.destroy();
            throw error;
        }
        SystemProperties.set(broker, EmbeddedKafkaBroker.SPRING_EMBEDDED_KAFKA_BROKERS, broker.getBrokersAsString());
        return broker;
    }

    static String serversProperty(EmbeddedOttla options) {
        return options.bootstrapServersProperty().isBlank() ? BOOTSTRAP_SERVERS : options.bootstrapServersProperty();
    }

    /** Whether {@code ports} applies. A fixed port in {@code listeners} outranks it. */
    private static boolean usesPorts(int[] ports, Properties settings) {
        if (IntStream.of(ports).allMatch(port -> port == 0)) {
            return false;
        }
        List<String> controllers = items("CONTROLLER," + settings.getProperty("controller.listener.names", ""));
        List<String> named = items(settings.getProperty("listeners", "")).stream()
            .filter(it -> controllers.stream().noneMatch(it.split(":", 2)[0]::equalsIgnoreCase))
            .map(it -> it.substring(it.lastIndexOf(':') + 1))
            .toList();
        if (named.stream().allMatch("0"::equals) || named.equals(List.of(Integer.toString(ports[0])))) {
            return true;
        }
        LOG.warning("ignoring ports " + Arrays.toString(ports) + ", since listeners has the ports " + named);
        return false;
    }

    private static List<String> items(String list) {
        return Stream.of(list.split(",")).map(String::trim).filter(it -> !it.isEmpty()).toList();
    }

    private static Properties settings(EmbeddedOttla options, Environment environment) {
        Properties settings = new Properties();
        settings.setProperty("num.partitions", Integer.toString(options.partitions()));
        String location = environment.resolvePlaceholders(options.brokerPropertiesLocation());
        try {
            if (!location.isBlank()) {
                PropertiesLoaderUtils.fillProperties(settings, new DefaultResourceLoader().getResource(location));
                settings.replaceAll((name, value) -> environment.resolvePlaceholders(value.toString()));
            }
            for (String line : resolve(options.brokerProperties(), environment)) {
                settings.load(new StringReader(line));
            }
        } catch (IOException error) {
            throw new IllegalStateException("cannot read the broker properties in " + location, error);
        }
        return settings;
    }

    private static String[] resolve(String[] texts, Environment environment) {
        return Stream.of(texts).map(environment::resolvePlaceholders).toArray(String[]::new);
    }
}
