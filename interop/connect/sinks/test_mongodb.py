"""MongoDB's source and sink and Debezium's source, on Apache Kafka's worker and on Ottla's, with generated documents.

Halfway the workers swap their offset files, so that each resumes from the other's offsets."""

import json
import os
import re
from typing import Any

import mongo_documents
import pytest
from bson import json_util
from mongo_servers import DEBEZIUM, SINK, SINK_CLASSES, SOURCE, STRINGS, Record, ReplicaSet, read
from sink_run import Run, send

Settings = dict[str, Any]

SEED = int(os.environ.get("MONGODB_SEED", 1))
FORMATTERS = "com.mongodb.kafka.connect.source.json.formatter"
IDS, PROCESSORS, STRATEGIES = (
    f"{SINK_CLASSES}.processor.id.strategy",
    f"{SINK_CLASSES}.processor",
    f"{SINK_CLASSES}.writemodel.strategy",
)
BYTES = "org.apache.kafka.connect.converters.ByteArrayConverter"
UNWRAP = {"transforms": "u", "transforms.u.type": "io.debezium.connector.mongodb.transforms.ExtractNewDocumentState"}
AVRO = json.dumps(
    {
        "type": "record",
        "name": "R",
        "namespace": "n",
        "fields": [
            {"name": "operationType", "type": "string"},
            {"name": "fullDocument.a", "type": ["null", "string"], "default": None},
            {"name": "absent", "type": "int", "default": 7},
            {"name": "ns", "type": {"type": "map", "values": "string"}},
        ],
    }
)

# Name: the collection, and the settings.
SOURCES: dict[str, tuple[str, Settings]] = {
    "default": ("any", STRINGS),
    "extended": (
        "any",
        {
            **STRINGS,
            "output.json.formatter": f"{FORMATTERS}.ExtendedJson",
            "change.stream.full.document": "updateLookup",
            "change.stream.full.document.before.change": "whenAvailable",
        },
    ),
    "simple": (
        "any",
        {
            **STRINGS,
            "output.json.formatter": f"{FORMATTERS}.SimplifiedJson",
            "publish.full.document.only": "true",
            "publish.full.document.only.tombstone.on.delete": "true",
        },
    ),
    "bson": (
        "any",
        {
            "output.format.key": "bson",
            "output.format.value": "bson",
            "key.converter": BYTES,
            "value.converter": BYTES,
            "pipeline": "[{$match: {operationType: {$ne: 'replace'}}}]",
        },
    ),
    "schema": ("any", {"output.format.key": "schema", "output.format.value": "schema"}),
    "avro": ("any", {"output.format.value": "schema", "output.schema.value": AVRO}),
    "inferred": (
        "regular",
        {"output.format.value": "schema", "output.schema.infer.value": "true", "publish.full.document.only": "true"},
    ),
}
DEBEZIUM_SOURCES: dict[str, tuple[str, Settings]] = {
    "events": ("any", {"heartbeat.interval.ms": 2000}),
    "partial": (
        "any",
        {
            "capture.mode": "change_streams",
            "capture.scope": "database",
            "capture.target": "shop",
            "schema.name.adjustment.mode": "avro",
        },
    ),
    "fields": (
        "any",
        {
            "capture.mode": "change_streams_update_full_with_pre_image",
            "capture.mode.full.update.type": "post_image",
            "field.exclude.list": "shop.*.secret,*.any.list.secret,shop.any.b.a",
            "field.renames": "shop.any.list.old:young",
            "tombstones.on.delete": "false",
            "snapshot.collection.filter.overrides": "shop.any",
            "snapshot.collection.filter.overrides.shop.any": '{"a": {"$exists": true}}',
        },
    ),
    "unwrap": ("regular", {**UNWRAP, "transforms.u.add.headers": "op"}),
    "flat": (
        "regular",
        {
            **UNWRAP,
            "transforms.u.flatten.struct": "true",
            "transforms.u.delete.tombstone.handling.mode": "rewrite-with-tombstone",
            "transforms.u.delete.tombstone.handling.mode.rewrite-with-id": "true",
            "transforms.u.add.fields": "op,collection",
            "capture.mode": "change_streams",
        },
    ),
    "adjusted": (
        "regular",
        {
            **UNWRAP,
            "transforms.u.field.name.adjustment.mode": "avro",
            "transforms.u.delete.tombstone.handling.mode": "drop",
            "skipped.operations": "u",
        },
    ),
    "structs": ("mixed", {**UNWRAP, "transforms.u.array.encoding": "document"}),
}


