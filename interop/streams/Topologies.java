import java.time.Duration;
import java.time.Instant;
import java.util.*;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.Stores;

/** Builds a topology from a script. crates/streams/streams-core/tests/streams/topologies.rs does the same. */
@SuppressWarnings({"unchecked", "rawtypes", "deprecation"})
class Topologies {
    static class Line {
        final String verb;
        final List<Integer> inputs = new ArrayList<>();
        final Map<String, String> options = new HashMap<>();

        Line(String text) {
            String[] words = text.split(" ");
            verb = words[0];
            for (int i = 1; i < words.length; i++) {
                String[] pair = words[i].split("=");
                if (pair.length == 2) options.put(pair[0], pair[1]);
                else inputs.add(Integer.parseInt(words[i]));
            }
        }

        boolean has(String name) { return options.containsKey(name); }
        String get(String name) { return options.get(name); }
        String nullable(String name) { return get(name).equals("null") ? null : get(name); }
        long number(String name) { return Long.parseLong(get(name)); }
        Duration duration(String name) { return Duration.ofMillis(number(name)); }
        Named named() { return has("name") ? Named.as(get("name")) : new Named((String) null) { }; }
    }

    static final Serde STRING = Serdes.String();

    final StreamsBuilder builder;
    final boolean disk;
    final List<Object> variables = new ArrayList<>();
    /** The serde of each variable's keys. */
    final List<Serde> keys = new ArrayList<>();
    Object lastGrouping;

    Topologies(StreamsBuilder builder, boolean disk) {
        this.builder = builder;
        this.disk = disk;
    }

    static String text(Object data) {
        return data instanceof Windowed w ? w.key() + "@" + w.window().start() + "-" + w.window().end() : String.valueOf(data);
    }

    static int hash(Object a, Object b) { return (text(a) + "/" + text(b)).hashCode() & Integer.MAX_VALUE; }

    /** Joins two values, and shortens a long result to its hash. */
    static String mix(Object a, String sign, Object b) {
        String mixed = text(a) + sign + text(b);
        return mixed.length() > 20 ? "#" + hash(mixed, "") : mixed;
    }

    static String sometimes(String value) { return hash(value, "") % 11 == 0 ? null : value; }
    static boolean test(Object key, Object value) { return hash(key, value) % 3 != 0; }

    static String select(Object key, Object value) {
        int hash = hash(key, value);
        return hash % 7 == 0 ? null : List.of("a", "b", "c").get(hash % 3);
    }

    void add(Line line) {
        Object first = line.inputs.isEmpty() ? null : variables.get(line.inputs.get(0));
        Object second = line.inputs.size() < 2 ? null : variables.get(line.inputs.get(1));
        Serde key = first == null ? STRING : keys.get(line.inputs.get(0));
        if (line.verb.equals("to")) {
            KStream stream = first instanceof KTable table ? table.toStream() : (KStream) first;
            stream.to("out" + line.inputs.get(0), Produced.with(key, STRING).withName(line.get("name")));
            return;
        }
        Object result = first == null ? source(line)
            : first instanceof KTable table ? table(line, table, (KTable) second, key) : stream(line, (KStream) first, second);
        variables.add(result);
        boolean regrouped = Set.of("toStream", "count", "reduce", "aggregate").contains(line.verb);
        keys.add(line.has("windows") ? windowedSerde(line) : regrouped ? STRING : key);
    }

    static Serde windowedSerde(Line line) {
        return switch (line.get("windows")) {
            case "session" -> WindowedSerdes.sessionWindowedSerdeFrom(String.class);
            case "unlimited" -> WindowedSerdes.timeWindowedSerdeFrom(String.class, Long.MAX_VALUE);
            default -> WindowedSerdes.timeWindowedSerdeFrom(String.class, line.number("size"));
        };
    }

    static Materialized store(Line line, Serde key, Serde value) {
        Materialized store = line.has("history") ? Materialized.as(Stores.persistentVersionedKeyValueStore(line.get("store"), line.duration("history")))
            : line.has("store") ? Materialized.as(line.get("store")) : Materialized.with(null, null);
        store.withKeySerde(key).withValueSerde(value);
        if (line.has("uncached")) store.withCachingDisabled();
        if (line.has("unlogged")) store.withLoggingDisabled();
        if (line.has("retention")) store.withRetention(line.duration("retention"));
        return store;
    }

