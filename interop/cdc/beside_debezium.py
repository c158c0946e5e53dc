"""The same changes of a database through Debezium on a worker of Apache Kafka and through Ottla, compared field by field.

Both connectors follow one database at the same time, so even positions in its log are the same. Then each goes on from the offsets of the other.
`signals` has Ottla read a table again while its rows change, the table is altered and the server starts again, and compares what its topic
says with the table. In `alike`, both connectors get the same signals, good and wrong ones, and their records and notifications are compared."""

import json
import pathlib
import subprocess
import time
from signal import SIGQUIT

import compare

from harness import jars
from harness.databases import start_source
from harness.servers import started
from harness.worker import Worker, count_records as count, start_broker

HERE = pathlib.Path(__file__).parent


def start_worker(stack, folder, bootstrap, name, prefix, connector, schemas="true"):
    """A standalone worker with one connector: Debezium's if the prefix is `theirs`."""
    kind = {"kind": "apache", "plugins": [jars.debezium(name)]} if prefix == "theirs" else {}
    # Ottla's defaults differ in these, because Debezium's change or leave out values.
    connector = {"event.converting.failure.handling.mode": "warn", **connector}
    if name == "postgres":
        connector.setdefault("include.unknown.datatypes", "false")
    converters = {"value.converter.schemas.enable": schemas,
                  **{f"{part}.converter.replace.null.with.default": "true" for part in ("key", "value")}}
    worker = Worker(folder / prefix, bootstrap, converters, connectors={prefix: connector}, **kind)
    worker.name = prefix
    started(stack, worker).wait_running(prefix)
    return worker


def load(database, part):
    if database.name == "postgres":
        database.sql("postgres", (HERE / f"postgres-{part}.sql").read_text(), HERE)
    else:
        database.sql("shop", (HERE / f"mysql-{part}.sql").read_text(), HERE)


def records(bootstrap, prefix):
    """All records of a connector, by topic without its prefix."""
    listed = json.loads(subprocess.check_output(["kcat", "-b", bootstrap, "-L", "-J"]))
    found = {}
    for topic in sorted(topic["topic"] for topic in listed["topics"]):
        if topic != prefix and not topic.startswith(prefix + "."):
            continue
        lines = subprocess.run(["kcat", "-b", bootstrap, "-C", "-t", topic, "-e", "-q", "-J"], capture_output=True, text=True, check=True)
        found[topic[len(prefix):]] = [record(json.loads(line)) for line in lines.stdout.splitlines()]
    # Only Ottla creates the topic of an empty table.
    return {topic: list_ for topic, list_ in found.items() if list_}


def record(message):
    headers = message.get("headers") or []
    return {"key": json.loads(message["key"]) if message.get("key") else None,
            "value": json.loads(message["payload"]) if message.get("payload") else None,
            "headers": list(zip(headers[::2], headers[1::2]))}


def settled(bootstrap, prefixes, before, seconds=180):
    """Waits until each connector has written more than before, and then nothing more for a while."""
    until, last = time.time() + seconds, None
    while time.time() < until:
        now = [count(bootstrap, prefix) for prefix in prefixes]
        if now == last and all(new > old for new, old in zip(now, before)):
            return now
        last = now
        time.sleep(4)
    raise TimeoutError(f"records so far: {last}")


def deliberate(name):
    """Differences that are meant: each line begins with the text that tells them."""
    lines = (HERE / "deliberate.txt").read_text().splitlines()
    rules = [line.split(" | ") for line in lines if line and not line.startswith("#")]
    return [rule[1] for rule in rules if rule[0] in (name, "all")]


def run(name, folder, stack):
    database, ottla = start_source(stack, folder, name), start_broker(stack, folder)
    load(database, "before")
    # Debezium ignores the setting, and never reads a table again.
    same = {"converge.enabled": "false"}
    workers = [start_worker(stack, folder, ottla.bootstrap, name, prefix,
                            database.connector(prefix, ottla.bootstrap) | same)
               for prefix in ("theirs", "ours")]
    first = settled(ottla.bootstrap, ["theirs", "ours"], [5, 5])
    load(database, "after")
    settled(ottla.bootstrap, ["theirs", "ours"], first)
    failed = compared(name, ottla.bootstrap)
    return failed + handed_over(database, ottla.bootstrap, workers)


def without_preamble(topics):
    """Leaves out the statements around those that make tables in a snapshot, which only Debezium writes."""
    def is_kept(statement):
        payload = statement["value"]["payload"]
        return payload["source"]["snapshot"] != "true" or payload["ddl"].startswith("CREATE TABLE")

    if "" in topics:
        topics[""] = [statement for statement in topics[""] if is_kept(statement)]
    return topics


