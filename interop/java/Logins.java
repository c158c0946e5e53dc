import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.File;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Logs in as each case of a file says, writes one record, and prints what came of it; see security/login_clients/logins.py. */
public class Logins {
    static final String SECURITY = "org.apache.kafka.common.security.";

    static String line(JsonNode one) {
        String mechanism = one.path("mechanism").asText();
        if (mechanism.equals("OAUTHBEARER")) return SECURITY + "oauthbearer.OAuthBearerLoginModule required;";
        String module = mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
        String token = one.path("delegated").asBoolean() ? " tokenauth=true" : "";
        return SECURITY + module + " required username=\"" + one.path("user").asText() + "\" password=\""
            + one.path("password").asText() + "\"" + token + ";";
    }

    static void write(JsonNode one) throws Exception {
        Properties properties = new Properties();
        properties.put("bootstrap.servers", one.path("bootstrap").asText());
        properties.put("security.protocol", one.path("protocol").asText());
        properties.put("max.block.ms", "8000");
        if (one.has("mechanism")) {
            properties.put("sasl.mechanism", one.path("mechanism").asText());
            properties.put("sasl.jaas.config", line(one));
        }
        if (one.has("token")) {
            properties.put("sasl.login.callback.handler.class", SECURITY + "oauthbearer.OAuthBearerLoginCallbackHandler");
            properties.put("sasl.oauthbearer.token.endpoint.url", "file://" + one.path("token_file").asText());
        }
        if (one.has("ca")) {
            properties.put("ssl.truststore.type", "PEM");
            properties.put("ssl.truststore.location", one.path("ca").asText());
        }
        if (one.has("pem")) {
            properties.put("ssl.keystore.type", "PEM");
            properties.put("ssl.keystore.location", one.path("pem").asText());
        }
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>(one.path("topic").asText(), "x")).get(6, TimeUnit.SECONDS);
        }
    }

    public static void main(String[] arguments) throws Exception {
        for (JsonNode one : new ObjectMapper().readTree(new File(arguments[0]))) {
            String result = "ok";
            try {
                write(one);
            } catch (Throwable error) {
                while (error.getCause() != null && !error.getClass().getName().contains("kafka.common.errors")) error = error.getCause();
                result = error.getClass().getSimpleName() + ": " + String.valueOf(error.getMessage()).lines().findFirst().orElse("");
            }
            System.out.println(one.path("name").asText() + ": " + result);
        }
        System.exit(0);
    }
}
