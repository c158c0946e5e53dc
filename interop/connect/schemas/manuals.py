"""The examples in Confluent's manuals for the Schema Registry and the REST proxy: the same curl commands, the same answers.

`REGISTRY` and `REST` are the addresses of both, `CLUSTER` the id of the cluster. `None` as an answer is none."""

import json
import subprocess

SCHEMA, V2, JSON_V2, AVRO_V2, BINARY_V2, JSON = (
    f"application/{name}json" for name in ["vnd.schemaregistry.v1+", "vnd.kafka.v2+", "vnd.kafka.json.v2+",
                                           "vnd.kafka.avro.v2+", "vnd.kafka.binary.v2+", ""])
TEXT = {"schema": '{"type": "string"}'}
USER = '{"type":"record","name":"User","fields":[{"name":"name","type":"string"}]}'
VERSION = {"subject": "Kafka-value", "version": 1, "id": 1, "schema": '"string"'}
TOPIC = "REST/v3/clusters/CLUSTER/topics/jsontest"
ABOUT_TOPIC = {
    "kind": "KafkaTopic", "metadata": {"self": TOPIC, "resource_name": "crn:///kafka=CLUSTER/topic=jsontest"},
    "cluster_id": "CLUSTER", "topic_name": "jsontest", "is_internal": False, "replication_factor": 1, "partitions_count": 1,
    "partitions": {"related": f"{TOPIC}/partitions"}, "configs": {"related": f"{TOPIC}/configs"},
    "partition_reassignments": {"related": f"{TOPIC}/partitions/-/reassignment"}}


def stored(offset, size):
    return {"error_code": 200, "cluster_id": "CLUSTER", "topic_name": "jsontest", "partition_id": 0, "offset": offset,
            "timestamp": "…", "value": {"type": "JSON", "size": size}}


def offsets(*at, schema=None):
    return {"offsets": [{"partition": 0, "offset": offset, "error_code": None, "error": None} for offset in at],
            "key_schema_id": None, "value_schema_id": schema}


def consumer(kind, topic, media, offset, value):
    """What the manual does with a consumer of each format."""
    group, name = f"REST/consumers/my_{kind}_consumer", "my_consumer_instance"
    made = {"instance_id": name, "base_uri": f"{group}/instances/{name}"}
    record = {"topic": topic, "key": None, "value": value, "partition": 0, "offset": offset}
    return [
        ("POST", group, V2, {"name": name, "format": kind, "auto.offset.reset": "earliest"}, made),
        ("POST", f"{group}/instances/{name}/subscription", V2, {"topics": [topic]}, None),
        ("GET", f"{group}/instances/{name}/records", media, None, [record]),
        ("DELETE", f"{group}/instances/{name}", V2, None, None),
    ]


