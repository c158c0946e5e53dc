"""Cases in which the MySQL and MariaDB sources must deliver the right rows, or stop with the reason."""

import base64
from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from binlog_rig import Rig, Run

from harness import builds, nodes
from harness.databases import REQUIREMENTS
from harness.plugin import kept_after_failure
from harness.waiting import until

pytestmark = pytest.mark.requires("kcat")

T = "CREATE TABLE t (id int PRIMARY KEY, a varchar(20), b varchar(20));"
SKIP_EVENTS = {"event.deserialization.failure.handling.mode": "warn"}
lower_case_names = pytest.mark.usefixtures("with_lower_case_names")
#: The numbers from 0 to 255.
BYTES = "(" + " UNION ALL ".join(f"SELECT {n} AS n" for n in range(256)) + ")"


@pytest.fixture(scope="module", params=[
    pytest.param(name, marks=pytest.mark.requires(*REQUIREMENTS[name])) for name in ("mariadb", "mysql")
])
def rig(request: pytest.FixtureRequest) -> Iterator[Rig]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        yield Rig(request.param, directory, stack)


@pytest.fixture
def with_lower_case_names() -> None:
    """Selects the server with `--lower-case-table-names=1`."""


@pytest.fixture
def run(rig: Rig, request: pytest.FixtureRequest) -> Iterator[Run]:
    options = ("--lower-case-table-names=1",) if "with_lower_case_names" in request.fixturenames else ()
    run = Run(rig, request.node.originalname.removeprefix("test_"), options)
    # These cases list the events that the binlog has. test_converge.py has the tables that are read again.
    run.settings["converge.enabled"] = "false"
    yield run
    run.delete()


def only_on(name: str, run: Run) -> None:
    if run.rig.name != name:
        pytest.skip(f"a feature of {name}")


def test_inherited_charsets(run: Run) -> None:
    run.sql(T)
    run.start()
    run.sql("""ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4; ALTER TABLE t MODIFY a varchar(50);
        ALTER TABLE t ADD c nvarchar(9), ADD d text, DEFAULT CHARSET cp1251;
        INSERT INTO t VALUES (1, 'Köln', '😀', '北京', 'Привет');
        CREATE TABLE u (id int PRIMARY KEY, a text); INSERT INTO u VALUES (1, 'Köln Ã©');
        ALTER DATABASE CHARACTER SET gbk""")
    run.stop()
    run.sql("CREATE TABLE v (id int PRIMARY KEY, a text); INSERT INTO v VALUES (1, '北京'); DROP TABLE v")
    run.sql("CREATE TABLE w (id int PRIMARY KEY, `größe` enum('süß', 'b')); INSERT INTO w VALUES (1, 'süß')",
            "latin1", "latin-1")
    run.start()
    run.has("t", "c id=1 a=Köln b=😀 c=北京 d=Привет")
    run.has("u", "c id=1 a=Köln Ã©")
    run.has("v", "c id=1 a=北京")
    run.has("w", "c id=1 größe=süß")


def test_every_charset(run: Run) -> None:
    """Every character of the Basic Multilingual Plane that a character set has, and every single byte."""
    sets = [it.split() for it in run.sql("SELECT character_set_name, maxlen FROM information_schema.character_sets")
            .splitlines()]
    run.start()
    columns = ", ".join(f"c_{name} text CHARSET {name}" for name, _ in sets)
    values = ", ".join(f"CONVERT({'bytes' if width == '1' and name != 'ascii' else 'text'} USING {name})"
                       for name, width in sets)
    run.sql(f"""SET sql_mode = '', group_concat_max_len = 100000; CREATE TABLE t (id int PRIMARY KEY, {columns});
        INSERT INTO t SELECT id, {values} FROM (
          SELECT a.n DIV 16 AS id, GROUP_CONCAT(CHAR(a.n * 256 + b.n USING ucs2) SEPARATOR '') AS text,
            GROUP_CONCAT(DISTINCT CHAR(b.n) SEPARATOR '') AS bytes
          FROM {BYTES} a, {BYTES} b WHERE a.n NOT BETWEEN 216 AND 223 GROUP BY id) AS chunks""")
    run.equals_snapshot("t")