def chain(*names: str) -> Settings:
    return {"post.processor.chain": ",".join(f"{PROCESSORS}.{name}" for name in names)}


BUSINESS_KEY = {
    "document.id.strategy": f"{IDS}.PartialKeyStrategy",
    "key.projection.type": "allowlist",
    "key.projection.list": "k.n",
    "document.id.strategy.overwrite.existing": "true",
}
SINKS: dict[str, Settings] = {
    "plain": {},
    "block": {
        **chain("BlockListValueProjector", "NullFieldValueRemover"),
        "value.projection.type": "blocklist",
        "value.projection.list": "secret,a.b,list.old,n*",
    },
    "allow": {
        **chain("AllowListValueProjector"),
        "value.projection.type": "allowlist",
        "value.projection.list": "_id,tree.x.**,tree.n,list.old",
    },
    "rename": {
        **chain("field.renaming.RenameByMapping", "field.renaming.RenameByRegExp", "KafkaMetaAdder"),
        "field.renamer.mapping": '[{"oldName": "value.old", "newName": "young"}]',
        "field.renamer.regexp": '[{"regexp": "^value.*", "pattern": "( )s", "replace": "_$1S"}]',
    },
    "update": {
        "document.id.strategy": f"{IDS}.FullKeyStrategy",
        "document.id.strategy.overwrite.existing": "true",
        "writemodel.strategy": f"{STRATEGIES}.UpdateOneDefaultStrategy",
    },
    "business": {**BUSINESS_KEY, "writemodel.strategy": f"{STRATEGIES}.ReplaceOneBusinessKeyStrategy"},
    "routed": {
        "namespace.mapper": f"{SINK_CLASSES}.namespace.mapping.FieldPathNamespaceMapper",
        "namespace.mapper.key.collection.field": "route",
    },
    "series": {
        "timeseries.timefield": "at",
        "timeseries.timefield.auto.convert": "true",
        **chain("AllowListValueProjector"),
        "value.projection.type": "allowlist",
        "value.projection.list": "_id,at",
    },
}


def sources(side: str, uri: str) -> dict[str, Settings]:
    mongodb = {
        name: {
            "connector.class": SOURCE,
            "connection.uri": uri,
            "database": "shop",
            "collection": collection,
            "startup.mode": "copy_existing",
            "poll.await.time.ms": 500,
            **more,
        }
        for name, (collection, more) in SOURCES.items()
    }
    debezium = {
        name: {
            "connector.class": DEBEZIUM,
            "mongodb.connection.string": uri,
            "collection.include.list": f"shop.{collection}",
            **more,
        }
        for name, (collection, more) in DEBEZIUM_SOURCES.items()
    }
    return {
        f"{side}-{name}": {**settings, "topic.prefix": f"{side}.{name}"}
        for name, settings in {**mongodb, **debezium}.items()
    }


def sinks(side: str, uri: str) -> dict[str, Settings]:
    """One connector; each topic has its own settings."""
    overrides = {
        f"topic.override.{topic}.{name}": value for topic, settings in SINKS.items() for name, value in settings.items()
    }
    return {
        f"{side}-sink": {
            "connector.class": SINK,
            "connection.uri": uri,
            "database": side,
            "topics": ",".join(SINKS),
            **STRINGS,
            **overrides,
        }
    }


