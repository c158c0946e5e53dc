package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.ottla.spring.EmbeddedOttla;
import io.ottla.spring.EmbeddedOttlaCondition;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.config.ConfigResource;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;

/** The attributes and effects of {@code @EmbeddedKafka}, without an application context. */
@EmbeddedOttla(value = 2, ports = {0, 0}, topics = "orders", controlledShutdown = true, kraft = false,
    adminTimeout = Integer.MAX_VALUE,
    brokerProperties = {"listeners=PLAINTEXT://localhost:0", "port=0", "", "log.dir=unused\\", "num.partitions:4"},
    brokerPropertiesLocation = "classpath:/broker.properties", bootstrapServersProperty = "shop.servers")
class AttributesTest {
    static final EmbeddedKafkaBroker BROKER = EmbeddedOttlaCondition.getBroker();

    @Test
    void theSettingsReachNodeZero() throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", System.getProperty("shop.servers")))) {
            assertThat(admin.describeCluster().nodes().get()).hasSize(2).allMatch(it -> it.host().equals("localhost"));
            var node = new ConfigResource(ConfigResource.Type.BROKER, "0");
            var config = admin.describeConfigs(List.of(node)).all().get().get(node);
            assertThat(config.get("num.partitions").value()).isEqualTo("4");
            assertThat(config.get("message.max.bytes").value()).isEqualTo("54321");
        }
    }

    @Test
    void anExistingTopicFailsAsInSpring() {
        assertThatThrownBy(() -> BROKER.addTopics("orders")).isInstanceOf(KafkaException.class);
        NewTopic orders = new NewTopic("orders", 1, (short) 1);
        assertThatThrownBy(() -> BROKER.addTopics(orders)).isInstanceOf(IllegalArgumentException.class);
    }

    @Nested
    class Inner {
        @Test
        void sharesTheBroker(EmbeddedKafkaKraftBroker broker) {
            assertThat(broker).isSameAs(BROKER).isSameAs(EmbeddedOttlaCondition.getBroker());
        }
    }

    @Configuration
    static class NeverLoaded {
        NeverLoaded() {
            throw new IllegalStateException("the test has asked for no context");
        }
    }
}