def with_ended(topics):
    """Leaves out the begin of transactions that change no row: they never end. What a transaction changed has no order."""
    transactions = [change["value"]["payload"] for change in topics.get(".transaction", [])]
    ended = {change["id"] for change in transactions if change["status"] == "END"}
    for change in transactions:
        (change["data_collections"] or []).sort(key=lambda collection: collection["data_collection"])
    if transactions:
        topics[".transaction"] = [change for change in topics[".transaction"] if change["value"]["payload"]["id"] in ended]
    return topics


def without_moments(topics):
    """Leaves out where the snapshot was taken, since two are never taken at the same moment, and when a message without a
    transaction was read."""
    for list_ in topics.values():
        for change in list_:
            payload = (change["value"] or {}).get("payload") or {}
            source = payload.get("source") or {}
            is_alone = payload.get("op") == "m" and source.get("txId") is None
            if source.get("snapshot", "false") != "false" or is_alone:
                for moment in ("ts_ms", "ts_us", "ts_ns", *(() if is_alone else ("lsn", "txId", "sequence", "pos", "file", "gtid", "thread"))):
                    source.pop(moment, None)
    return topics


def compared(name, bootstrap):
    theirs, ours = (with_ended(without_moments(records(bootstrap, prefix))) for prefix in ("theirs", "ours"))
    theirs = without_preamble(theirs)
    found = compare.differences(theirs, ours, ("theirs", "ours"))
    rules = deliberate(name)
    unexpected = [line for line in found if not any(rule in line for rule in rules)]
    for line in unexpected:
        print(f"{name}: {line[:600]}")
    total = sum(len(list_) for list_ in ours.values())
    print(f"{name}: {total} records compared, {len(found) - len(unexpected)} deliberate differences, {len(unexpected)} others")
    return len(unexpected)


def handed_over(database, bootstrap, workers):
    """Each connector goes on from the offsets of the other."""
    for worker in workers:
        worker.request("PUT", f"/connectors/{worker.name}/stop")
    time.sleep(3)
    offsets = [worker.request("GET", f"/connectors/{worker.name}/offsets")["offsets"][0]["offset"] for worker in workers]
    # A hole would ask the server for a transaction that it may have purged.
    holes = offsets[1].get("gtids", "").count(":") > 1
    if holes:
        print(f"{database.name}: Ottla passed over transactions: {offsets[1]['gtids']}")
    before = [count(bootstrap, worker.name) for worker in workers]
    load(database, "more")
    for worker, offset in zip(workers, reversed(offsets)):
        body = {"offsets": [{"partition": {"server": worker.name}, "offset": offset}]}
        worker.request("PATCH", f"/connectors/{worker.name}/offsets", body)
        worker.request("PUT", f"/connectors/{worker.name}/resume")
    after = settled(bootstrap, [worker.name for worker in workers], before)
    grown = [after[at] - before[at] for at in (0, 1)]
    print(f"{database.name}: after changing offsets, Debezium wrote {grown[0]} records and Ottla {grown[1]}")
    return int(grown[0] != grown[1] or holes)


def asked(database, table, signal, tables, **more):
    """Puts a signal for a snapshot into a table."""
    data = json.dumps({"data-collections": tables, **more}).replace("'", "''")
    database.query(f"INSERT INTO {database.schema}.{table} VALUES ('{signal}', 'execute-snapshot', '{data}')")


SIGNALS = "(id varchar(42) PRIMARY KEY, type varchar(32) NOT NULL, data varchar(2048))"