def all_types(run: Run) -> None:
    times = ["'-00:00:01.25'", "'-838:59:59'", "'-00:00:00.000001'", "'12:34:56.789012'"]
    types = {f"time({digits})": times for digits in range(7)} | {
        "year": ["0", "1901"], "mediumint": ["-8388608", "8388607"], "mediumint unsigned": ["16777215"],
        "point": ["POINT(1, 2)"], "char(100) charset utf8mb4": ["'😀 '"], "float(53)": ["0.1234567890123"],
        "float": ["1.2345678", "16777216", "-3.4e38"], "float8": ["0.1"],
        "decimal(8,2) zerofill": ["0.5", "0"], "decimal(65,30)": ["-0.000000001", "1000000000"],
        "char(3) charset binary": ["'a'"], "long varbinary": ["'a'"], "long": ["'é'"], "nchar varying(4)": ["'北'"],
        "char(3) byte": ["'a'"], "varchar(3) ascii": ["'é'"], "varchar(3) unicode binary": ["'北'"], "bit(9)": ["257"],
        "datetime(1)": ["'1000-01-01 00:00:00.9'", "0"], "timestamp(5) NULL": ["'2038-01-01 00:00:00.00001'", "0"],
        "set('a ', 'b\\\\c')": ["3"], "enum('1', '0')": ["2", "'x'"], "text(10)": ["'é'"],
        "int zerofill unsigned": ["7"],
        "json": ["JSON_OBJECT('v', 9.50, 'bb', -1e0, 'c', '\\n\"é')",
                 "JSON_ARRAY(TIME '-01:02:03.4', DATE '2020-01-02')",
                 "JSON_ARRAY(TIMESTAMP '2020-01-02 03:04:05', 18446744073709551615, 1e100, 1e15, 1.5e-7, 0.00001e0)",
                 "JSON_ARRAY(1e-15, 9e-16, 1e14, 1234567890123456.5e0, -0e0, 1234567890123456e0)",
                 "JSON_ARRAY(REPEAT('x', 70000), JSON_OBJECT())"]}
    if run.rig.name == "mariadb":
        types |= {"inet4": ["'10.1.2.3'", "'10.0.0.0'"], "inet6": ["'::ffff:1.2.3.4'", "'1:0:3:4:5:6:7:8'", "'1::'"],
                  "uuid": ["'123e4567-e89b-12d3-a456-426655440000'", "'00112233-4455-4677-8899-aabbccddeeff'"],
                  "text compressed": ["REPEAT('é', 900)", "''", "'a'"], "varchar(255) compressed": ["REPEAT('ab', 99)"]}
    else:
        types["json"] += ["JSON_ARRAY(x'cafe', CAST(REPEAT('a', 99) AS BINARY))"]
        types |= {"vector(2)": ["STRING_TO_VECTOR('[1.5, 2]')"]}
    types |= {"varchar(9) charset greek": ["'α'"], "smallint unsigned": ["65535"]}
    columns = ", ".join(f"{at}c {name}" for at, name in enumerate(types))
    rows = ", ".join(f"({n}, {', '.join(it[n % len(it)] for it in types.values())})" for n in range(6))
    # Some of the dates are zero.
    run.start({"event.converting.failure.handling.mode": "warn"})
    # The table is gone when its rows are read, so only the statement can have defined it.
    run.stop()
    run.sql(f"""SET sql_mode = ''; CREATE TABLE t (id int PRIMARY KEY, {columns}); INSERT INTO t VALUES {rows};
        RENAME TABLE t TO u; RENAME TABLE u TO t""")
    run.start()
    run.equals_snapshot("t")
    assert run.events("t")[0]["after"]["2c"] == -1250000


