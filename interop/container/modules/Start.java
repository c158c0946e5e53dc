import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts an image with a class of the Java module, and prints its address. Usage: Start IMAGE CLASS */
public class Start {
    public static void main(String[] arguments) {
        var image = DockerImageName.parse(arguments[0]);
        if (arguments[1].equals("KafkaContainer")) {
            var kafka = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"));
            kafka.start();
            System.out.println(kafka.getBootstrapServers());
        } else {
            var kafka = new ConfluentKafkaContainer(image.asCompatibleSubstituteFor("confluentinc/cp-kafka"));
            kafka.start();
            System.out.println(kafka.getBootstrapServers());
        }
        // A shutdown hook would remove the container.
        Runtime.getRuntime().halt(0);
    }
}
