"""A backup has the tables of the default warehouse, with the rows that their topics have lost."""

import json
from collections.abc import Iterable
from contextlib import ExitStack
from pathlib import Path
from random import Random

from harness.eventually import eventually
from harness.local_cluster import error_of
from harness.waiting import expect, succeed
from lake import Lake, Settings

JSON = {"iceberg.key.format": "json", "iceberg.value.format": "json"}


def write(lake: Lake, numbers: range, topic: str = "t") -> None:
    lake.produce(topic, [{"partition": n % 2, "value": json.dumps({"n": n})} for n in numbers])


def expect_numbers(lake: Lake, numbers: Iterable[int], topic: str = "t") -> None:
    for judge in lake.judges:
        eventually("the rows", lambda it=judge: sorted(row["n"] for row in it.rows(f"kafka.{topic}")), list(numbers))


def fill_and_trim(lake: Lake, numbers: range, topic: str = "t") -> None:
    """Creates a table whose topic has none of its records."""
    lake.create(topic, JSON, partitions=2)
    write(lake, numbers, topic)
    expect_numbers(lake, numbers, topic)
    lake.ottla("topic", "trim", topic, "--offset", "end", "--erase", "--execute")


def successor(stack: ExitStack, directory: Path, old: Lake, settings: Settings | None = None) -> Lake:
    old.node.stop(kill=True)
    return Lake(stack, directory / "new", settings)


def packs(directory: Path) -> set[Path]:
    return set((directory / "backups/data").iterdir())


def test_a_recovery_has_the_rows_that_the_topic_has_lost(stack: ExitStack, directory: Path) -> None:
    old, url = Lake(stack, directory / "old"), (directory / "backups").as_uri()
    fill_and_trim(old, range(10))
    old.ottla("backup", "create", url)
    write(old, range(10, 20))
    expect_numbers(old, range(20))
    old.ottla("backup", "create", url)
    # This moves the files that both backups share out of the first one's pack.
    before = packs(directory)
    old.ottla("backup", "prune", url, "--keep-last", "1", "--execute")
    assert packs(directory) - before
    old.ottla("backup", "verify", url)
    write(old, range(20, 24))
    expect_numbers(old, range(24))

    new = successor(stack, directory, old)
    new.ottla("recover", url, "--execute", "--activate")
    expect_numbers(new, range(20))
    write(new, range(30, 34))
    expect_numbers(new, [*range(20), *range(30, 34)])
    assert not any(job.get("warnings") for job in json.loads(new.ottla("job", "list", "--format", "json")))


def test_a_large_file_is_uploaded_once_encrypted_and_restored_into_another_warehouse(
    stack: ExitStack, directory: Path
) -> None:
    old, url = Lake(stack, directory / "old"), (directory / "backups").as_uri()
    (directory / "passphrase").write_text("a passphrase for this test")
    location = (url, "--passphrase-file", directory / "passphrase")
    random = Random(1)
    texts = sorted(random.randbytes(100_000).hex() for _ in range(30))
    old.create("t", {**JSON, "iceberg.commit.interval.ms": 3000}, partitions=1)
    old.produce("t", [{"value": json.dumps({"text": text})} for text in texts])
    old.wait_rows("kafka.t", len(texts))
    assert max(it.stat().st_size for it in (directory / "old").rglob("*.parquet")) > 1 << 20
    old.ottla("topic", "trim", "t", "--offset", "end", "--erase", "--execute")
    old.ottla("backup", "create", *location)
    first = packs(directory)
    old.ottla("backup", "create", *location)
    assert sum(it.stat().st_size for it in first) > 3_000_000
    assert sum(it.stat().st_size for it in packs(directory) - first) < 100_000
    assert not any(text in it.read_bytes() for it in packs(directory) for text in (b"parquet", b"table-uuid"))

    new = successor(stack, directory, old, {"iceberg.warehouse.url": (directory / "shared").as_uri()})
    new.ottla("backup", "restore", *location, "--execute")
    new.ottla("recover", "--activate")
    succeed(lambda: new.ottla("table", "resume", "--all", "--take-over"))
    assert sorted(row["text"] for row in new.pyiceberg.rows("kafka.t")) == texts


def test_a_damaged_table_fails_a_verification_and_a_recovery_until_it_is_repaired(
    stack: ExitStack, directory: Path
) -> None:
    old, url = Lake(stack, directory / "old"), (directory / "backups").as_uri()
    fill_and_trim(old, range(10))
    old.ottla("backup", "create", url)
    (pack,) = [it for it in packs(directory) if b"table-uuid" in it.read_bytes()]
    intact = pack.read_bytes()
    pack.write_bytes(intact.replace(b"table-uuid", b"table-UUID"))
    assert "table kafka.t: " in error_of(lambda: old.ottla("backup", "verify", url))

    new = successor(stack, directory, old)
    assert "Iceberg tables cannot be restored (kafka.t: " in error_of(lambda: new.ottla("recover", url, "--execute"))
    pack.write_bytes(intact)
    new.ottla("recover", url, "--execute", "--activate")
    expect_numbers(new, range(10))


def test_a_table_that_cannot_be_read_fails_the_backup_and_keeps_its_last_copy(
    stack: ExitStack, directory: Path
) -> None:
    old, url = Lake(stack, directory / "old"), (directory / "backups").as_uri()
    fill_and_trim(old, range(10))
    old.ottla("backup", "create", url)
    old.ottla("config", "set", "topic", "t", "iceberg.enable=false")
    for version in (directory / "old").rglob("versions/*"):
        version.unlink()
    assert "table kafka.t was not backed up" in error_of(lambda: old.ottla("backup", "create", url))
    old.ottla("backup", "prune", url, "--keep-last", "1", "--execute")

    new = successor(stack, directory, old)
    new.ottla("recover", url, "--execute", "--activate")
    expect_numbers(new, range(10))


def test_a_continuous_backup_gets_a_new_table_and_its_cuts_continue_it(stack: ExitStack, directory: Path) -> None:
    url = (directory / "backups").as_uri()
    old = Lake(stack, directory / "old", {"backup.url": url, "backup.continuous.interval.ms": 200})

    def has_stored(where: str, text: bytes) -> None:
        files = [it for it in (directory / "backups" / where).rglob("*") if it.is_file()]
        expect(any(text in it.read_bytes() for it in files), f"{where} lacks {text!r}")

    old.ottla("topic", "create", "first")
    old.ottla("record", "write", "first", stdin="one\n")
    succeed(lambda: has_stored("backups", b"first"), seconds=90)
    # The next backup would be due in an hour.
    old.create("t", JSON, partitions=2)
    write(old, range(10))
    succeed(lambda: has_stored("data", b"table-uuid"), seconds=90)
    succeed(lambda: has_stored("backups", b"kafka.t"))
    write(old, range(10, 20))
    old.ottla("topic", "create", "last")
    succeed(lambda: has_stored("cuts", b'"name":"last"'))

    new = successor(stack, directory, old)
    new.ottla("recover", url, "--execute", "--activate", "--force")
    expect_numbers(new, range(20))