def test_every_type(run: Run) -> None:
    all_types(run)


@lower_case_names
def test_every_type_with_metadata(run: Run) -> None:
    run.sql("SET GLOBAL binlog_row_metadata = FULL")
    all_types(run)


def test_alter_table(run: Run) -> None:
    run.sql(T)
    run.start()
    run.stop()
    run.sql("""ALTER TABLE t RENAME COLUMN a TO b, RENAME COLUMN b TO a; INSERT INTO t SET id = 1, a = 'a', b = 'b';
        ALTER TABLE t ADD 2nd_try int AFTER c, CHANGE a c varchar(20) FIRST, DROP b, ADD b int, ADD `period` char(7);
        INSERT INTO t SET id = 2, c = 'c', b = 3, 2nd_try = 4, period = 'p';
        SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES';
        ALTER TABLE "t" DROP "period", MODIFY "b" int COMMENT 'c:\\' AFTER c /*!999999 , DROP c */;
        INSERT INTO t SET id = 3, b = 5;
        CREATE TABLE p (id int PRIMARY KEY, period char(7)) PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (9));
        ALTER TABLE p ADD PARTITION (PARTITION p1 VALUES LESS THAN (20)); INSERT INTO p VALUES (10, 'p');
        CREATE TABLE s AS SELECT * FROM p; DROP TABLE t, p, s""")
    run.start()
    run.has("t", "c id=1 b=b a=a", "c c=c id=2 2nd_try=4 b=3 period=p", "c c=None b=5 id=3 2nd_try=None")
    run.has("p", "c id=10 period=p")
    run.has("s", "c id=10 period=p")


@lower_case_names
def test_lower_case_names(run: Run) -> None:
    run.sql(T)
    run.start()
    run.sql("ALTER TABLE LOWER_CASE_NAMES.T MODIFY a varchar(20) AFTER b; INSERT INTO T SET id = 1, a = 'a', b = 'b'")
    run.has("t", "c id=1 b=b a=a")


def test_uncaptured_tables(run: Run) -> None:
    run.sql(f"{T} CREATE DATABASE other; CREATE TABLE other.x (id int PRIMARY KEY, j json, a text CHARSET gbk)")
    run.start()
    run.sql("""CREATE TABLE other.x_new LIKE other.x; ALTER TABLE other.x_new ADD b int FIRST;
        SET binlog_row_image = MINIMAL; INSERT INTO other.x_new SET id = 1, a = '北京'; SET binlog_row_image = FULL;
        SET binlog_format = STATEMENT; INSERT INTO other.x (id) SELECT id FROM t; UPDATE other.x y SET y.id = 2;
        CREATE TEMPORARY TABLE scratch (id int); INSERT INTO scratch VALUES (1); DROP TEMPORARY TABLE scratch;
        SET binlog_format = ROW; RENAME TABLE other.x_new TO moved; UPDATE moved SET b = 2""")
    run.has("moved", "u b=2 id=1 j=None a=北京")


def test_unlogged_ddl(run: Run) -> None:
    run.sql(T)
    run.start()
    run.sql("SET sql_log_bin = 0; ALTER TABLE t MODIFY a int AFTER b; SET sql_log_bin = 1;"
            "INSERT INTO t VALUES (1, 'b', 2); ALTER TABLE t ADD INDEX (a)")
    run.has("t", "c id=1 b=b a=2")
    run.stop()
    run.sql("SET sql_log_bin = 0; ALTER TABLE t ADD c int; SET sql_log_bin = 1; INSERT INTO t VALUES (2, 'b', 3, 4);"
            "FLUSH BINARY LOGS; ALTER TABLE t MODIFY a int AFTER c; INSERT INTO t SET id = 3, a = 5")
    run.put()
    run.fails("it has 4 columns in the binlog, not 3, and a later statement changes the table")
    run.start({"inconsistent.schema.handling.mode": "warn"})
    run.has("t", "c id=1 b=b a=2", "c id=3 b=None c=None a=5")