    Object source(Line line) {
        Consumed consumed = Consumed.with(STRING, STRING).withName(line.get("name"));
        if (line.has("shift")) consumed = consumed.withTimestampExtractor((record, previous) -> record.timestamp() + hash(record.key(), record.value()) % 5 - 2);
        return switch (line.verb) {
            case "stream" -> builder.stream(line.get("topic"), consumed);
            case "table" -> builder.table(line.get("topic"), consumed, store(line, STRING, STRING));
            default -> builder.globalTable(line.get("topic"), consumed, store(line, STRING, STRING));
        };
    }

    Object stream(Line line, KStream<String, String> stream, Object other) {
        Named named = line.named();
        ValueJoinerWithKey<String, String, String, String> joiner = (k, a, b) -> sometimes(mix(mix(k, ":", a), "&", b));
        boolean left = "left".equals(line.get("kind"));
        return switch (line.verb) {
            case "filter" -> stream.filter(Topologies::test, named);
            case "filterNot" -> stream.filterNot(Topologies::test, named);
            case "keyed" -> stream.filter((k, v) -> k != null);
            case "selectKey" -> stream.selectKey(Topologies::select, named);
            case "map" -> stream.map((k, v) -> KeyValue.pair(select(k, v), sometimes(mix(k, "m", v))), named);
            case "flatMap" -> stream.flatMap((k, v) -> List.of(KeyValue.pair(select(k, v), v), KeyValue.pair(k, mix(v, "f", k))).subList(0, hash(k, v) % 3), named);
            case "mapValues" -> stream.mapValues((k, v) -> sometimes(mix(k, "v", v)), named);
            case "flatMapValues" -> stream.flatMapValues((k, v) -> Arrays.asList(v, mix(v, "f", k)).subList(0, hash(k, v) % 3), named);
            case "peek" -> stream.peek((k, v) -> { }, named);
            case "fail" -> stream.peek((k, v) -> { if (hash(k, v) % 5 == 0) throw new ArithmeticException(); }, named);
            case "merge" -> stream.merge((KStream) other, named);
            case "split" -> split(line, stream);
            case "repartition" -> {
                Repartitioned options = Repartitioned.with(STRING, STRING).withName(line.get("name"));
                yield stream.repartition(line.has("partitions") ? options.withNumberOfPartitions(3) : options);
            }
            case "process", "processValues" -> Processors.add(line, builder, stream, disk);
            case "toTable" -> stream.toTable(named, store(line, STRING, STRING));
            case "join" -> join(line, stream, (KStream) other, joiner);
            case "joinTable" -> {
                Joined joined = Joined.with(STRING, STRING, STRING, line.get("name"), line.has("grace") ? line.duration("grace") : null);
                yield left ? stream.leftJoin((KTable) other, joiner, joined) : stream.join((KTable) other, joiner, joined);
            }
            case "joinGlobal" -> {
                GlobalKTable<String, String> table = (GlobalKTable) other;
                yield left ? stream.leftJoin(table, Topologies::select, joiner, named) : stream.join(table, Topologies::select, joiner, named);
            }
            case "cogroup" -> cogroup(line, stream, (KStream) other);
            default -> aggregate(line, stream);
        };
    }

    /** The result merges the first and the last branch. */
    static KStream split(Line line, KStream<String, String> stream) {
        List<KStream<String, String>> branches = new ArrayList<>();
        BranchedKStream<String, String> split = stream.split(line.named())
            .branch((k, v) -> hash(k, v) % 4 == 0, Branched.withConsumer(branches::add, line.get("branch")))
            .branch((k, v) -> hash(k, v) % 2 == 0, Branched.withConsumer(branches::add));
        if (line.has("default")) split.defaultBranch(Branched.withConsumer(branches::add));
        return branches.get(0).mapValues((k, v) -> mix(v, "b", k)).merge(branches.get(branches.size() - 1));
    }

