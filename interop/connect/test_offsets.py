"""A sink that has every record has no lag, even if its topic ends with something else."""

from confluent_kafka import Producer

from harness.waiting import until
from harness.worker import start_built_in

PARTITIONS = 3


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
    config = {
        "connector.class": "FileStreamSink",
        "topics": "lines",
        "file": output,
        "value.converter": "org.apache.kafka.connect.storage.StringConverter",
        "consumer.override.isolation.level": "read_committed",
    }
    connect.create("sink", config)
    until("the sink has committed up to the open transaction", lambda: offsets() == [4] * PARTITIONS)
    producer.commit_transaction()
    until("the sink has committed the last markers", lambda: offsets() == [6] * PARTITIONS)
    assert output.read_text().split() == ["first"] * PARTITIONS + ["last"] * PARTITIONS
