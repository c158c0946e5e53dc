import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.util.List;
import java.util.Map;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.avro.AvroSchema;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException;
import org.apache.flink.avro.shaded.org.apache.avro.Schema;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericData;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericDatumReader;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericDatumWriter;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecord;
import org.apache.flink.avro.shaded.org.apache.avro.io.DecoderFactory;
import org.apache.flink.avro.shaded.org.apache.avro.io.EncoderFactory;
import org.apache.flink.formats.avro.registry.confluent.ConfluentSchemaRegistryCoder;

/** Confluent's own client for Java, and the serialiser that Flink builds on it: Schemas REGISTRY. */
public class Schemas {
    public static void main(String[] arguments) throws Exception {
        var client = new CachedSchemaRegistryClient(arguments[0], 100, Map.of());
        String subject = "java-" + System.nanoTime() + "-value";
        Schema schema = new Schema.Parser().parse(
            "{\"type\":\"record\",\"name\":\"Person\",\"fields\":[{\"name\":\"name\",\"type\":\"string\"}]}");

        var out = new ByteArrayOutputStream();
        new ConfluentSchemaRegistryCoder(subject, client).writeSchema(schema, out);
        GenericRecord person = new GenericData.Record(schema);
        person.put("name", "Ada");
        var encoder = EncoderFactory.get().directBinaryEncoder(out, null);
        new GenericDatumWriter<GenericRecord>(schema).write(person, encoder);

        var in = new ByteArrayInputStream(out.toByteArray());
        var fresh = new CachedSchemaRegistryClient(arguments[0], 100, Map.of());
        Schema found = new ConfluentSchemaRegistryCoder(fresh).readSchema(in);
        var decoder = DecoderFactory.get().directBinaryDecoder(in, null);
        same(new GenericDatumReader<GenericRecord>(found).read(null, decoder).get("name").toString(), "Ada");

        same(client.getAllVersions(subject), List.of(1));
        same(client.getLatestSchemaMetadata(subject).getSchema(), schema.toString());
        same(client.testCompatibility(subject, new AvroSchema("\"string\"")), false);
        same(client.updateCompatibility(subject, "NONE"), "NONE");
        same(client.getCompatibility(subject), "NONE");
        same(client.register(subject, new AvroSchema("\"string\"")) > 0, true);
        try {
            client.getLatestSchemaMetadata("none");
            throw new AssertionError("found");
        } catch (RestClientException refused) {
            same(refused.getErrorCode(), 40401);
        }
        same(client.deleteSubject(subject), List.of(1, 2));
        System.out.println("java: the same");
    }

    private static void same(Object found, Object expected) {
        if (!expected.equals(found)) {
            throw new AssertionError("found " + found + " instead of " + expected);
        }
    }
}