    static KStream join(Line line, KStream<String, String> left, KStream<String, String> right, ValueJoinerWithKey<String, String, String, String> joiner) {
        JoinWindows windows = line.has("legacy") ? JoinWindows.of(line.duration("before")) : JoinWindows.ofTimeDifferenceAndGrace(line.duration("before"), line.duration("grace"));
        windows = windows.after(line.duration("after"));
        StreamJoined<String, String, String> joined = StreamJoined.with(STRING, STRING, STRING).withName(line.get("name")).withStoreName(line.get("store"));
        return switch (line.get("kind")) {
            case "inner" -> left.join(right, joiner, windows, joined);
            case "left" -> left.leftJoin(right, joiner, windows, joined);
            default -> left.outerJoin(right, joiner, windows, joined);
        };
    }

    static KGroupedStream<String, String> group(KStream<String, String> stream, boolean rekey, String name) {
        Grouped<String, String> grouped = Grouped.with(name, STRING, STRING);
        return rekey ? stream.groupBy(Topologies::select, grouped) : stream.groupByKey(grouped);
    }

    static Windows timeWindows(Line line) {
        if (line.get("windows").equals("unlimited")) return UnlimitedWindows.of().startOn(Instant.ofEpochMilli(line.number("size")));
        return TimeWindows.ofSizeAndGrace(line.duration("size"), line.duration("grace")).advanceBy(line.duration("advance"));
    }

    static SlidingWindows sliding(Line line) { return SlidingWindows.ofTimeDifferenceAndGrace(line.duration("size"), line.duration("grace")); }
    static SessionWindows sessions(Line line) { return SessionWindows.ofInactivityGapAndGrace(line.duration("size"), line.duration("grace")); }
    static KTable printed(KTable counts) { return counts.mapValues((k, v) -> text(v)); }
    static Aggregator<String, String, String> adder(String sign) { return (k, v, sum) -> v == null ? sum : mix(sum, sign, v); }

    KTable aggregate(Line line, KStream<String, String> stream) {
        if (!line.has("again")) lastGrouping = group(stream, line.has("rekey"), line.get("group"));
        KGroupedStream<String, String> grouped = (KGroupedStream) lastGrouping;
        Named named = line.named();
        boolean given = line.has("materialized"), count = line.verb.equals("count"), reduce = line.verb.equals("reduce");
        Materialized store = store(line, STRING, count ? Serdes.Long() : STRING);
        Reducer<String> reducer = (sum, v) -> v == null ? sum : mix(sum, "+", v);
        Aggregator<String, String, String> adder = (k, v, sum) -> mix(sum, "+", v);
        Aggregator<String, String, String> deleting = (k, v, sum) -> sometimes(mix(sum, "+", v));
        EmitStrategy emit = line.has("close") ? EmitStrategy.onWindowClose() : EmitStrategy.onWindowUpdate();
        if (!line.has("windows")) {
            return count ? printed(given ? grouped.count(named, store) : grouped.count(named))
                : reduce ? grouped.reduce(reducer, named, store) : grouped.aggregate(() -> "0", deleting, named, store);
        }
        if (line.get("windows").equals("session")) {
            SessionWindowedKStream<String, String> windowed = grouped.windowedBy(sessions(line)).emitStrategy(emit);
            return count ? printed(given ? windowed.count(named, store) : windowed.count(named))
                : reduce ? windowed.reduce(reducer, named, store) : windowed.aggregate(() -> "0", deleting, (k, a, b) -> mix(a, "|", b), named, store);
        }
        boolean sliding = line.get("windows").equals("sliding");
        TimeWindowedKStream<String, String> windowed = (sliding ? grouped.windowedBy(sliding(line)) : grouped.windowedBy(timeWindows(line))).emitStrategy(emit);
        return count ? printed(given ? windowed.count(named, store) : windowed.count(named))
            : reduce ? windowed.reduce(reducer, named, store) : windowed.aggregate(() -> "0", sliding ? adder : deleting, named, store);
    }