@lower_case_names
def test_unlogged_rename(run: Run) -> None:
    run.sql(f"SET GLOBAL binlog_row_metadata = FULL; {T}")
    run.start()
    run.sql("SET sql_log_bin = 0; ALTER TABLE t MODIFY a varchar(20) AFTER b; SET sql_log_bin = 1;"
            "INSERT INTO t SET id = 1, a = 'a', b = 'b'")
    run.has("t", "c id=1 b=b a=a")


def test_existing_table(run: Run) -> None:
    """The statement has no effect, but MySQL logs it."""
    run.start()
    run.sql(f"SET sql_log_bin = 0; {T} SET sql_log_bin = 1;"
            "CREATE TABLE IF NOT EXISTS t (id int PRIMARY KEY, b varchar(20), a varchar(20));"
            "INSERT INTO t SET id = 1, a = 'a', b = 'b'")
    run.has("t", "c id=1 a=a b=b")


def test_purged_binlog(run: Run) -> None:
    """The offset follows the binlog although no captured table changes."""
    run.start()
    run.sql("FLUSH BINARY LOGS")
    newest = run.sql("SHOW BINARY LOGS").splitlines()[-1].split()[0]
    run.wait_for_offset(newest)
    run.delete()
    run.sql(f"{T} INSERT INTO t (id) VALUES (1); PURGE BINARY LOGS TO '{newest}'")
    run.start()
    run.has("t", "c id=1 a=None b=None")


def test_lost_history(run: Run) -> None:
    run.sql(T)
    run.start()
    run.stop()
    run.sql("INSERT INTO t VALUES (1, 'ä', 'b')")
    run.put({"schema.history.internal.kafka.topic": "another-history"})
    run.fails("snapshot.mode=recovery")
    run.start({"snapshot.mode": "recovery"})
    run.has("t", "c id=1 a=ä b=b")


def test_changes_without_rows(run: Run) -> None:
    run.sql(f"{T} INSERT INTO t (id) VALUES (1)")
    run.start()
    for statement, reason in [
            ("SET binlog_format = MIXED; INSERT INTO t (id) VALUES (2)", "logged as a statement"),
            ("SET binlog_format = STATEMENT; /* x */ DELETE y FROM t AS y WHERE id = 2", "logged as a statement"),
            ("SET binlog_row_image = MINIMAL; UPDATE t SET a = 'a'", "binlog_row_image")]:
        run.sql(statement)
        run.fails(reason)
        run.start(SKIP_EVENTS)
        run.start({"event.deserialization.failure.handling.mode": "fail"})
    run.has("t", "r id=1 a=None b=None")


def test_savepoints(run: Run) -> None:
    run.sql("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE m (id int PRIMARY KEY) ENGINE = MyISAM")
    run.start()
    is_mysql = run.rig.name == "mysql"
    if is_mysql:
        run.sql("SET GLOBAL gtid_mode = ON_PERMISSIVE; SET GLOBAL gtid_mode = OFF_PERMISSIVE;"
                "SET GLOBAL enforce_gtid_consistency = OFF")
        run.put()
    run.sql("""BEGIN; INSERT INTO t VALUES (1); SAVEPOINT a; INSERT INTO t VALUES (2); INSERT INTO m VALUES (1);
        ROLLBACK TO A; INSERT INTO t VALUES (3); COMMIT;
        BEGIN; SAVEPOINT b; INSERT INTO t VALUES (4); INSERT INTO m VALUES (2); ROLLBACK TO b; COMMIT;
        BEGIN; INSERT INTO t VALUES (5); INSERT INTO m VALUES (3); ROLLBACK""")
    run.has("t", "c id=1", "c id=3")
    run.has("m", "c id=1", "c id=2", "c id=3")
    if is_mysql:
        run.sql("SET GLOBAL enforce_gtid_consistency = ON; SET GLOBAL gtid_mode = ON_PERMISSIVE;"
                "SET GLOBAL gtid_mode = ON")


