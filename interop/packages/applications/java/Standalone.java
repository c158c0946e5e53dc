import io.ottla.Ottla;
import java.util.stream.IntStream;

/** Starts clusters from two threads, with nothing but the jar on the class path. */
public class Standalone {
    public static void main(String[] arguments) {
        IntStream.range(0, 2).parallel().forEach(index -> {
            try (Ottla kafka = Ottla.start()) {
                kafka.createTopic("orders", 1);
                System.out.println(kafka.logs());
            }
        });
    }
}
