import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import org.apache.spark.sql.SparkSession;

/**
 * Serves one request per connection: a setting's name and its value, or a directory and the statement whose result
 * goes there as Parquet. A line feed separates the two. The response is "ok" or the error.
 */
public class SparkServer {
    public static void main(String[] arguments) throws Exception {
        SparkSession spark = SparkSession.builder()
            .master("local[1]")
            .config("spark.log.level", "WARN")
            .config("spark.ui.enabled", "false")
            .config("spark.driver.host", "127.0.0.1")
            .config("spark.sql.shuffle.partitions", "1")
            .config("spark.sql.parquet.outputTimestampType", "TIMESTAMP_MICROS")
            .config("spark.sql.extensions", "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions")
            .getOrCreate();
        try (var server = new ServerSocket(Integer.parseInt(arguments[0]), 8, InetAddress.getLoopbackAddress())) {
            while (true) {
                try (Socket client = server.accept()) {
                    String[] request = new String(client.getInputStream().readAllBytes(), UTF_8).split("\n", 2);
                    if (request.length == 2) {
                        client.getOutputStream().write(run(spark, request[0], request[1]).getBytes(UTF_8));
                    }
                }
            }
        }
    }

    static String run(SparkSession spark, String target, String text) {
        try {
            if (target.startsWith("spark.")) {
                spark.conf().set(target, text);
            } else {
                var result = spark.sql(text);
                if (result.columns().length > 0) {
                    result.coalesce(1).write().parquet(target);
                }
            }
            return "ok";
        } catch (Exception error) {
            error.printStackTrace();
            return error + "\nCause: " + error.getCause();
        }
    }
}