#: Method, address, media type, what is sent, what comes back.
CASES = [
    ("GET", "REGISTRY/schemas/types", SCHEMA, None, ["JSON", "PROTOBUF", "AVRO"]),
    ("POST", "REGISTRY/subjects/Kafka-key/versions", SCHEMA, TEXT, {"id": 1}),
    ("POST", "REGISTRY/subjects/Kafka-value/versions", SCHEMA, TEXT, {"id": 1}),
    ("GET", "REGISTRY/subjects", SCHEMA, None, ["Kafka-value", "Kafka-key"]),
    ("GET", "REGISTRY/subjects/Kafka-value/versions", SCHEMA, None, [1]),
    ("GET", "REGISTRY/schemas/ids/1", SCHEMA, None, {"schema": '"string"'}),
    ("GET", "REGISTRY/subjects/Kafka-value/versions/1", SCHEMA, None, VERSION),
    ("GET", "REGISTRY/subjects/Kafka-value/versions/latest", SCHEMA, None, VERSION),
    ("GET", "REGISTRY/subjects/Kafka-value/versions/latest/schema", SCHEMA, None, "string"),
    ("POST", "REGISTRY/subjects/Kafka-key", SCHEMA, TEXT, {**VERSION, "subject": "Kafka-key"}),
    ("POST", "REGISTRY/compatibility/subjects/Kafka-value/versions/latest", SCHEMA, TEXT, {"is_compatible": True}),
    ("GET", "REGISTRY/config", SCHEMA, None, {"compatibilityLevel": "BACKWARD"}),
    ("PUT", "REGISTRY/config", SCHEMA, {"compatibility": "NONE"}, {"compatibility": "NONE"}),
    ("PUT", "REGISTRY/config/Kafka-value", SCHEMA, {"compatibility": "BACKWARD"}, {"compatibility": "BACKWARD"}),
    ("DELETE", "REGISTRY/subjects/Kafka-value/versions/1", SCHEMA, None, 1),
    ("DELETE", "REGISTRY/subjects/Kafka-key", SCHEMA, None, [1]),
    ("POST", "REST/v3/clusters/CLUSTER/topics", JSON, {"topic_name": "jsontest"}, ABOUT_TOPIC),
    ("GET", TOPIC, JSON, None, ABOUT_TOPIC),
    ("POST", f"{TOPIC}/records", JSON, {"value": {"type": "JSON", "data": {"name": "testUser"}}}, stored(0, 19)),
    ("POST", f"{TOPIC}/records", JSON, '{"value":{"type":"JSON","data":"ONE"}} {"value":{"type":"JSON","data":"TWO"}}',
     [stored(1, 5), stored(2, 5)]),
    ("GET", "REST/topics/avrotest", V2, None, {"error_code": 40401, "message": "Topic not found."}),
    ("POST", "REST/topics/avrotest", AVRO_V2, {"value_schema": USER, "records": [{"value": {"name": "testUser"}}]},
     offsets(0, schema=2)),
    *consumer("avro", "avrotest", AVRO_V2, 0, {"name": "testUser"}),
    ("POST", "REST/topics/binarytest", BINARY_V2, {"records": [{"value": "S2Fma2E="}]}, offsets(0)),
    *consumer("binary", "binarytest", BINARY_V2, 0, "S2Fma2E="),
    ("POST", "REST/topics/jsontest2", JSON_V2, {"records": [{"value": {"foo": "bar"}}]}, offsets(0)),
    *consumer("json", "jsontest2", JSON_V2, 0, {"foo": "bar"}),
]


def curl(method, address, media, body):
    command = ["curl", "-s", "-X", method, "-H", f"Content-Type: {media}", "-H", f"Accept: {media}", address]
    if body is not None:
        command += ["--data", body if isinstance(body, str) else json.dumps(body)]
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=60).stdout


def parsed(text):
    """One value, or a list of several that follow each other."""
    found, decoder = [], json.JSONDecoder()
    while text := text.strip():
        value, end = decoder.raw_decode(text)
        found.append(value)
        text = text[end:]
    return found[0] if len(found) == 1 else found or None


def plain(value):
    """Times differ, and lists of names have no order."""
    if isinstance(value, dict):
        return {name: "…" if name == "timestamp" else plain(part) for name, part in value.items()}
    if isinstance(value, list):
        return sorted(value) if all(isinstance(part, str) for part in value) else [plain(part) for part in value]
    return value


def run(registry, proxy):
    """Returns how many answers are others than in the manuals."""
    cluster = json.loads(curl("GET", f"{proxy}/v3/clusters", JSON, None))["data"][0]["cluster_id"]
    names = {"REGISTRY": registry, "REST": proxy, "CLUSTER": cluster}

    def here(text):
        for name, value in names.items():
            text = text.replace(name, value)
        return text
    failed = 0
    for method, address, media, body, answer in CASES:
        # A first poll may end while the group still forms.
        for _ in range(10 if address.endswith("/records") and method == "GET" else 1):
            found = curl(method, here(address), media, body)
            if found != "[]":
                break
        expected = json.loads(here(json.dumps(answer)))
        if plain(parsed(found)) != plain(expected):
            failed += 1
            print(f"manuals: {method} {address}\n  {found.strip()}\n  instead of {json.dumps(expected)}")
    print(f"manuals: {len(CASES) - failed} of {len(CASES)} answers as printed")
    return failed