def test_xa_transactions(run: Run) -> None:
    def prepare(id_: int) -> None:
        run.sql(f"XA START 'x{id_}', 'b', 7; INSERT INTO t VALUES ({id_}); XA END 'x{id_}', 'b', 7;"
                f"XA PREPARE 'x{id_}', 'b', 7")

    run.sql("CREATE TABLE t (id int PRIMARY KEY)")
    prepare(1)
    run.start({"provide.transaction.metadata": "true"})
    for id_ in range(2, 7):
        prepare(id_)
    run.sql("XA ROLLBACK 'x2', 'b', 7; XA COMMIT 'x3', 'b', 7; FLUSH BINARY LOGS; XA COMMIT 'x1', 'b', 7")
    run.has("t", "c id=3", "c id=1")
    run.stop()
    run.sql("XA COMMIT 'x6', 'b', 7; XA ROLLBACK 'x5', 'b', 7; XA COMMIT 'x4', 'b', 7;"
            "XA START 'y'; INSERT INTO t VALUES (7); XA END 'y'; XA COMMIT 'y' ONE PHASE")
    run.start()
    run.has("t", "c id=3", "c id=1", "c id=6", "c id=4", "c id=7")


def test_large_transactions(run: Run) -> None:
    """More rows than wait for a commit. The connector reads them, but only a short prefix is published."""
    run.sql("CREATE TABLE t (id int PRIMARY KEY, a longtext CHARSET utf8mb4)")
    run.start({"column.truncate.to.1.chars": f"{run.name}.t.a"})
    insert = f"INSERT INTO t SELECT n + %d, REPEAT('x', 1000000) FROM {BYTES} a WHERE n < 36"
    run.sql(f"XA START 'a'; {insert % 900}; XA END 'a'; XA PREPARE 'a'; XA ROLLBACK 'a'; {insert % 0};"
            f"XA START 'a'; {insert % 36}; XA END 'a'; XA PREPARE 'a'; XA COMMIT 'a';"
            f"XA START 'a'; {insert % 72}; XA END 'a'; XA COMMIT 'a' ONE PHASE")
    run.has("t", *(f"c id={n} a=x" for n in range(108)))


def compressed(run: Run) -> None:
    """Stops after the last row of a transaction, so that the offset lies inside it."""
    on = "SET GLOBAL log_bin_compress_min_len = 10, GLOBAL log_bin_compress = %d" if run.rig.name == "mariadb" \
        else "SET GLOBAL binlog_transaction_compression = %d"
    run.start()
    run.sql(on % 1)
    try:
        run.sql("CREATE TABLE t (id int PRIMARY KEY, a varchar(20)); INSERT INTO t VALUES (1, 'aaaaaaaaaaaa')")
        run.stop()
        run.sql("BEGIN; UPDATE t SET a = 'bbbbbbbbbbbb'; DELETE FROM t; COMMIT")
        run.start()
        run.has("t", "c id=1 a=aaaaaaaaaaaa", "u id=1 a=bbbbbbbbbbbb", "d id=1 a=bbbbbbbbbbbb")
        assert [it["after"]["id"] for it in run.events("marks")] == list(range(1, run.marks + 1))
        assert all(it["source"]["pos"] >= 4 for it in run.events("t"))
    finally:
        run.sql(on % 0)


def test_compression(run: Run) -> None:
    compressed(run)