def replicas(side: str, uri: str) -> dict[str, Settings]:
    """Sinks that rebuild the collection from events without full documents."""
    common = {"connector.class": SINK, "connection.uri": uri, "database": "replicas"}
    handlers = f"{SINK_CLASSES}.cdc"
    return {
        "from-mongodb": {
            **common,
            "topics": f"{side}.default.shop.any",
            "collection": "mongodb",
            **STRINGS,
            "change.data.capture.handler": f"{handlers}.mongodb.ChangeStreamHandler",
        },
        "from-debezium": {
            **common,
            "topics": f"{side}.partial.shop.any",
            "collection": "debezium",
            "change.data.capture.handler": f"{handlers}.debezium.mongodb.ChangeStreamHandler",
        },
    }


def normalized(record: Record, side: str) -> Record:
    """Without the side's name and the times of processing."""

    def clean(text: str | None) -> str | None:
        if text is None:
            return None
        # Jackson escapes characters beyond 16 bits, and Ottla's JsonConverter may not.
        text = text.replace("\\uD83D\\uDE00", "\U0001f600")
        text = re.sub(r'("op":"[a-z]","ts_ms":)\d+', r"\g<1>0", text.replace(side, "SIDE"))
        return re.sub(r'("ts_[mun]s":)\d+', r"\g<1>0", text) if '"op":"r"' in text or "Heartbeat" in text else text

    return Record(
        clean(record.key),
        clean(record.value),
        re.sub(r"runId=[-0-9a-f]+", "runId", record.headers.replace(side, "SIDE")),
    )


def difference(what: str, ours: list[Any], theirs: list[Any]) -> int:
    """Prints the outcome, and the surroundings of the first differences."""
    unequal = [(str(a), str(b)) for a, b in zip(ours, theirs, strict=False) if a != b]
    failed = bool(unequal) or len(ours) != len(theirs) or not ours
    print(
        f"{what}: " + (f"{len(unequal)} differ, of {len(ours)} and {len(theirs)}" if failed else f"{len(ours)} equal")
    )
    for a, b in unequal[:2]:
        start = max(
            next((index for index, pair in enumerate(zip(a, b, strict=False)) if pair[0] != pair[1]), 0) - 120, 0
        )
        print(f"    first  {a[start : start + 300]}\n    second {b[start : start + 300]}")
    return int(failed)


def stored(collection: Any, ignored: tuple[str, ...] = ()) -> list[str]:
    def text(document: Any) -> str:
        return json_util.dumps(
            {name: value for name, value in document.items() if name not in ignored},
            json_options=json_util.CANONICAL_JSON_OPTIONS,
        )

    return sorted(map(text, collection.find()))


def produce(run: Run, generator: mongo_documents.Generator, count: int) -> None:
    options = [json_util.CANONICAL_JSON_OPTIONS, json_util.RELAXED_JSON_OPTIONS]
    times = [1577934245120, "2020-01-02T03:04:05.120Z", "2020-01-02 03:04:05", "2020-01-02"]
    pairs = [
        (
            json.dumps({"k": {"n": number % 20}, "route": f"routed{number % 2}"}),
            json_util.dumps(
                {
                    "_id": number,
                    **generator.fields(generator.value),
                    "list": [{"old": 1, "b": None}],
                    "tree": {"x": {"y": 1}, "z": {"y": 2}, "n": 3},
                    "at": times[number % len(times)],
                },
                json_options=options[number % 2],
            ),
        )
        for number in range(count)
    ]
    for topic in SINKS:
        send(run.broker.bootstrap, topic, pairs)


