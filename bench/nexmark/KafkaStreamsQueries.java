import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import com.fasterxml.jackson.databind.ObjectWriter;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Comparator;
import java.util.Properties;
import java.util.Scanner;
import java.util.Set;
import java.util.function.BinaryOperator;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.*;

/**
 * The topologies of crates/streams/streams/examples/nexmark in Kafka Streams. Arguments: BOOTSTRAP STATE_DIR. A line
 * "QUERY INPUT OUTPUT" on standard input starts a job; the next line stops it, which is answered with "stopped".
 */
public class KafkaStreamsQueries {
    public record Bid(long auction, long bidder, long price, long date_time, String extra) {}
    public record Offer(long auction, long price) {}
    public record TimedOffer(long price, long date_time) {}
    public record Seller(String name, String city, String state) {}
    public record Listing(long id, long seller, long category) {}
    public record LocalItem(String name, String city, String state, long id) {}
    public record Lifetime(long category, long date_time, long expires) {}
    public record CategoryPrice(long category, long price) {}
    public record Total(long sum, long count) {}
    public record HotItem(long start_time, long num, long auction) {}
    public record RankedBid(long price, long auction, long bidder) {}
    public record HighestBid(long start_time, long price, long auction, long bidder) {}
    public record NewPerson(long id, String name, long date_time) {}
    public record NewAuction(long seller, long date_time) {}
    public record NewSeller(long id, String name, long start_time) {}
    public record Item(String item_name, String description, long seller, long category) {}
    public record BidOnItem(long auction, long bidder, long price, long date_time, String extra, String item_name,
                            String description, long seller) {}

