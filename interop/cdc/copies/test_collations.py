"""Captured text compares as in its source: each answer is the database's, or an error that says what to write."""

import random
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from collation_weights import CHARACTERS, compile_locale
from copy_rig import NAME, Database, Rig
from test_sql import Sql, connect

from harness.databases import start_binlog_source
from harness.eventually import eventually
from harness.servers import LOOPBACK

pytestmark = pytest.mark.requires("PostgreSQL")

WORDS = ["apple", "Apple", "APPLE ", "Äpple", "Banana", "banana", "a b", "ab", "a-b", "a_b", "2 A", "2a", "10",
         "Straße", "strasse", "São Paulo", "SAO PAULO", "Ørsted", "Łódź", "Ωμέγα", "яблоко", "Яблоко", "中文",
         "ann@x", "Ann@X", "", "a\n"]
#: For both kinds of databases. `{}` is the column. Where texts are equal, a database may show any of them.
QUERIES = [
    "SELECT id FROM t ORDER BY {0}, id",
    "SELECT id FROM t WHERE {0} IS NOT NULL ORDER BY {0} DESC, id LIMIT 7",
    "SELECT id FROM t ORDER BY concat({0}, 'x'), id",
    "SELECT id FROM t WHERE id < 20 ORDER BY coalesce(lower({0}), 'M'), id",
    "SELECT id FROM t WHERE {0} = 'APPLE' OR {0} IN ('sao paulo', 'STRASSE', 'ann@x') ORDER BY id",
    "SELECT id FROM t WHERE {0} BETWEEN 'ab' AND 'Banana' ORDER BY id",
    "SELECT id FROM t WHERE {0} LIKE 'a%' OR {0} LIKE '_AO %' OR {0} LIKE 'A\\_B' ORDER BY id",
    "SELECT id FROM t WHERE CASE {0} WHEN 'BANANA' THEN 1 END = 1 OR nullif({0}, 'apple') IS NULL ORDER BY id",
    "SELECT min(id), count(*) FROM t GROUP BY {0} ORDER BY 1",
    "SELECT count(DISTINCT {0}) FROM t",
    "SELECT count(*) FROM (SELECT {0} FROM t UNION SELECT upper({0}) FROM t WHERE id < 9) it",
    "SELECT a.id, count(*) FROM t a JOIN t b ON a.{0} = b.{0} GROUP BY a.id ORDER BY 1",
    "SELECT id FROM t a WHERE id < 30 AND EXISTS (SELECT 1 FROM t b WHERE b.{0} > a.{0} AND b.id = 5) ORDER BY id",
    "SELECT id FROM t WHERE {0} IN (SELECT {0} FROM t WHERE id IN (0, 15)) ORDER BY id",
    """SELECT id FROM t WHERE {0} IN (SELECT max({0}) FROM t WHERE id < 9 UNION SELECT min({0}) FROM t WHERE id < 5)
       ORDER BY 1""",
    "SELECT id FROM t WHERE greatest({0}, 'B') = {0} ORDER BY id",
    "SELECT id, rank() OVER (ORDER BY {0}), count(*) OVER (PARTITION BY {0}) FROM t ORDER BY id",
    "SELECT id FROM (SELECT id, {0} AS own, max({0}) OVER (ORDER BY id) AS m FROM t) it WHERE own = m ORDER BY id",
]
POSTGRES_QUERIES = [
    'SELECT id FROM t ORDER BY {0} COLLATE "C", id',
    "SELECT id FROM t WHERE {0} = 'APPLE' COLLATE \"C\" OR {0}::text COLLATE \"C\" < 'B' ORDER BY id",
    "SELECT id FROM t WHERE {0}::text = 'apple' OR {0}::text > 'я' ORDER BY id",
    "SELECT id FROM t WHERE {0} > ALL ('{{a,B}}') OR {0} = ANY ('{{APPLE,x}}') ORDER BY id",
    "SELECT id FROM t WHERE ({0}, id) > ('apple', 1) ORDER BY id",
    "SELECT string_agg(id::text, ',' ORDER BY {0}, id) FROM t",
    "SELECT DISTINCT ON ({0}) id FROM t ORDER BY {0}, id DESC",
    "SELECT id FROM t ORDER BY to_jsonb({0}) ->> 0, CASE WHEN id % 2 = 0 THEN 'a' ELSE 'B' END, id",
    "SELECT count(*) FROM (SELECT {0} FROM t EXCEPT SELECT {0} FROM t WHERE id % 2 = 0) it",
    "SELECT count(*) FROM t GROUP BY ROLLUP ({0}) ORDER BY 1",
]


