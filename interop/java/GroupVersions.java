import java.io.*;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.time.Duration;
import java.util.*;
import java.util.stream.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.message.StreamsGroupTopologyDescriptionUpdateRequestData.*;
import org.apache.kafka.common.protocol.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.tools.streams.TopologyDescriptionFormatter;

/** The group requests of Kafka 4.4: static streams members, topology descriptions, topic IDs in transactions. GroupVersions BOOTSTRAP. */
public class GroupVersions extends Streams {
    static ApiMessage ask(ApiMessage message, int version) throws Exception {
        ApiKeys key = ApiKeys.forId(message.apiKey());
        short v = (short) version;
        String[] address = bootstrap.split(":");
        RequestHeaderData header = new RequestHeaderData().setRequestApiKey(key.id).setRequestApiVersion(v).setClientId("raw");
        try (Socket socket = new Socket(address[0], Integer.parseInt(address[1]))) {
            socket.setSoTimeout(10_000);
            byte[] head = Utils.toArray(MessageUtil.toByteBufferAccessor(header, key.requestHeaderVersion(v)).buffer());
            byte[] body = Utils.toArray(MessageUtil.toByteBufferAccessor(message, v).buffer());
            socket.getOutputStream().write(ByteBuffer.allocate(4 + head.length + body.length).putInt(head.length + body.length).put(head).put(body).array());
            DataInputStream in = new DataInputStream(socket.getInputStream());
            ByteBufferAccessor readable = new ByteBufferAccessor(ByteBuffer.wrap(in.readNBytes(in.readInt())));
            new ResponseHeaderData().read(readable, key.responseHeaderVersion(v));
            ApiMessage response = ApiMessageType.fromApiKey(key.id).newResponse();
            response.read(readable, v);
            return response;
        }
    }

    static void show(String name, ApiMessage request, int version) throws Exception {
        ApiMessage response = ask(request, version);
        if (response instanceof StreamsGroupDescribeResponseData data) {
            data.groups().forEach(group -> group.members().sort(Comparator.comparing(StreamsGroupDescribeResponseData.Member::memberId)));
        }
        // Unlike Apache Kafka, Ottla asks every member that joins for the description.
        if (response instanceof StreamsGroupHeartbeatResponseData data && !name.equals("first joins")) data.setTopologyDescriptionRequired(false);
        say(name, String.valueOf(response).replaceAll("^\\w+\\(throttleTimeMs=\\d+, ", "(").replaceAll("topicId=[\\w-]{22}", "topicId=?"));
    }