def signals(name, folder, stack, rows=3000):
    """Existing rows are read again by a signal while they change: the last record of each key is the row as it is."""
    database, ottla = start_source(stack, folder, name), start_broker(stack, folder)
    schema = database.schema
    database.query(f"CREATE TABLE {schema}.signals {SIGNALS}")
    database.query(f"CREATE TABLE {schema}.orders (a varchar(20), b int, state int, PRIMARY KEY (a, b))")
    settings = database.connector("ours", ottla.bootstrap) | {
        "provide.transaction.metadata": "false", "table.include.list": f"{schema}.orders", "snapshot.mode": "no_data",
        "signal.data.collection": f"{schema}.signals", "incremental.snapshot.chunk.size": "100"}
    if name == "postgres":
        settings["publication.autocreate.mode"] = "filtered"
    values = ", ".join(f"('{'aÄ'[n % 2]}{n % 7}', {n}, 0)" for n in range(rows))
    database.query(f"INSERT INTO {schema}.orders VALUES {values}")
    start_worker(stack, folder, ottla.bootstrap, name, "ours", settings, schemas="false")
    time.sleep(3)
    asked(database, "signals", "1", [f"{schema}.orders"])
    for turn in range(40):
        database.query(f"UPDATE {schema}.orders SET state = state + 1 WHERE b % 40 = {turn}")
        database.query(f"DELETE FROM {schema}.orders WHERE b = {turn * 7}")
        if turn == 10:
            database.query(f"ALTER TABLE {schema}.orders ADD COLUMN more int DEFAULT 5")
        if turn == 20:
            if name == "postgres":
                database.stop_signal = SIGQUIT  # an immediate shutdown
            database.stop()
            database.start()
    settled(ottla.bootstrap, ["ours"], [rows * 9 // 10])
    return folded(name, records(ottla.bootstrap, "ours")[f".{schema}.orders"], rows)


def alike(name, folder, stack):
    """Both connectors get the same signals: records and notifications are the same."""
    database, ottla = start_source(stack, folder, name), start_broker(stack, folder)
    schema = database.schema
    database.query(f"CREATE TABLE {schema}.orders (id int PRIMARY KEY, state int)")
    database.query(f"CREATE TABLE {schema}.no_key (a int)")
    database.query(f"INSERT INTO {schema}.orders VALUES " + ", ".join(f"({n}, {n % 9})" for n in range(250)))
    database.query(f"INSERT INTO {schema}.no_key VALUES (1), (2), (3)")
    for prefix in ("theirs", "ours"):
        database.query(f"CREATE TABLE {schema}.to_{prefix} {SIGNALS}")
    for prefix in ("theirs", "ours"):
        settings = database.connector(prefix, ottla.bootstrap) | {
            "provide.transaction.metadata": "false", "table.include.list": f"{schema}.orders,{schema}.no_key",
            "snapshot.mode": "no_data", "signal.data.collection": f"{schema}.to_{prefix}", "incremental.snapshot.chunk.size": "100",
            "notification.enabled.channels": "sink", "notification.sink.topic.name": f"{prefix}.notices"}
        start_worker(stack, folder, ottla.bootstrap, name, prefix, settings)
    time.sleep(10)
    orders, no_key, before = f"{schema}.orders", f"{schema}.no_key", [0, 0]
    one = [{"data-collection": orders, "filter": "id < 5"}]
    typo = [{"data-collection": orders, "filter": "colour = 1"}]
    statement = [{"data-collection": orders, "filter": f"SELECT * FROM {orders} WHERE id < 7"}]
    for signal, tables, more in [
            ("all", [orders], {}), ("some", [orders], {"additional-conditions": one}), ("typo", [orders], {"additional-conditions": typo}),
            ("keyless", [no_key], {}), ("blocking", [orders, no_key], {"type": "blocking"}),
            ("chosen", [orders], {"type": "BLOCKING", "additional-conditions": statement})]:
        for prefix in ("theirs", "ours"):
            asked(database, f"to_{prefix}", signal, tables, **more)
        before = settled(ottla.bootstrap, ["theirs", "ours"], before)
        print(f"{name}: {signal}: {before} records", flush=True)
    database.query(f"INSERT INTO {orders} VALUES (1000, 1)")
    settled(ottla.bootstrap, ["theirs", "ours"], before)
    return same_answers(name, ottla.bootstrap)


def same_answers(name, bootstrap):
    theirs, ours = (without_moments(records(bootstrap, prefix)) for prefix in ("theirs", "ours"))
    notices = [[told(notice) for notice in topics.pop(".notices")] for topics in (theirs, ours)]
    # Debezium also says when it has read nothing.
    notices = [[notice for notice in told if notice[1] != "SKIPPED"] for told in notices]
    for topics in (theirs, ours):
        # Signals and statements are no part of the answer.
        for topic in [topic for topic in topics if topic.startswith(".") and ".to_" in topic or topic == ""]:
            del topics[topic]
    found = compare.differences(theirs, ours, ("theirs", "ours"))
    rules = deliberate(name)
    found = [line for line in found if not any(rule in line for rule in rules)]
    if notices[0] != notices[1]:
        found += ["notifications: theirs", *(f"    {notice}" for notice in notices[0]), "  ours", *(f"    {notice}" for notice in notices[1])]
    for line in found:
        print(f"{name}: {line[:400]}")
    print(f"{name}: {sum(map(len, ours.values()))} records and {len(notices[1])} notifications after signals compared, {len(found)} differences")
    return len(found)


def told(notice):
    """What a notification says, without what only one of the two can know."""
    value = notice["value"]["payload"]
    data = {key: ",".join(sorted(text.split(","))) for key, text in value["additional_data"].items() if key not in ("connector_name", "maximum_key")}
    return value["aggregate_type"], value["type"], sorted(data.items())


def folded(name, found, rows):
    """Compares the last record of each key with what the changes have left."""
    last, read = {}, 0
    for change in found:
        key = change["key"]["payload"]["b"]
        last[key] = change["value"] and change["value"]["after"]
        read += bool(change["value"]) and change["value"]["source"]["snapshot"] == "incremental"
    there = {key: row["state"] for key, row in last.items() if row}
    gone = {turn * 7 for turn in range(40)}
    wanted = {n: 1 for n in range(rows) if n not in gone}
    wrong = {key: (there.get(key), wanted.get(key)) for key in {*there, *wanted} if there.get(key) != wanted.get(key)}
    print(f"{name}: a signal had {read} rows read again while all of them changed; {len(wrong)} are not as in the table {dict(list(wrong.items())[:5])}")
    return len(wrong) + int(read < rows // 10)