def texts(alphabet: list[str]) -> list[str]:
    """Known words, each character of the alphabet, and texts that differ only in what counts last."""
    draw = random.Random(1)
    found = [it for it in WORDS if set(it) <= set(alphabet)] + alphabet
    for _ in range(150):
        letters = draw.choices([*draw.sample(alphabet, 2), *"aAé1 -"], k=draw.randint(2, 5))
        found += ["".join(draw.sample(letters, len(letters))) for _ in range(3)]
    return found


#: Han and emoji are in long runs, so some of them stand for all.
ALPHABET = [it for it in CHARACTERS if ord(it) < 0x4E00 or ord(it) % 97 == 0]


@pytest.fixture
def english(stack: ExitStack, directory: Path, binary: Path, monkeypatch: pytest.MonkeyPatch) -> Rig:
    """Its source has the collation that most servers on Linux have."""
    compile_locale(directory / "locales", "en_US")
    monkeypatch.setenv("LOCPATH", str(directory / "locales"))
    rig = Rig(stack, directory, {})
    rig.source = Database(stack, rig.postgres, "english", "TEMPLATE template0 LOCALE 'en_US.UTF-8'")
    return rig


def fill(rig: Rig, columns: str, values: list[str]) -> Sql:
    rig.source(f"CREATE EXTENSION citext; CREATE TABLE t (id int PRIMARY KEY, {columns})")
    with rig.source.connection.cursor().copy("COPY t FROM STDIN") as copy:
        for number, value in enumerate(values):
            copy.write_row([number, *[value] * (columns.count(",") + 1)])
    rig.create()
    sql = connect(rig)
    eventually("the rows", lambda: sql("SELECT count(*) FROM t"), [(len(values),)])
    return sql


@pytest.mark.requires("localedef")
def test_queries_of_postgresql(english: Rig):
    columns = {"own": "text", "padded": "char(12)", "icu": 'varchar(12) COLLATE "en-US-x-icu"', "c": 'text COLLATE "C"',
               "mail": "citext"}
    sql = fill(english, ", ".join(map(" ".join, columns.items())), texts(ALPHABET))
    for column in columns:
        for query in (it.format(column) for it in QUERIES + POSTGRES_QUERIES):
            assert sql(query) == english.source(query), query
    for query in ("SELECT min(own), max(own), min(icu) FROM t WHERE id < 9",
                  "SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY own) FROM t WHERE id < 9",
                  "SELECT string_agg(DISTINCT own, '|') FROM t", "SELECT id FROM t ORDER BY ARRAY[own, 'a'], id",
                  "SELECT upper(icu), lower(icu), icu ILIKE 'ä%' FROM t WHERE id < 400 ORDER BY id",
                  "SELECT a.id, b.id FROM t a JOIN t b ON a.mail = b.own ORDER BY 1, 2"):
        assert sql(query) == english.source(query), query


@pytest.mark.requires("localedef")
def test_a_view_keeps_the_collations_of_its_columns(english: Rig):
    sql = fill(english, "own text, mail citext", ["apple", "Banana", "Apple"])
    views = {"latest": "SELECT id, own FROM t ORDER BY own DESC LIMIT 2", "lowest": "SELECT min(own) AS own FROM t",
             "plain": 'SELECT id, own COLLATE "C" AS own FROM t', "mails": "SELECT mail, count(*) FROM t GROUP BY mail"}
    for name, query in views.items():
        sql(f"CREATE MATERIALIZED VIEW {name} AS {query}")
        english.source(f"CREATE VIEW {name} AS {query}")
    assert ("mail", "text", "true") in sql("DESCRIBE mails")
    english.restart_node()
    sql = connect(english)
    english.source("INSERT INTO t VALUES (3, 'cherry', 'APPLE'), (4, 'Äpfel', 'x'); DELETE FROM t WHERE id = 0")
    for query in ("SELECT id FROM latest ORDER BY own", "TABLE lowest", "SELECT id FROM plain ORDER BY own",
                  "SELECT count FROM mails WHERE mail = 'aPPle'"):
        eventually(query, lambda query=query: sql(query), english.source(query), 45)


DOMAINS = "CREATE DOMAIN code AS char(8); CREATE DOMAIN email AS citext;"
DOMAIN_QUERIES = ("SELECT id, length(code) FROM {} WHERE code = 'apple'", "SELECT id FROM {} WHERE email = 'BANANA'")


