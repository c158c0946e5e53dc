"""A sink gets past the offsets that have no record for it."""

from confluent_kafka import OFFSET_END, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from harness.waiting import until
from harness.worker import start_built_in

PARTITIONS = 3
SINK = {
    "connector.class": "FileStreamSink",
    "topics": "lines",
    "value.converter": "org.apache.kafka.connect.storage.StringConverter",
}


def test_a_sink_commits_past_markers_and_aborted_records(stack, directory):
    connect = start_built_in(stack, directory, {"num.partitions": PARTITIONS, "connect.offset.flush.interval.ms": 100})
    producer = Producer({"bootstrap.servers": connect.bootstrap, "transactional.id": "writer"})
    producer.init_transactions()

    def begin(value):
        producer.begin_transaction()
        for partition in range(PARTITIONS):
            producer.produce("lines", value, partition=partition)
        producer.flush()

    def offsets():
        return [it["offset"]["kafka_offset"] for it in connect.request("GET", "/connectors/sink/offsets")["offsets"]]

    begin("first")
    producer.commit_transaction()
    begin("aborted")
    producer.abort_transaction()
    begin("last")
    output = directory / "lines.txt"
    connect.create("sink", SINK | {"file": output})
    until("the sink has committed up to the open transaction", lambda: offsets() == [4] * PARTITIONS)
    producer.commit_transaction()
    until("the sink has committed the last markers", lambda: offsets() == [6] * PARTITIONS)
    assert output.read_text().split() == ["first"] * PARTITIONS + ["last"] * PARTITIONS


def test_records_that_were_deleted_unread_are_reported(stack, directory):
    connect = start_built_in(stack, directory)
    client = {"bootstrap.servers": connect.bootstrap}
    producer, admin = Producer(client), AdminClient(client)
    producer.produce("lines", "deleted")
    producer.flush()
    start = {"partition": {"kafka_topic": "lines", "kafka_partition": 0}, "offset": {"kafka_offset": 0}}
    for reset in ("earliest", "none"):
        (directory / reset).touch()
        config = SINK | {"file": str(directory / reset), "consumer.override.auto.offset.reset": reset}
        connect.request("POST", "/connectors", {"name": reset, "config": config, "initial_state": "STOPPED"})
        connect.request("PATCH", f"/connectors/{reset}/offsets", {"offsets": [start]})
    for deletion in admin.delete_records([TopicPartition("lines", 0, OFFSET_END)]).values():
        deletion.result()
    producer.produce("lines", "kept")
    producer.flush()
    for reset in ("earliest", "none"):
        connect.request("PUT", f"/connectors/{reset}/resume")
    until("one sink has failed", lambda: "lines-0" in connect.failure("none"))
    until("the other has the kept record", lambda: (directory / "earliest").read_text() == "kept\n")
    log = (directory / "node" / "server.log").read_text().splitlines()
    assert any("offset 0 of lines-0 is out of range" in line and "connect-earliest" in line for line in log)