@pytest.mark.timeout(1800)
@pytest.mark.requires("Apache Kafka", "micromamba", "kcat")
def test_records_and_documents_match(run: Run) -> None:
    count = 60
    replica_set = ReplicaSet(run, 1)
    client, uri = (
        replica_set.client,
        f"mongodb://localhost:{replica_set.members[0].port},{replica_set.hosts[0]}/?replicaSet=rs",
    )
    generator = mongo_documents.Generator(SEED)
    collections = [
        (client.shop.create_collection(name, changeStreamPreAndPostImages={"enabled": True}), value)
        for name, value in [
            ("any", generator.value),
            ("regular", generator.regular_value),
            ("mixed", generator.mixed_array),
        ]
    ]
    topics = {name: f"{name}.shop.{collection}" for name, (collection, _) in {**SOURCES, **DEBEZIUM_SOURCES}.items()}
    sides = ["side1", "side2"]

    def mark(workers: list[Any], marker: str, insert: bool = True) -> None:
        """Waits until every topic has everything up to a marker."""
        for collection, _ in collections if insert else []:
            collection.insert_one({"_id": marker, "a": marker})
        for one, side in zip(workers, sides, strict=True):
            for topic in topics.values():
                one.wait(
                    lambda name=f"{side}.{topic}": any(marker in (record.value or "") for record in read(run, name)),
                    400,
                )

    def change(start: int) -> None:
        for (collection, value), known in zip(collections, identifiers, strict=True):
            generator.change(collection, known[start::2], value)
            generator.write(collection, range((start + 1) * count, (start + 2) * count), value)
        with client.start_session() as session, session.start_transaction():
            client.shop.any.insert_one({"_id": f"transaction {start}"}, session=session)
        client.shop.other.insert_one({})

    identifiers = [generator.write(collection, range(count), value) for collection, value in collections]
    client.shop.any.insert_one(mongo_documents.deprecated_types())
    for collection, _ in collections:
        collection.insert_one({"_id": "marker1", "a": "marker1"})
    produce(run, generator, count)
    workers = [
        run.worker(kind, side, sources(side, uri) | sinks(side, uri))
        for kind, side in zip(["ottla", "apache"], sides, strict=True)
    ]
    mark(workers, "marker1", insert=False)
    change(0)
    mark(workers, "marker2")
    for one, side in zip(workers, sides, strict=True):
        one.wait(
            lambda database=client[side]: all(
                database[name].count_documents({}) == count for name in ["plain", "block", "allow", "rename", "series"]
            )
        )
        print(f"{one.kind}: {one.cpu_seconds():.1f} CPU seconds")
        one.stop()
    change(1)
    workers = [
        run.worker("apache", sides[0], sources(sides[0], uri)),
        run.worker("ottla", sides[1], sources(sides[1], uri) | replicas(sides[1], uri)),
    ]
    mark(workers, "marker3")
    workers[1].wait(lambda: all(client.replicas[name].find_one({"_id": "marker3"}) for name in ["mongodb", "debezium"]))
    for one in workers:
        one.stop()
    failed = 0
    for name, topic in topics.items():
        first, second = ([normalized(record, side) for record in read(run, f"{side}.{topic}")] for side in sides)
        failed += difference(f"source {name}", first, second)
        assert sum("marker1" in (record.value or "") for record in first) == 1, f"{name} repeats its snapshot"
    failed += difference(
        "heartbeats", *([normalized(read(run, f"__debezium-heartbeat.{side}.events")[0], side)] for side in sides)
    )
    for name in sorted({*SINKS, "routed0", "routed1"} - {"routed"}):
        ignored = ("_id",) if name == "business" else ()
        failed += difference(f"sink {name}", *(stored(client[side][name], ignored) for side in sides))
    failed += sum(
        difference(f"replica from {name}", relaxed(client.replicas[name]), relaxed(client.shop.any))
        for name in ["mongodb", "debezium"]
    )
    assert failed == 0, "the output shows the differences"


def relaxed(collection: Any) -> list[str]:
    """The documents, except that of deprecated types. Debezium's updatedFields do not say how wide an integer is."""
    return sorted(
        json_util.dumps(document, json_options=json_util.RELAXED_JSON_OPTIONS)
        for document in collection.find({"_id": {"$ne": -1}})
    )