def test_char_and_citext_in_domains_and_arrays(rig: Rig):
    rig.source(f"""CREATE EXTENSION citext; {DOMAINS}
        CREATE TABLE t (id int PRIMARY KEY, code code, email email, codes char(8)[], emails citext[]);
        INSERT INTO t SELECT n, it, it, ARRAY[it], ARRAY[it]
        FROM unnest('{{apple,Banana}}'::text[]) WITH ORDINALITY u (it, n)""")
    rig.create()
    sql = connect(rig)
    for query in (*DOMAIN_QUERIES, "SELECT id, length(codes[1]) FROM {} WHERE 'apple' = ANY (codes)",
                  "SELECT id FROM {} WHERE 'BANANA' = ANY (emails)"):
        eventually(query, lambda query=query: sql(query.format("t")), rig.source(query.format("t")))


def test_what_cannot_be_compared_as_in_the_source_is_rejected(rig: Rig):
    rig.source("CREATE COLLATION blind (provider = icu, locale = 'und-u-ks-level1', deterministic = false)")
    columns = 'swedish text COLLATE "sv-x-icu", blind text COLLATE blind, icu text COLLATE "und-x-icu", mail citext'
    sql = fill(rig, columns, ["Öl", "zon", "ol", "e\u0301"])
    for condition in ("swedish < 'x'", "blind = 'ol'", "icu < swedish", "mail ~ 'Z'", "icu < 'x'"):
        assert 'COLLATE "C"' in sql.error(f"SELECT id FROM t WHERE {condition}"), condition
    assert "sv-x-icu" in sql.error("CREATE MATERIALIZED VIEW v AS SELECT max(swedish) FROM t")
    for condition in ("swedish = 'ol'", "swedish LIKE 'z%'", "swedish COLLATE \"C\" < 'x'",
                      "blind = 'ol' COLLATE \"C\"", "icu = 'zon'", "mail ~* 'Z'",
                      'swedish COLLATE "C" IN (SELECT blind FROM t WHERE id = 2)'):
        query = f"SELECT id FROM t WHERE {condition} ORDER BY id"
        assert sql(query) == rig.source(query), query


CASES = "SELECT id, upper({0}), lower({0}), {0} ILIKE 'ä%', {0} ~* 'AP' FROM t ORDER BY id"


def test_letter_case_follows_the_collation(rig: Rig):
    """The database has the collation "C"."""
    columns = 'own text, padded char(9), mail citext, icu text COLLATE "und-x-icu", turkish text COLLATE "tr-x-icu"'
    sql = fill(rig, columns, ["Äpple", "äpple", "APPLE", "Straße", "Iiİı"])
    queries = [CASES.format(it) for it in ("own", "padded", "mail", "icu", 'icu COLLATE "C"', 'turkish COLLATE "C"')]
    for query in [*queries, "SELECT id FROM t WHERE mail IN ('äPPLE', 'apple') ORDER BY id"]:
        assert sql(query) == rig.source(query), query
    for call in ("upper(turkish)", "turkish ILIKE 'i%'", "initcap(own)"):
        assert "pg_c_utf8" in sql.error(f"SELECT {call} FROM t"), call
    assert sql("SELECT upper(own COLLATE pg_c_utf8) FROM t WHERE id = 1") == [("ÄPPLE",)]


JSON = "org.apache.kafka.connect.json.JsonConverter"
PLAIN_JSON = {"key.converter": JSON, "value.converter": JSON, "key.converter.schemas.enable": "false",
              "value.converter.schemas.enable": "false"}


@pytest.mark.requires("localedef")
def test_a_cdc_topic_of_postgresql_outside_a_copy(english: Rig):
    english.source(f"CREATE EXTENSION citext; {DOMAINS}")
    english.source("""CREATE TYPE size AS ENUM ('small', 'large');
        CREATE TABLE t (id int PRIMARY KEY, own text, c text COLLATE "C", mail citext, size size, ch char(8),
                        code code, email email);
        INSERT INTO t SELECT n, it, it, it, 'small', it, it, it
        FROM unnest('{apple,Banana,Äpple}'::text[]) WITH ORDINALITY u (it, n)""")
    english.cluster.connectors("PUT", "cdc/config", PLAIN_JSON | english.source_connector("cdc"))
    sql = connect(english, "ottla")
    for query in ("SELECT id FROM {} ORDER BY own", "SELECT id FROM {} ORDER BY c",
                  "SELECT lower(c) FROM {} ORDER BY id", "SELECT id FROM {} WHERE mail = 'BANANA'",
                  "SELECT id, length(ch) FROM {} WHERE ch = 'apple'", *DOMAIN_QUERIES):
        eventually(query, lambda query=query: sql(query.format("cdc.public.t")), english.source(query.format("t")))
    assert "enum" in sql.error("SELECT id FROM cdc.public.t ORDER BY size")