@lower_case_names
def test_without_gtids(run: Run) -> None:
    """The server once had GTIDs."""
    only_on("mysql", run)
    run.sql("; ".join(f"SET GLOBAL gtid_mode = {it}" for it in ("ON_PERMISSIVE", "OFF_PERMISSIVE", "OFF")))
    compressed(run)
    run.stop()
    run.sql("; ".join(f"SET GLOBAL gtid_mode = {it}" for it in ("OFF_PERMISSIVE", "ON_PERMISSIVE", "ON")))
    for _ in range(2):
        run.start()
        run.stop()
    assert [it["after"]["id"] for it in run.events("marks")] == list(range(1, run.marks + 1))


def test_hidden_columns(run: Run) -> None:
    only_on("mariadb", run)
    run.sql("""CREATE SEQUENCE s NOCACHE; CREATE TABLE v (id int PRIMARY KEY, a int) WITH SYSTEM VERSIONING;
        INSERT INTO v VALUES (1, 1); CREATE TABLE h (id int PRIMARY KEY, a text, UNIQUE (a))""")
    run.start()
    run.stop()
    run.sql("""SELECT NEXTVAL(s); CREATE SEQUENCE gone; SELECT NEXTVAL(gone); DROP SEQUENCE gone;
        UPDATE v SET a = 2; SET system_versioning_alter_history = KEEP; ALTER TABLE v ADD b int;
        INSERT INTO v VALUES (2, 3, 4); DELETE FROM v WHERE id = 1; DELETE HISTORY FROM v;
        CREATE TABLE e (id int PRIMARY KEY, s timestamp(6) AS ROW START INVISIBLE, e timestamp(6) AS ROW END INVISIBLE,
          PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING; INSERT INTO e VALUES (1), (2); DELETE FROM e LIMIT 1;
        ALTER TABLE h ADD b blob UNIQUE; INSERT INTO h VALUES (1, 'a', NULL); ALTER TABLE h DROP b;
        SET binlog_alter_two_phase = ON; ALTER TABLE h RENAME COLUMN a TO id, RENAME COLUMN id TO a;
        INSERT INTO h VALUES (2, 'b')""")
    run.start()
    run.has("v", "r id=1 a=1", "u id=1 a=2", "c id=2 a=3 b=4", "d id=1 a=2 b=None")
    run.has("h", "c id=1 a=a b=None", "c a=2 id=b")
    run.equals_snapshot("e")


def test_generated_columns(run: Run) -> None:
    only_on("mysql", run)
    run.start({"include.query": "true"})
    run.stop()
    run.sql("""SET sql_generate_invisible_primary_key = ON, binlog_rows_query_log_events = ON;
        CREATE TABLE t (a int, INDEX ((a + 1)), b int AS (a * 2), c int INVISIBLE); INSERT INTO t (a) VALUES (4);
        DROP TABLE t""")
    run.start()
    run.has("t", "c my_row_id=1 a=4 b=8 c=None")
    assert run.events("t")[0]["source"]["query"] == "INSERT INTO t (a) VALUES (4)"


def test_settings(run: Run) -> None:
    run.sql(f"{T} INSERT INTO t VALUES (1, 'secret', 'secret'); CREATE TABLE private (id int)")
    for wrong, name in [({"database.password": "wrong"}, "Access denied"),
                        ({"gtid.source.includes": "a"}, "gtid.source")]:
        status, body = run.rig.worker.ask("PUT", "/connectors/wrong/config", run.config("wrong", wrong))
        assert status == 400 and name in str(body), body
    run.start({"column.mask.with.5.chars": "settings.t.a", "column.exclude.list": "settings.t.b",
               "table.exclude.list": "settings.private.*", "snapshot.locking.mode": "extended",
               "database.initial.statements": "SET @a = ';;'; SET @b = 1",
               "schema.history.internal.store.only.captured.tables.ddl": "true"})
    run.sql("ALTER TABLE private ADD a int; CREATE TABLE private2 (id int);"
            "INSERT INTO t VALUES (2, 'secret', 'secret')")
    run.has("t", "r id=1 a=*****", "c id=2 a=*****")
    history = str(run.rig.read("history-settings"))
    assert "marks" in history and "private" not in history
    run.start({"snapshot.mode": "always"})
    run.has("t", "r id=1 a=*****", "c id=2 a=*****", "r id=1 a=*****", "r id=2 a=*****")


