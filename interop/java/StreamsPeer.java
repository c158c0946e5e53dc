// The topology `mixed` of crates/streams/streams/tests/programs/interop.rs, in Kafka Streams for Java: StreamsPeer NAME=VALUE...

import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KGroupedStream;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.SessionWindows;
import org.apache.kafka.streams.kstream.Suppressed;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.Windowed;

public class StreamsPeer {
    static String name(Windowed<String> key, String value) {
        return key.key() + " " + key.window().start() + ".." + key.window().end();
    }

    public static void main(String[] arguments) {
        Properties properties = new Properties();
        properties.put("default.key.serde", Serdes.StringSerde.class);
        properties.put("default.value.serde", Serdes.StringSerde.class);
        for (String argument : arguments) {
            String[] pair = argument.split("=", 2);
            properties.put(pair[0], pair[1]);
        }
        String id = properties.getProperty("application.id");
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> input = builder.stream(id + "-input");
        input.to(id + "-copies");
        input.groupBy((user, word) -> word).count().toStream().mapValues(count -> count.toString()).to(id + "-counts");
        KGroupedStream<String, String> byUser = input.groupByKey(Grouped.with(Serdes.String(), Serdes.String()));
        byUser.windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofSeconds(100))).count()
            .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded())).toStream()
            .mapValues(count -> count.toString()).selectKey(StreamsPeer::name).to(id + "-windows");
        byUser.windowedBy(SessionWindows.ofInactivityGapWithNoGrace(Duration.ofSeconds(15))).reduce((all, word) -> all + word)
            .toStream().selectKey(StreamsPeer::name).to(id + "-sessions");
        KStream<String, String> left = input.filter((user, word) -> word.endsWith("1"));
        KStream<String, String> right = input.filter((user, word) -> word.endsWith("2"));
        left.leftJoin(right, (a, b) -> a + "+" + (b == null ? "" : b), JoinWindows.ofTimeDifferenceWithNoGrace(Duration.ofSeconds(60)))
            .to(id + "-joins");

        KafkaStreams streams = new KafkaStreams(builder.build(), properties);
        streams.setStateListener((now, before) -> System.out.println(now));
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
