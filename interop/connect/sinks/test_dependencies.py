"""After something that a connector depends on is re-created, it delivers every later row, or fails with the cause.

`test_recreated.py` has the topics of the sinks that store offsets, and `cdc/` has slots, publications and binlogs.
"""

import re
from contextlib import ExitStack

import pipelines
import pytest

from harness.databases import REQUIREMENTS, ZooKeeper
from harness.eventually import eventually
from harness.plugin import kept_after_failure
from harness.waiting import expect, succeed
from harness.worker import STRING, start_built_in

#: There are more later rows than former ones, so a former position is also valid in what replaces its origin.
FORMER, LATER = range(100, 115), range(200, 230)
DELIVERY_SECONDS = 90
CONNECTORS = {
    (): (pipelines.FileSource, pipelines.FileSink, pipelines.AvroSource, pipelines.AvroSink, pipelines.HttpSink),
    REQUIREMENTS["postgres"]: (pipelines.PostgresJdbcSink, pipelines.PostgresJdbcSource, pipelines.PostgresCdc,
                               pipelines.FilteredPostgresCdc),
    REQUIREMENTS["mariadb"]: (pipelines.MariaDbJdbcSink, pipelines.MariaDbJdbcSource, pipelines.MariaDbCdc),
    ("micromamba", "curl"): (pipelines.MongoSink, pipelines.MongoSource, pipelines.MongoCdc, pipelines.S3Sink,
                             pipelines.RedisSink, pipelines.RabbitMqSink, pipelines.RabbitMqSource),
    ("Apache Kafka",): (pipelines.SearchSink,),
    ("Apache Kafka", "micromamba"): (pipelines.CassandraSink,),
    ("java", str(ZooKeeper.LIBRARIES / "zookeeper.jar")): (pipelines.ClickHouseSink,
                                                           pipelines.ExactlyOnceClickHouseSink),
}
CASES = [
    pytest.param(kind, thing, state, id=f"{kind.__name__}-{thing}-{state}", marks=pytest.mark.requires(*needs))
    for needs, kinds in CONNECTORS.items() for kind in kinds for thing in kind.things
    for state in ("running", "stopped")
]


@pytest.fixture(scope="module")
def pipeline(request):
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        yield request.param(stack, directory)


def stop(connect):
    connect.request("PUT", "/connectors/copy/stop")
    eventually("the states", lambda: connect.states("copy"), ["STOPPED"])


def delivery(connect, pipeline, numbers):
    """Waits until the target has these numbers, and otherwise only former ones. Returns the error of a failed task."""

    def check():
        if failure := connect.failure("copy"):
            return failure
        if isinstance(pipeline, pipelines.Avro) and LATER[0] in numbers:
            # A converter checks its cached IDs every ten seconds, and only while records flow. Before the re-creation,
            # this record could stay unread, and no reader can tell which registry its ID is from.
            pipeline.write(FORMER[:1])
        found = set(pipeline.read())
        missing, wrong = sorted({*numbers} - found), sorted(found - {*numbers, *FORMER})
        expect(not missing and not wrong, f"wrong: {wrong}, missing: {missing}, status: {connect.status('copy')[1:]}")
        return ""

    return succeed(check, DELIVERY_SECONDS)


@pytest.mark.parametrize(("pipeline", "thing", "state"), CASES, indirect=["pipeline"])
def test_recreated(stack, directory, pipeline, thing, state):
    connect = start_built_in(stack, directory, {"connect.offset.flush.interval.ms": 500})
    is_sink = isinstance(pipeline, pipelines.Sink)
    pipeline.prepare(thing + state, connect.bootstrap)
    pipeline.write(FORMER[:6])
    subscription = {"topics": pipeline.topic(), "key.converter": STRING} if is_sink else {}
    connect.create("copy", {**pipeline.config(), **subscription})
    if not is_sink:
        # The other rows come from the log, if the source begins with a snapshot.
        assert not delivery(connect, pipeline, FORMER[:6])
    pipeline.write(FORMER[6:])
    assert not delivery(connect, pipeline, FORMER)

    if state == "stopped":
        stop(connect)
    getattr(pipeline, f"recreate_{thing}")()
    pipeline.write(LATER)
    if state == "stopped":
        connect.request("PUT", "/connectors/copy/resume")
    kept = FORMER if is_sink and thing == "topic" else ()
    if failure := delivery(connect, pipeline, [*kept, *LATER]):
        print(f"the task has failed: {failure}")
        assert thing in pipeline.causes and re.search(pipeline.causes[thing], failure), failure
    elif is_sink and thing not in ("topic", *pipelines.Avro.things):
        # The former rows were dropped with the target. Resetting the offsets has to bring them back.
        stop(connect)
        succeed(lambda: connect.request("DELETE", "/connectors/copy/offsets"))
        pipeline.allow_replay()
        connect.request("PUT", "/connectors/copy/resume")
        assert not delivery(connect, pipeline, [*FORMER, *LATER])