    static final ObjectMapper JSON = new ObjectMapper().disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);
    static final Serde<Long> LONG = Serdes.Long();
    static final Duration WINDOW = Duration.ofSeconds(10), UNBOUNDED = Duration.ofHours(1);
    static final JoinWindows NEAR_AUCTION = JoinWindows.ofTimeDifferenceAndGrace(WINDOW, WINDOW);
    static final Set<String> STATES = Set.of("or", "id", "ca");

    final StreamsBuilder builder = new StreamsBuilder();
    final String input, output;

    KafkaStreamsQueries(String input, String output) {
        this.input = input;
        this.output = output;
    }

    static <T> Serde<T> json(Class<T> type) {
        ObjectReader reader = JSON.readerFor(type);
        ObjectWriter writer = JSON.writerFor(type);
        return Serdes.serdeFrom((topic, value) -> {
            try {
                return value == null ? null : writer.writeValueAsBytes(value);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }, (topic, bytes) -> {
            try {
                return bytes == null ? null : reader.<T>readValue(bytes);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        });
    }

    <T> KStream<Long, T> read(String topic, Class<T> type) {
        return builder.stream(input + "-" + topic, Consumed.with(LONG, json(type)));
    }

    <T> void write(Class<T> type, KStream<Long, T> rows) {
        rows.to(output, Produced.with(LONG, json(type)));
    }

    static <V, W> StreamJoined<Long, V, W> joined(Class<V> left, Class<W> right) {
        return StreamJoined.with(LONG, json(left), json(right));
    }

    static <V> Reducer<V> highest(Comparator<V> order) {
        return BinaryOperator.maxBy(order)::apply;
    }

    void add(String query) {
        switch (query) {
            case "q0" -> write(Bid.class, read("bid", Bid.class));
            case "q1" -> write(Bid.class, read("bid", Bid.class)
                .mapValues(b -> new Bid(b.auction, b.bidder, b.price * 908 / 1000, b.date_time, b.extra)));
            case "q2" -> write(Offer.class, read("bid", Offer.class).filter((k, b) -> b.auction % 123 == 0));
            case "q3" -> write(LocalItem.class, read("auction", Listing.class)
                .filter((k, a) -> a.category == 10)
                .selectKey((k, a) -> a.seller)
                .join(read("person", Seller.class).filter((k, p) -> STATES.contains(p.state)),
                    (a, p) -> new LocalItem(p.name, p.city, p.state, a.id),
                    JoinWindows.ofTimeDifferenceWithNoGrace(UNBOUNDED), joined(Listing.class, Seller.class)));
            case "q4" -> write(CategoryPrice.class, read("bid", TimedOffer.class)
                .join(read("auction", Lifetime.class),
                    (b, a) -> a.date_time <= b.date_time && b.date_time <= a.expires ? new CategoryPrice(a.category, b.price) : null,
                    NEAR_AUCTION, joined(TimedOffer.class, Lifetime.class))
                .filter((k, price) -> price != null)
                .groupByKey(Grouped.with(LONG, json(CategoryPrice.class)))
                .reduce(highest(Comparator.comparingLong(CategoryPrice::price)))
                .groupBy((k, it) -> KeyValue.pair(it.category, it.price), Grouped.with(LONG, LONG))
                .aggregate(() -> new Total(0, 0),
                    (k, price, it) -> new Total(it.sum + price, it.count + 1),
                    (k, price, it) -> new Total(it.sum - price, it.count - 1),
                    Materialized.with(LONG, json(Total.class)))
                .mapValues((category, it) -> new CategoryPrice(category, it.sum / Math.max(it.count, 1)))
                .toStream());
            case "q5" -> write(HotItem.class, read("bid", Offer.class)
                .groupByKey()
                .windowedBy(TimeWindows.ofSizeWithNoGrace(WINDOW).advanceBy(WINDOW.dividedBy(5)))
                .count()
                .mapValues((at, num) -> new HotItem(at.window().start(), num, at.key()))
                .toStream()
                .groupBy((k, it) -> it.start_time, Grouped.with(LONG, json(HotItem.class)))
                .reduce(highest(Comparator.comparingLong(HotItem::num).thenComparingLong(HotItem::auction)))
                .toStream());
            case "q7" -> write(HighestBid.class, read("bid", RankedBid.class)
                .groupByKey()
                .windowedBy(TimeWindows.ofSizeWithNoGrace(WINDOW))
                .reduce(highest(Comparator.comparingLong(RankedBid::price).thenComparingLong(RankedBid::bidder)))
                .mapValues((at, b) -> new HighestBid(at.window().start(), b.price, b.auction, b.bidder))
                .toStream()
                .groupBy((k, it) -> it.start_time, Grouped.with(LONG, json(HighestBid.class)))
                .reduce(highest(Comparator.comparingLong(HighestBid::price).thenComparingLong(HighestBid::auction)
                    .thenComparingLong(HighestBid::bidder)))
                .toStream());
            case "q8" -> write(NewSeller.class, read("auction", NewAuction.class)
                .selectKey((k, a) -> a.seller)
                .join(read("person", NewPerson.class),
                    (a, p) -> a.date_time / 10_000 == p.date_time / 10_000 ? new NewSeller(p.id, p.name, p.date_time / 10_000 * 10_000) : null,
                    JoinWindows.ofTimeDifferenceAndGrace(WINDOW, UNBOUNDED), joined(NewAuction.class, NewPerson.class))
                .filter((k, seller) -> seller != null));
            case "q20" -> write(BidOnItem.class, read("bid", Bid.class)
                .join(read("auction", Item.class).filter((k, a) -> a.category == 10),
                    (b, a) -> new BidOnItem(b.auction, b.bidder, b.price, b.date_time, b.extra, a.item_name, a.description, a.seller),
                    NEAR_AUCTION, joined(Bid.class, Item.class)));
            default -> throw new IllegalArgumentException("unknown query " + query);
        }
    }

    public static void main(String[] arguments) {
        Scanner lines = new Scanner(System.in);
        while (lines.hasNextLine()) {
            String[] job = lines.nextLine().split(" ");
            KafkaStreamsQueries queries = new KafkaStreamsQueries(job[1], job[2]);
            queries.add(job[0]);
            Properties settings = new Properties();
            settings.put("bootstrap.servers", arguments[0]);
            settings.put("state.dir", arguments[1]);
            settings.put("application.id", job[2]);
            settings.put("commit.interval.ms", "1000");
            settings.put("producer.batch.size", "131072");
            try (KafkaStreams streams = new KafkaStreams(queries.builder.build(), settings)) {
                streams.start();
                lines.nextLine();
            }
            System.out.println("stopped");
        }
    }
}