    static String set(String group, String name, String value) throws Exception {
        var change = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
        String outcome = outcome(admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), List.of(change))).all());
        if (outcome.equals("OK")) until(name, 10, () -> settings(group).get(name).source() == ConfigEntry.ConfigSource.DYNAMIC_GROUP_CONFIG ? true : null);
        return outcome;
    }

    static Config settings(String group) {
        ConfigResource resource = new ConfigResource(ConfigResource.Type.GROUP, group);
        return get(admin.describeConfigs(List.of(resource), new DescribeConfigsOptions().includeSynonyms(true)).all()).get(resource);
    }

    static void groupSettings() throws Exception {
        for (String setting : List.of("assignor.name=other", "assignor.name=sticky", "rack.aware.assignment.tags=a, a",
            "rack.aware.assignment.tags=a,,b", "rack.aware.assignment.tags=a, b", "acceptable.recovery.lag=-1", "num.warmup.replicas=20")) {
            say("set " + setting, set("configured", "streams." + setting.split("=")[0], setting.split("=")[1]));
        }
        for (String group : List.of("configured", "unset")) {
            settings(group).entries().stream().filter(entry -> entry.name().startsWith("streams.")).sorted(Comparator.comparing(ConfigEntry::name))
                .forEach(entry -> say(group + " " + entry.name(), entry.value() + " " + entry.type() + " " + entry.synonyms()));
        }
    }

    static StreamsGroupHeartbeatRequestData.TaskOffset offset(int partition, long offset) {
        return new StreamsGroupHeartbeatRequestData.TaskOffset().setSubtopologyId("0").setPartition(partition).setOffset(offset);
    }

    static ApiMessage describe(boolean withDescription) {
        return new StreamsGroupDescribeRequestData().setGroupIds(List.of("s")).setIncludeTopologyDescription(withDescription);
    }

    static void members() throws Exception {
        set("s", "streams.initial.rebalance.delay.ms", "0");
        set("s", "streams.assignment.interval.ms", "0");
        set("s", "streams.task.offset.interval.ms", "20000");
        var plain = topology(0, part("0", "in"));
        show("first joins", joining("s", "a", plain).setInstanceId("one"), 1);
        show("offsets", beat("s", "a", 2).setTaskOffsets(List.of(offset(1, 7), offset(0, 5))).setTaskEndOffsets(List.of(offset(0, 9))), 1);
        show("offsets twice", beat("s", "a", 2).setTaskOffsets(List.of(offset(1, 7), offset(1, 5))), 1);
        show("warm-up", owns(beat("s", "a", 2), ids("0", 0)).setWarmupTasks(List.of(ids("0", 1))), 1);
        show("described", describe(false), 1);
        show("instance in use", joining("s", "b", plain).setInstanceId("one"), 1);
        show("instance of another", beat("s", "b", 2).setInstanceId("one"), 1);
        show("unknown instance", beat("s", "a", 2).setInstanceId("two"), 1);
        show("blank instance", beat("s", "a", 2).setInstanceId(" "), 1);
        show("leaves for a while", beat("s", "a", -2).setInstanceId("one"), 1);
        show("away", describe(false), 1);
        var endpoint = new StreamsGroupHeartbeatRequestData.Endpoint().setHost("h").setPort(9);
        show("replaced", joining("s", "b", plain).setInstanceId("one").setProcessId("process-a").setUserEndpoint(endpoint), 1);
        show("old member", beat("s", "a", 2).setInstanceId("one"), 1);
        show("commit with the old epoch", commit("s", "b", 1, "in", 0), 9);
        show("leaves again", beat("s", "b", -2).setInstanceId("one"), 1);
        show("other process", joining("s", "c", plain).setInstanceId("one"), 1);
        set("s", "streams.rack.aware.assignment.tags", "zone,rack");
        var zone = new StreamsGroupHeartbeatRequestData.KeyValue().setKey("zone").setValue("z");
        show("tags missing", beat("s", "c", 3).setInstanceId("one").setClientTags(List.of(zone)), 1);
        show("tags missing in version 0", beat("s", "c", 4).setInstanceId("one"), 0);
    }

    static TopologyDescriptionNode node(int type, String name, String... successors) {
        return new TopologyDescriptionNode().setNodeType((byte) type).setName(name).setSuccessors(List.of(successors))
            .setSourceTopics(List.of("in", "in")).setStores(List.of("z", "a")).setSinkTopic("out");
    }

    static StreamsGroupTopologyDescriptionUpdateRequestData update(TopologyDescriptionNode... nodes) {
        var request = new StreamsGroupTopologyDescriptionUpdateRequestData().setGroupId("s").setMemberId("c");
        request.topologyDescription().subtopologies().add(new TopologyDescriptionSubtopology().setSubtopologyId("0").setNodes(List.of(nodes)));
        return request;
    }

    static void descriptions() throws Exception {
        show("not stored", describe(true), 1);
        show("update without group", update().setGroupId(""), 0);
        show("update without member", update().setMemberId(""), 0);
        show("update of unknown group", update().setGroupId("unknown"), 0);
        show("update by unknown member", update().setMemberId("a"), 0);
        show("update of another epoch", update().setTopologyEpoch(1), 0);
        show("update with unknown node", update(node(4, "x")), 0);
        var swapped = update();
        swapped.topologyDescription().globalStores().add(new TopologyDescriptionGlobalStore().setSource(node(2, "p")).setProcessor(node(1, "s")));
        show("update with swapped global store", swapped, 0);
        show("update", update(node(1, "source", "sink", "count", "sink"), node(2, "count"), node(3, "sink")), 0);
        show("stored", describe(true), 1);
        show("delete with member", new DeleteGroupsRequestData().setGroupsNames(List.of("s")), 3);
    }

    static ApiMessage offsets(InitProducerIdResponseData producer, String group, String member, int epoch, Uuid topicId, int partition) {
        var partitions = List.of(new TxnOffsetCommitRequestData.TxnOffsetCommitRequestPartition().setPartitionIndex(partition).setCommittedOffset(3));
        return new TxnOffsetCommitRequestData().setTransactionalId("raw").setProducerId(producer.producerId()).setProducerEpoch(producer.producerEpoch())
            .setGroupId(group).setMemberId(member).setGenerationIdOrMemberEpoch(epoch)
            .setTopics(List.of(new TxnOffsetCommitRequestData.TxnOffsetCommitRequestTopic().setName("in").setTopicId(topicId).setPartitions(partitions)));
    }

    static void transactions(Uuid id) throws Exception {
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap, "transactional.id", "raw"), new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.sendOffsetsToTransaction(Map.of(new TopicPartition("in", 1), new OffsetAndMetadata(4)), new ConsumerGroupMetadata("plain"));
            producer.commitTransaction();
        }
        say("producer's offsets", until("offsets", 10, () -> get(admin.listConsumerGroupOffsets("plain").partitionsToOffsetAndMetadata()).get(new TopicPartition("in", 1))));
        var init = new InitProducerIdRequestData().setTransactionalId("raw").setTransactionTimeoutMs(60_000);
        var producer = until("producer", 10, () -> { try {
            var response = (InitProducerIdResponseData) ask(init, 5);
            return response.errorCode() == 0 ? response : null; } catch (Exception e) { throw new RuntimeException(e); } });
        ask(new ConsumerGroupHeartbeatRequestData().setGroupId("consumers").setMemberId("m").setRebalanceTimeoutMs(60_000)
            .setSubscribedTopicNames(List.of("in")).setTopicPartitions(List.of()), 1);
        // The member's epoch moves on to 3, and its partitions keep epoch 2.
        show("other assignor", new ConsumerGroupHeartbeatRequestData().setGroupId("consumers").setMemberId("m").setMemberEpoch(2).setServerAssignor("range"), 1);
        for (int version : new int[] {5, 6}) {
            String v = " v" + version;
            show("commit" + v, offsets(producer, "s", "c", 4, id, 0), version);
            show("commit of unknown partition" + v, offsets(producer, "s", "c", 4, id, 7), version);
            show("commit with newer epoch" + v, offsets(producer, "s", "c", 9, id, 0), version);
            show("commit of unknown member" + v, offsets(producer, "s", "x", 4, id, 0), version);
            show("commit of unknown group" + v, offsets(producer, "unknown", "c", 4, id, 0), version);
            for (int epoch : new int[] {1, 2, 9}) show("consumer's commit in epoch " + epoch + v, offsets(producer, "consumers", "m", epoch, id, 0), version);
        }
        show("commit of unknown topic ID", offsets(producer, "s", "c", 4, new Uuid(7, 7), 0), 6);
        show("commit of zero topic ID", offsets(producer, "s", "c", 4, Uuid.ZERO_UUID, 0), 6);
        ask(new EndTxnRequestData().setTransactionalId("raw").setProducerId(producer.producerId()).setProducerEpoch(producer.producerEpoch()), 5);
        show("leaves for good", beat("s", "c", -1).setInstanceId("one"), 1);
        show("empty", describe(true), 1);
        show("delete", new DeleteGroupsRequestData().setGroupsNames(List.of("s")), 3);
        show("delete again", new DeleteGroupsRequestData().setGroupsNames(List.of("s")), 3);
    }

    static void application() throws Exception {
        StreamsBuilder builder = new StreamsBuilder();
        var strings = Consumed.with(Serdes.String(), Serdes.String());
        builder.stream("in", strings).leftJoin(builder.globalTable("names", strings, Materialized.as("names")), (key, line) -> line, (line, name) -> line)
            .groupBy((key, line) -> line, Grouped.with("by-word", Serdes.String(), Serdes.String())).count(Materialized.as("counts"))
            .toStream().to("out", Produced.with(Serdes.String(), Serdes.Long()));
        Object[] config = {"group.protocol", "streams", "processing.guarantee", "exactly_once_v2", "group.instance.id", "static",
            "state.dir", Files.createTempDirectory("static").toString()};
        Set<Integer> epochs = new TreeSet<>();
        for (long round = 1; round <= 2; round++) {
            produce("in", 3, "word");
            KafkaStreams streams = start(builder.build(), "app", "a", config);
            try {
                say("counts " + round, counts("out", Map.of("word", 3 * round)));
                settled("app", 1, 0);
                epochs.add(described("app").groupEpoch());
                var options = new DescribeStreamsGroupsOptions().includeTopologyDescription(true);
                var description = until("description", 60, () -> get(admin.describeStreamsGroups(List.of("app"), options).all()).get("app").topologyDescription().orElse(null));
                say("topology " + round, TopologyDescriptionFormatter.format(description).replaceAll("\\s+", " ").trim());
            } finally {
                streams.close(Duration.ofSeconds(30));
            }
            say("after close " + round, described("app").members().stream().map(m -> m.instanceId() + " epoch " + m.memberEpoch()).toList());
        }
        say("rebalances by the restart", epochs.size() - 1);
    }

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        try (Admin connected = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            admin = connected;
            var created = admin.createTopics(Stream.of("in", "out", "names").map(name -> new NewTopic(name, 2, (short) 1)).toList());
            Uuid id = created.topicId("in").get();
            for (String group : List.of("s", "unknown", "consumers")) {
                until("coordinator", 60, () -> get(admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata()));
            }
            set("consumers", "consumer.assignment.interval.ms", "0");
            step("settings", GroupVersions::groupSettings);
            step("members", GroupVersions::members);
            step("descriptions", GroupVersions::descriptions);
            step("transactions", () -> transactions(id));
            step("application", GroupVersions::application);
        }
        System.exit(failed ? 1 : 0);
    }
}
