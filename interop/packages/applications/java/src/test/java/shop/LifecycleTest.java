package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.ottla.spring.EmbeddedOttla;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.test.context.TestContextManager;

/** Clusters that the test itself starts and stops. */
class LifecycleTest {
    @EmbeddedOttla(bootstrapServersProperty = "life.servers")
    static class First {
    }

    @EmbeddedOttla(bootstrapServersProperty = "life.servers", partitions = 1)
    static class Second {
    }

    /** The server rejects the number of ports before it binds any. */
    @EmbeddedOttla(ports = {1, 2}, brokerProperties = "listeners=PLAINTEXT://localhost:0,CONTROLLER://localhost:3")
    static class TooManyPorts {
    }

    static EmbeddedKafkaBroker start(Class<?> test) {
        return new TestContextManager(test).getTestContext().getApplicationContext().getBean(EmbeddedKafkaBroker.class);
    }

    @Test
    void systemPropertiesNameOnlyRunningClusters() {
        String brokers = System.getProperty("spring.embedded.kafka.brokers");
        System.setProperty("life.servers", "before");
        EmbeddedKafkaBroker first = start(First.class);
        EmbeddedKafkaBroker second = start(Second.class).brokerListProperty("life.added");
        first.destroy();
        assertThat(System.getProperty("life.servers")).isEqualTo(second.getBrokersAsString());
        assertThat(System.getProperty("life.added")).isEqualTo(second.getBrokersAsString());
        second.destroy();
        assertThat(System.getProperty("life.servers")).isEqualTo("before");
        assertThat(System.getProperty("life.added")).isNull();
        assertThat(System.getProperty("spring.embedded.kafka.brokers")).isEqualTo(brokers);
    }

    @Test
    void portsReachTheServerBesideListeners() {
        assertThatThrownBy(() -> start(TooManyPorts.class)).hasStackTraceContaining("give one port");
    }

    @Test
    void lateSettingsAreReported() {
        EmbeddedKafkaBroker broker = start(InjectedTest.class);
        List<String> messages = new ArrayList<>();
        Logger logger = Logger.getLogger(EmbeddedOttla.class.getName());
        logger.setFilter(it -> messages.add(it.getMessage()));
        broker.kafkaPorts(7).brokerProperties(Map.of("ssl.key.password", "secret"));
        logger.setFilter(null);
        assertThat(messages.toString()).contains("ignoring [7]", "ignoring ssl.key.password").doesNotContain("secret");
    }
}
