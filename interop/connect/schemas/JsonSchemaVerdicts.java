import com.github.erosb.jsonsKema.JsonParser;
import com.github.erosb.jsonsKema.PrepopulatedSchemaClient;
import com.github.erosb.jsonsKema.SchemaLoaderConfig;
import com.github.erosb.jsonsKema.Validator;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.everit.json.schema.ValidationException;
import org.everit.json.schema.loader.SchemaLoader;
import org.json.JSONObject;
import org.json.JSONTokener;

/**
 * Validates as Confluent's JSON Schema provider does: with everit up to draft 7, and with json-sKema
 * from 2019-09. Reads a schema and a value from two lines, and prints valid, invalid or error.
 */
public class JsonSchemaVerdicts {
    public static void main(String[] arguments) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String schema = in.readLine(); schema != null; schema = in.readLine()) {
            String value = in.readLine();
            try {
                boolean isModern = new JSONObject(schema).optString("$schema").contains("/draft/");
                boolean isValid = isModern ? byJsonSkema(schema, value) : byEverit(schema, value);
                System.out.println(isValid ? "valid" : "invalid");
            } catch (RuntimeException | StackOverflowError error) {
                System.out.println("error");
            }
        }
    }

    static boolean byEverit(String schema, String value) {
        var loader = SchemaLoader.builder().useDefaults(true).draftV7Support().schemaJson(new JSONObject(schema));
        loader.schemaClient(url -> { throw new IllegalStateException("no network: " + url); });
        try {
            loader.build().load().build().validate(new JSONTokener(value).nextValue());
            return true;
        } catch (ValidationException error) {
            return false;
        }
    }

    static boolean byJsonSkema(String schema, String value) {
        var client = new PrepopulatedSchemaClient(
            url -> { throw new IllegalStateException("no network: " + url); }, Map.of());
        var config = new SchemaLoaderConfig(client, URI.create("mem://input"), Map.of());
        var loaded = new com.github.erosb.jsonsKema.SchemaLoader(new JsonParser(schema).parse(), config).load();
        return Validator.forSchema(loaded).validate(new JsonParser(value).parse()) == null;
    }
}
