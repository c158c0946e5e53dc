import java.util.Map;
import java.util.Random;
import java.util.concurrent.TimeUnit;

import org.apache.kafka.common.metrics.MetricConfig;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.metrics.Quota;
import org.apache.kafka.common.metrics.QuotaViolationException;
import org.apache.kafka.common.metrics.Sensor;
import org.apache.kafka.common.metrics.stats.Rate;
import org.apache.kafka.server.quota.QuotaUtils;

/** Prints for how long Apache Kafka holds clients up; crates/security/security/tests/kafka/quota-waits.txt is its output. */
public class QuotaWaits {
    public static void main(String[] args) {
        System.out.println("# ms since the last request, what it took, ms to wait; by QuotaWaits.java with Apache Kafka 4.3.1");
        play(11, 1, 1_000, 1, 1_500, 300);
        play(11, 1, 1_000, 2, 12_000, 150);
        play(3, 2, 500, 3, 900, 150);
        play(1, 1, 50, 4, 100, 50);
    }

    /** One client of a quota, which waits as it is told three times of four. */
    private static void play(int samples, int seconds, int bound, long seed, int most, int requests) {
        System.out.printf("quota %d samples of %d s, %d per second%n", samples, seconds, bound);
        MetricConfig config = new MetricConfig().samples(samples).timeWindow(seconds, TimeUnit.SECONDS).quota(Quota.upperBound(bound));
        Random random = new Random(seed);
        try (Metrics metrics = new Metrics()) {
            Sensor sensor = metrics.sensor("quota");
            sensor.add(metrics.metricName("rate", "quota", Map.of()), new Rate(), config);
            long now = 1_000_000, wait = 0;
            for (int i = 0; i < requests; i++) {
                long pause = random.nextInt(random.nextInt(20) == 0 ? 15_000 : 300) + (random.nextInt(4) == 0 ? 0 : wait);
                int value = random.nextInt(most);
                now += pause;
                wait = 0;
                try {
                    sensor.record(value, now, true);
                } catch (QuotaViolationException e) {
                    wait = QuotaUtils.throttleTime(e, now);
                }
                System.out.printf("%d %d %d%n", pause, value, wait);
            }
        }
    }
}
