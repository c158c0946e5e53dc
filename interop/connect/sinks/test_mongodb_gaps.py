"""What a change stream of MongoDB does not show is named in a warning."""

import pipelines
import pytest
from mongo_servers import DEBEZIUM

from harness.eventually import eventually
from harness.waiting import until
from harness.worker import start_built_in, strings


@pytest.mark.requires("micromamba")
def test_views_time_series_and_replaced_collections(stack, directory):
    source, connect = pipelines.MongoCdc(stack, directory), start_built_in(stack, directory)
    source.prepare("gaps", connect.bootstrap)
    source.write([1])
    database = source.client["gaps"]
    database.create_collection("recent", viewOn="numbers", pipeline=[])
    database.create_collection("series", timeseries={"timeField": "at"})
    report = str(connect.request("PUT", f"/connector-plugins/{DEBEZIUM}/config/test", strings(source.config())))
    assert all(f"gaps.{name} is a view or a time series" in report for name in ("recent", "series")), report
    connect.create("copy", source.config())
    eventually("the snapshot", source.read, [1])
    source.collection.aggregate([{"$out": "numbers"}])
    log = directory / "node" / "server.log"
    until("the warning", lambda: "gaps.numbers was replaced by a rename or $out" in log.read_text())
