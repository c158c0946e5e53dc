package shop;

import static org.assertj.core.api.Assertions.assertThat;

import io.ottla.spring.EmbeddedOttla;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.utils.KafkaTestUtils;

/** A test as it is written for {@code @EmbeddedKafka}. */
@SpringBootTest(properties = "shop.topic=orders")
@EmbeddedOttla(topics = "${shop.topic}", brokerProperties = "num.partitions = 5", bootstrapServersProperty = "servers")
class BrokerTest {
    @Autowired EmbeddedKafkaBroker embeddedKafka;
    @Autowired KafkaTemplate<String, String> template;
    @Value("${spring.embedded.kafka.brokers}") String brokers;
    @Value("${servers}") String servers;

    @Test
    void anOrderIsBilled() throws Exception {
        assertThat(embeddedKafka.getBrokersAsString()).isEqualTo(brokers).isEqualTo(servers);
        assertThat(template.partitionsFor("orders")).hasSize(2);
        assertThat(template.partitionsFor("automatic")).hasSize(5);
        embeddedKafka.addTopics("invoices");
        assertThat(embeddedKafka.addTopicsWithResults("invoices").get("invoices")).hasMessageContaining("exists");
        template.send("invoices", "an earlier invoice").get();
        var config = KafkaTestUtils.consumerProps("test", "false", embeddedKafka);
        try (var consumer = new KafkaConsumer<Integer, String>(config)) {
            embeddedKafka.consumeFromAnEmbeddedTopic(consumer, true, "invoices");
            template.send("orders", "tea");
            assertThat(KafkaTestUtils.getSingleRecord(consumer, "invoices").value()).isEqualTo("invoice for tea");
        }
    }
}