    static KTable cogroup(Line line, KStream<String, String> first, KStream<String, String> second) {
        CogroupedKStream<String, String> both = group(first, line.has("rekey"), line.get("group")).cogroup(adder("+"))
            .cogroup(group(second, false, line.get("group2")), adder("*"));
        Materialized store = store(line, STRING, STRING);
        return switch (line.options.getOrDefault("windows", "")) {
            case "" -> both.aggregate(() -> "0", line.named(), store);
            case "session" -> both.windowedBy(sessions(line)).aggregate(() -> "0", (k, a, b) -> mix(a, "|", b), line.named(), store);
            case "sliding" -> both.windowedBy(sliding(line)).aggregate(() -> "0", line.named(), store);
            default -> both.windowedBy(timeWindows(line)).aggregate(() -> "0", line.named(), store);
        };
    }

    Object table(Line line, KTable<Object, String> table, KTable other, Serde key) {
        Named named = line.named();
        boolean given = line.has("materialized");
        Materialized store = store(line, key, STRING);
        ValueMapperWithKey<Object, String, String> mapper = (k, v) -> sometimes(mix(k, "v", v));
        ValueJoiner<String, String, String> joiner = (a, b) -> sometimes(mix(a, "&", b));
        return switch (line.verb + line.options.getOrDefault("kind", "")) {
            case "filter" -> given ? table.filter(Topologies::test, named, store) : table.filter(Topologies::test, named);
            case "filterNot" -> given ? table.filterNot(Topologies::test, named, store) : table.filterNot(Topologies::test, named);
            case "mapValues" -> given ? table.mapValues(mapper, named, store) : table.mapValues(mapper, named);
            case "transformValues" -> given ? table.transformValues(Processors.Transformer::new, store, named) : table.transformValues(Processors.Transformer::new, named);
            case "toStream" -> key == STRING ? table.toStream(named) : table.toStream(named).selectKey((k, v) -> text(k));
            case "suppress" -> table.suppress(suppressed(line));
            case "joininner" -> given ? table.join(other, joiner, named, store) : table.join(other, joiner, named);
            case "joinleft" -> given ? table.leftJoin(other, joiner, named, store) : table.leftJoin(other, joiner, named);
            case "joinouter" -> given ? table.outerJoin(other, joiner, named, store) : table.outerJoin(other, joiner, named);
            case "joinForeigninner" -> table.join((KTable<String, String>) other, (k, v) -> select(k, v), joiner, TableJoined.as(line.get("name")), store);
            case "joinForeignleft" -> table.leftJoin((KTable<String, String>) other, (k, v) -> select(k, v), joiner, TableJoined.as(line.get("name")), store);
            default -> regroup(line, table);
        };
    }

    static Suppressed suppressed(Line line) {
        Suppressed.BufferConfig buffer = line.has("records") ? Suppressed.BufferConfig.maxRecords(line.number("records"))
            : line.has("bytes") ? Suppressed.BufferConfig.maxBytes(line.number("bytes")) : Suppressed.BufferConfig.unbounded();
        Suppressed suppressed = line.has("final") ? Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded())
            : Suppressed.untilTimeLimit(line.duration("limit"), buffer);
        return line.has("suppress") ? suppressed.withName(line.get("suppress")) : suppressed;
    }

    KTable regroup(Line line, KTable<Object, String> table) {
        if (!line.has("again")) lastGrouping = table.groupBy((k, v) -> KeyValue.pair(select(k, v), v), Grouped.with(line.get("group"), STRING, STRING));
        KGroupedTable<String, String> grouped = (KGroupedTable) lastGrouping;
        return switch (line.verb) {
            case "count" -> printed(grouped.count(line.named(), store(line, STRING, Serdes.Long())));
            case "reduce" -> grouped.reduce((sum, v) -> mix(sum, "+", v), (sum, v) -> mix(sum, "-", v), line.named(), store(line, STRING, STRING));
            default -> grouped.aggregate(() -> "0", (k, v, sum) -> mix(sum, "+", v), (k, v, sum) -> sometimes(mix(sum, "-", v)), line.named(), store(line, STRING, STRING));
        };
    }
}
