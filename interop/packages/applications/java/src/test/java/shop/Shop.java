package shop;

import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.messaging.handler.annotation.SendTo;

/** The application under test, which sends an invoice for each order. */
@SpringBootApplication
public class Shop {
    @KafkaListener(topics = "orders", groupId = "billing", properties = "auto.offset.reset=earliest")
    @SendTo("invoices")
    public String bill(String order) {
        return "invoice for " + order;
    }
}
