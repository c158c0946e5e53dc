import java.nio.file.Files;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.TableJoined;

/**
 * Joins each order with the customer that its value names, in a named and in an unnamed join, until it is killed.
 * ForeignKeyJoins BOOTSTRAP PROCESSING_GUARANTEE GROUP_PROTOCOL.
 */
public class ForeignKeyJoins {
    public static void main(String[] args) throws Exception {
        StreamsBuilder builder = new StreamsBuilder();
        KTable<String, String> orders = builder.table("orders");
        KTable<String, String> customers = builder.table("customers");
        orders.join(customers, (String order) -> order, (order, customer) -> customer).toStream().to("joined");
        orders.join(customers, (String order) -> order, (order, customer) -> customer, TableJoined.as("owner"))
            .toStream().to("joined");
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("processing.guarantee", args[1]);
        config.put("group.protocol", args[2]);
        config.put("application.id", "shop");
        config.put("state.dir", Files.createTempDirectory(java.nio.file.Path.of("."), "state").toString());
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        config.put("commit.interval.ms", 100);
        config.put("repartition.purge.interval.ms", 100);
        new KafkaStreams(builder.build(), config).start();
    }
}
