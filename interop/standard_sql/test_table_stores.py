"""The files in which a server keeps the rows of tables, and writes that are larger than its memory."""

import base64
import os

import psycopg
import pytest
from standard_node import StandardNode

from harness.eventually import eventually
from harness.local_cluster import ottla, start

ROWS = 20_000
# Its text does not compress, so that it can be found in files.
FILL = f"INSERT INTO t SELECT g, md5(g::text) || md5((-g)::text) FROM generate_series(1, {ROWS}) g"


def stored(node):
    """The content of the stores' files."""
    content = b""
    for folder, _, names in os.walk(node.folder / "data-sql"):
        for name in names if "/tables/" in folder else []:
            try:
                with open(f"{folder}/{name}", "rb") as file:
                    content += file.read(32 << 20)
            except FileNotFoundError:
                continue
    return content


def note(sql, key):
    found = sql.execute("SELECT note FROM t WHERE id = %s", [key]).fetchone()
    return found and found[0]


def has(content, text):
    """Compression may have replaced some of its parts."""
    return any(text[at:at + 16].encode() in content for at in range(0, len(text), 16))


def bytes_read(node):
    with open(f"/proc/{node.process.pid}/io") as file:
        return int(file.readline().split()[1])


def test_a_restart_reads_only_the_new_records(directory, stack):
    node = start(stack, StandardNode(directory / "node"))
    sql = node.connect()
    sql.execute("CREATE TABLE t (id int PRIMARY KEY, note text) WITH (partitions = 2)")
    sql.execute(FILL)
    first = note(sql, 1)
    sql.execute("UPDATE t SET note = 'new' WHERE id = 2")
    sql.execute("DELETE FROM t WHERE id = 3")
    node.stop(kill=True)
    sql = node.start().wait_ready().connect()
    sql.execute("SELECT 1")
    before = bytes_read(node)
    assert [note(sql, key) for key in (1, 2, 3)] == [first, "new", None]
    assert bytes_read(node) - before < ROWS * 64
    assert sql.execute("SELECT count(*) FROM t").fetchone() == (ROWS - 1,)


def test_erased_rows_leave_the_disk(node, sql):
    ottla("kafka-topics", "--bootstrap-server", node.bootstrap, "--create", "--topic", "t", "--partitions", 1,
          "--config", "cleanup.policy=compact,delete")
    sql.execute("CREATE TABLE t (id int PRIMARY KEY, note text) WITH (topic = 't')")
    sql.execute("INSERT INTO t VALUES (0, md5('secret') || md5('leaked'))")
    sql.execute(FILL)
    secret, other = note(sql, 0), note(sql, 1)
    assert has(stored(node), secret)
    ottla("topic", "trim", "t", "--offset", 1, "--erase", "--execute", "--server", node.bootstrap)
    eventually("the trimmed row is stored", lambda: has(stored(node), secret), False, 60)
    assert [note(sql, key) for key in (0, 1)] == [None, other]
    assert has(stored(node), other)
    ottla("topic", "delete", "t", "--erase", "--server", node.bootstrap)
    eventually("the deleted topic is stored", lambda: has(stored(node), other), False, 60)


def test_the_rows_of_an_encrypted_topic_are_encrypted(directory, stack):
    (directory / "keys").write_text(f"k:1={base64.b64encode(os.urandom(32)).decode()}\n")
    settings = {"encryption.key.file": directory / "keys", "default.encryption.key": "k"}
    node = start(stack, StandardNode(directory / "node", settings))
    sql = node.connect()
    sql.execute("CREATE TABLE t (id int PRIMARY KEY, note text)")
    sql.execute(FILL)
    notes = [note(sql, key) for key in range(1, ROWS, ROWS // 10)]
    content = stored(node)
    assert len(content) > ROWS * 64
    assert not any(has(content, it) for it in notes)


@pytest.mark.parametrize("is_in_block", [False, True], ids=["alone", "block"])
def test_copy_is_larger_than_the_pool(directory, stack, is_in_block):
    """STANDARD_SQL_COPY_MIB sets its size."""
    rows = int(os.environ.get("STANDARD_SQL_COPY_MIB", "96")) * 128
    node = start(stack, StandardNode(directory / "node", {"services.memory.bytes": 64 << 20}))
    sql = node.connect(autocommit=not is_in_block)
    sql.execute("CREATE TABLE t (id int PRIMARY KEY, note text) WITH (partitions = 2)")
    sql.commit()

    def copy(keys):
        with sql.cursor() as cursor, cursor.copy("COPY t FROM STDIN") as writer:
            for key in keys:
                writer.write(f"{key}\t{os.urandom(4096).hex()}\n")

    with pytest.raises(psycopg.errors.UniqueViolation, match=r"\(id\)=\(0\)"):
        copy([*range(rows), 0])
    sql.rollback()
    assert sql.execute("SELECT count(*) FROM t").fetchone() == (0,)
    copy(range(rows))
    assert sql.execute("UPDATE t SET id = id + 1").rowcount == rows
    sql.commit()
    totals = "SELECT count(*), min(id), sum(length(note)) FROM t"
    assert node.connect().execute(totals).fetchone() == (rows, 1, rows * 8192)