@pytest.mark.timeout(3600)
def test_upgrade(run: Run) -> None:
    """The previous build stores tables without character sets, and in MySQL position 0 for compressed rows."""
    run.sql(f"{T} ALTER DATABASE `upgrade` CHARACTER SET utf8mb4")
    run.rig.restart_worker(str(builds.previous_release()))
    try:
        run.start()
        run.sql("""CREATE TABLE u (id int PRIMARY KEY, a text, e enum('it''s', 'b\\\\c'), d bit(3) DEFAULT b'101',
            s timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP); ALTER TABLE t ADD c int FIRST""")
        if run.rig.name == "mysql":
            run.sql("SET GLOBAL binlog_transaction_compression = ON")
        run.stop()
    finally:
        run.rig.restart_worker(nodes.Ottla.binary())
    run.sql("""INSERT INTO t VALUES (3, 1, 'ä', 'b'); INSERT INTO u VALUES (1, '北京', 2, 1, FROM_UNIXTIME(1));
        ALTER TABLE u DROP s; CREATE TABLE v (id int PRIMARY KEY, a text);
        INSERT INTO v VALUES (1, '😀'); DROP TABLE v""")
    run.start()
    run.has("t", "c c=3 id=1 a=ä b=b")
    run.has("u", f"c id=1 a=北京 e=b\\c d={base64.b64encode(bytes([1])).decode()} s=1970-01-01T00:00:01Z")
    run.has("v", "c id=1 a=😀")
    assert [it["after"]["id"] for it in run.events("marks")] == list(range(1, run.marks + 1))


def reset_binlog(run: Run) -> None:
    """A binlog file's time of creation has whole seconds, so the new one is made in a later second."""
    run.sql("DO SLEEP(1); RESET " + ("MASTER" if run.rig.name == "mariadb" else "BINARY LOGS AND GTIDS"))


def test_reset_binlog(run: Run) -> None:
    run.sql(T)
    reset_binlog(run)
    run.start()
    run.stop()
    reset_binlog(run)
    run.sql("".join(f"INSERT INTO t (id) VALUES ({key});" for key in range(9)))
    run.put()
    run.fails("the binlog was reset")
    run.start({"snapshot.mode": "when_needed"})
    assert [it["after"]["id"] for it in run.events("t")] == list(range(9))


def test_select_limit(run: Run) -> None:
    run.sql(f"{T} INSERT INTO t (id) SELECT n FROM {BYTES} b; SET GLOBAL sql_select_limit = 200")
    try:
        run.start()
        run.sync()
    finally:
        run.sql("SET GLOBAL sql_select_limit = DEFAULT")
    assert len(run.events("t")) == 256


