package shop;

import static org.assertj.core.api.Assertions.assertThat;

import io.ottla.spring.EmbeddedOttla;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

/** The annotation without an application. */
@EmbeddedOttla(count = 3)
class PlainTest {
    @Test
    void theBrokerIsAParameter(EmbeddedKafkaBroker broker) {
        assertThat(broker.getBrokersAsString().split(",")).hasSize(3);
    }
}
