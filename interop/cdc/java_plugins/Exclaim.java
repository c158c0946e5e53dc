package example;

import java.nio.charset.Charset;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.ConnectRecord;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.transforms.Transformation;

/** Appends an exclamation mark to the field `note`. */
public class Exclaim<R extends ConnectRecord<R>> implements Transformation<R> {
    public R apply(R record) {
        if (record.value() instanceof Struct value) {
            value.put("note", value.get("note") + "!");
        }
        return record;
    }

    public void configure(Map<String, ?> config) {
        if (!Charset.defaultCharset().name().equals("UTF-8")) {
            throw new IllegalStateException("the default charset is " + Charset.defaultCharset());
        }
    }

    public ConfigDef config() { return new ConfigDef(); }
    public void close() {}
}