def test_server_that_does_not_log_changes(rig: Rig) -> None:
    run = Run(rig, "unlogged", ("--binlog-ignore-db=unlogged", "--log-slave-updates=0", "--server-id=77"))
    run.put()
    run.fails("keeps unlogged out of the binlog")
    source = rig.server(())
    if rig.name == "mariadb":
        run.sql(f"CHANGE MASTER TO MASTER_HOST='127.0.0.1', MASTER_PORT={source.port}, MASTER_USER='x'")
    else:
        run.sql(f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='127.0.0.1', SOURCE_PORT={source.port}, SOURCE_USER='x'")
    run.sql("START REPLICA SQL_THREAD")
    run.put()
    until("the replica is noticed", lambda: "log_slave_updates" in run.trace())
    run.delete()


def test_snapshot_resumes(run: Run) -> None:
    """A row that is too large interrupts it. A row that it has written is then deleted."""
    run.sql(f"""CREATE TABLE t (id int PRIMARY KEY, a longtext);
        INSERT INTO t (id) SELECT 1 + a.n * 256 + b.n FROM {BYTES} a, {BYTES} b WHERE a.n < 44;
        UPDATE t SET a = repeat('x', 2000000) WHERE id = 5000""")
    run.put({"max.batch.size": "100"})
    run.fails("producer.override.max.request.size")
    before = len(run.events("t"))
    run.sql("DELETE FROM t WHERE id = 1")
    run.start({"producer.override.max.request.size": "4000000", "producer.override.compression.type": "lz4"})
    later = [(it["op"], (it["after"] or it["before"])["id"]) for it in run.events("t")[before:]]
    assert later == [*(("r", key) for key in range(4001, 44 * 256 + 1)), ("d", 1)]


def test_snapshot_reads_a_replaced_table_again(run: Run) -> None:
    run.sql(f"""CREATE TABLE t (id int PRIMARY KEY, a longtext);
        INSERT INTO t (id) SELECT 1 + a.n * 256 + b.n FROM {BYTES} a, {BYTES} b WHERE a.n < 44;
        UPDATE t SET a = repeat('x', 2000000) WHERE id = 5000""")
    run.put({"max.batch.size": "100"})
    run.fails("producer.override.max.request.size")
    # The catalog's times are in seconds.
    age = "SELECT now() > create_time FROM information_schema.tables WHERE table_schema = database()"
    until("the table is a second old", lambda: "0" not in run.sql(age))
    run.sql("""CREATE TABLE n LIKE t; INSERT INTO n SELECT id, 'new' FROM t; DROP TABLE t; RENAME TABLE n TO t""")
    run.start({"max.batch.size": "200"})
    assert {it["after"]["id"]: it["after"]["a"] for it in run.events("t")} == dict.fromkeys(range(1, 11265), "new")


def test_parallel_snapshot(run: Run) -> None:
    """A row that is too large interrupts it within table a, when b has begun."""
    for name in "abc":
        run.sql(f"""CREATE TABLE {name} (id int PRIMARY KEY, a longtext);
            INSERT INTO {name} (id) SELECT 1 + x.n * 256 + y.n FROM {BYTES} x, {BYTES} y WHERE x.n < 44""")
    run.sql("UPDATE a SET a = repeat('x', 2000000) WHERE id = 11000")
    run.put({"max.batch.size": "100", "snapshot.max.threads": "2"})
    run.fails("producer.override.max.request.size")
    assert run.events("b")
    run.start({"producer.override.max.request.size": "4000000", "producer.override.compression.type": "lz4"})
    # The first mark may be in the snapshot, ahead of another connection's rows. This one follows them all.
    run.sync()
    for name in "abc":
        rows = [it["after"]["id"] for it in run.events(name)]
        assert set(rows) == set(range(1, 44 * 256 + 1)) and len(rows) <= 44 * 256 + 1100


def test_incremental_snapshot_keys(run: Run) -> None:
    run.sql("""CREATE TABLE s (id varchar(64) PRIMARY KEY, type text, data text);
        CREATE TABLE f (id float PRIMARY KEY); INSERT INTO f VALUES (0.1), (0.7), (1.1);
        CREATE TABLE u (id int); INSERT INTO u VALUES (2), (1)""")
    run.start({"snapshot.include.collection.list": f"{run.name}.marks", "signal.data.collection": f"{run.name}.s",
               "incremental.snapshot.chunk.size": "1", "message.key.columns": f"{run.name}.u:id"})
    run.sql("""INSERT INTO s VALUES ('1', 'execute-snapshot', '{"data-collections": [".*[.]f", ".*[.]u"]}')""")
    until("both tables are read", lambda: len(run.events("u")) >= 2, 60)
    run.has("f", "r id=0.1", "r id=0.7", "r id=1.1")
    run.has("u", "r id=1", "r id=2")