@pytest.mark.requires("mariadbd")
def test_a_cdc_topic_of_mariadb_outside_a_copy(rig: Rig):
    rig.mariadb.query("""CREATE TABLE t (id int PRIMARY KEY, country varchar(9), code varchar(9) COLLATE utf8mb4_bin)
        CHARSET utf8mb4; INSERT INTO t VALUES (1, 'Brazil', 'br'), (2, 'BRAZIL', 'BR'), (3, 'argentina', 'ar')""")
    rig.cluster.connectors("PUT", "cdc/config", rig.mariadb.connector("cdc", rig.cluster.node.bootstrap))
    sql = connect(rig, "ottla")
    for query in ("SELECT id FROM {} WHERE country = 'brazil' ORDER BY id", "SELECT id FROM {} WHERE code = 'br'",
                  "SELECT min(country) FROM {}"):
        expected = rig.mariadb.query(query.format("t")).splitlines()
        eventually(query, lambda query=query: as_text(sql(query.format("cdc.shop.t"))), expected)


def as_text(rows: list[tuple[Any, ...]]) -> list[str]:
    return ["\t".join(map(str, row)) for row in rows]


@pytest.mark.parametrize(("kind", "collations"), [
    pytest.param("mariadb",
                 "utf8mb4_general_ci utf8mb4_unicode_ci utf8mb4_unicode_520_ci utf8mb4_uca1400_ai_ci utf8mb4_bin",
                 marks=pytest.mark.requires("mariadbd"), id="mariadb"),
    pytest.param("mariadb", "latin1_swedish_ci latin1_bin", marks=pytest.mark.requires("mariadbd"), id="latin1"),
    pytest.param("mysql", "utf8mb4_0900_ai_ci utf8mb4_general_ci utf8mb4_unicode_ci utf8mb4_0900_bin",
                 marks=pytest.mark.requires("micromamba"), id="mysql"),
])
def test_queries_of_mysql(rig: Rig, kind: str, collations: str):
    server, names = start_binlog_source(rig.stack, rig.directory, kind), collations.split()
    is_latin = collations.startswith("latin1")
    alphabet = [it for it in ALPHABET if not is_latin or it.encode("cp1252", "ignore")]
    # MySQL's `=` ignores these spaces at the end in `unicode_ci`, but the hash of its GROUP BY does not.
    values = texts([it for it in alphabet if kind != "mysql" or it not in "\xa0\u3000"])
    rows = (f"({number}" + f", _utf8mb4 X'{it.encode().hex()}'" * len(names) + ")" for number, it in enumerate(values))
    columns = ", ".join(f"c_{it} varchar(12) COLLATE {it}" for it in names)
    server.query(f"CREATE TABLE t (id int PRIMARY KEY, {columns}); INSERT INTO t VALUES {', '.join(rows)}")
    rig.copy(f"create {NAME} {kind}://cdc:cdc@{LOOPBACK}:{server.port}/shop {rig.target.url}")
    sql = connect(rig)
    eventually("the rows", lambda: sql("SELECT count(*) FROM t"), [(len(values),)])
    for name in names:
        for query in (it.format(f"c_{name}") for it in QUERIES):
            assert as_text(sql(query)) == server.query(query).splitlines(), query


@pytest.mark.requires("mariadbd")
def test_enums_and_later_columns_of_mariadb(rig: Rig):
    source = rig.mariadb.query
    source("""CREATE TABLE t (id int PRIMARY KEY, size enum('small', 'Medium', 'large'), tags set('b', 'a'),
        turkish varchar(9) COLLATE utf8mb4_turkish_ci);
        INSERT INTO t VALUES (1, 'large', 'a', 'I'), (2, 'small', 'b', 'i'), (3, 'Medium', 'b,a', 'x')""")
    rig.copy(f"create {NAME} {rig.mariadb_url} {rig.target.url}")
    # No statement names the collation of these.
    source("ALTER TABLE t ADD country varchar(9) CHARSET utf8mb4; UPDATE t SET country = 'Brazil' WHERE id < 3")
    sql = connect(rig)
    for query in ("SELECT id FROM t WHERE country = 'BRAZIL ' ORDER BY id", "SELECT id FROM t ORDER BY size",
                  "SELECT size, count(*) FROM t GROUP BY size ORDER BY size DESC", "SELECT min(size), max(size) FROM t",
                  "SELECT id FROM t WHERE size < 'SMALL' OR size = 'MEDIUM' ORDER BY id",
                  "SELECT id FROM t WHERE lower(country) = 'brazil' ORDER BY id"):
        eventually(query, lambda query=query: as_text(sql(query)), source(query).splitlines())
    assert "SET" in sql.error("SELECT id FROM t ORDER BY tags")
    for condition in ("turkish = 'i'", "lower(turkish) = 'i'"):
        assert "utf8mb4_turkish_ci" in sql.error(f"SELECT id FROM t WHERE {condition}")
