"""A client of Confluent's REST Proxy that we did not write, kafka-mcp from PyPI: rest.py REST

It shows and changes a cluster, writes records, and reads them as a member of a group. Whatever is not as it should be
ends the program with an error."""

import pathlib
import sys
import time
import types
from importlib.util import find_spec

# The package's first file loads an agent, and its connections ask a further package for TLS. Neither is needed to
# speak HTTP.
package = types.ModuleType("kafka_mcp")
package.__path__ = [str(pathlib.Path(find_spec("kafka_mcp").origin).parent)]
resolve = types.ModuleType("agent_connector_sdk.tls.resolve")
resolve.resolve_tls_profile = lambda *_, **__: types.SimpleNamespace(httpx_kwargs=lambda: {"timeout": 60})
sys.modules |= {"kafka_mcp": package, "agent_connector_sdk": types.ModuleType("agent_connector_sdk"),
                "agent_connector_sdk.tls": types.ModuleType("agent_connector_sdk.tls"),
                "agent_connector_sdk.tls.resolve": resolve}

from kafka_mcp.api.api_client_kafka import KafkaApi  # noqa: E402

client = KafkaApi(sys.argv[1])
topic, group = f"visits-{time.time_ns()}", f"readers-{time.time_ns()}"


def same(found, expected):
    if found != expected:
        raise SystemExit(f"found {found!r} instead of {expected!r}")


def names(answer, field):
    return [entry[field] for entry in answer["data"]]


same(client.create_topic(topic, 2, 1, {"retention.ms": "3600000"})["partitions_count"], 2)
same(topic in names(client.list_topics(), "topic_name"), True)
same(names(client.list_partitions(topic), "partition_id"), [0, 1])
client.update_topic_config(topic, "retention.ms", "7200000")
client.update_topic_configs(topic, {"cleanup.policy": "compact"})
configs = {entry["name"]: entry["value"] for entry in client.list_topic_configs(topic)["data"]}
same((configs["retention.ms"], configs["cleanup.policy"]), ("7200000", "compact"))
same(client.get_broker(client.list_brokers()["data"][0]["broker_id"])["kind"], "KafkaBroker")

for number in range(3):
    told = client.produce_record(topic, {"page": number}, key="ann", partition_id=1)
    same((told["partition_id"], told["offset"]), (1, number))

client.create_consumer(group, "one")
client.subscribe_consumer(group, "one", [topic])
records, until = [], time.time() + 60
while len(records) < 3 and time.time() < until:
    records += client.consume_records(group, "one", timeout=5000)
same([(record["key"], record["value"]["page"]) for record in records], [("ann", 0), ("ann", 1), ("ann", 2)])
client.commit_offsets(group, "one")
same(client.get_group_lag_summary(group)["total_lag"], 0)
same(len(client.list_consumers(group)["data"]), 1)
same(3 in [lag["current_offset"] for lag in client.get_group_lags(group)["data"]], True)
client.delete_consumer(group, "one")
same(group in names(client.list_consumer_groups(), "consumer_group_id"), True)
client.delete_topic(topic)
same(topic in names(client.list_topics(), "topic_name"), False)
print("rest: kafka-mcp shows and changes a cluster, writes and reads")
