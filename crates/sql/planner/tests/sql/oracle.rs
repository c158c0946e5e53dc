//! Generated joins and aggregations over generated input must end with SQLite's result,
//! although their state is restored from the changelogs halfway.
//!
//! Conditions avoid NOT and arithmetic on null, where ksqlDB's logic differs from SQL's.

use rusqlite::Connection;
use rusqlite::types::Value as Lite;
use sql_types::Value;
use streams_core::RawRecord;

use crate::world::{Answer, World};

type Rows = Vec<Vec<Option<i64>>>;

/// SplitMix64.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }

    pub(crate) fn pick<'a, T: AsRef<str>>(&mut self, items: &'a [T]) -> &'a str {
        items[self.below(items.len() as u64) as usize].as_ref()
    }

    fn nullable(&mut self) -> String {
        if self.below(6) == 0 { "null".to_owned() } else { self.below(5).to_string() }
    }

    fn condition(&mut self, columns: &[String], depth: u32) -> String {
        let column = self.pick(columns);
        match self.below(if depth == 0 { 4 } else { 6 }) {
            0 => format!("{column} {} {}", self.pick(&["<", "<=", "=", "<>", ">"]), self.below(5)),
            1 => format!("{column} {} {}", self.pick(&["<", "=", ">="]), self.pick(columns)),
            2 => format!("{column} IS {}NULL", self.pick(&["", "NOT ", "NOT "])),
            3 => format!("{column} IN ({}, {}, {})", self.below(5), self.below(5), self.below(5)),
            _ => {
                let (left, right) =
                    (self.condition(columns, depth - 1), self.condition(columns, depth - 1));
                format!("({left} {} {right})", self.pick(&["AND", "OR", "OR"]))
            }
        }
    }

    fn filter(&mut self, columns: &[String]) -> String {
        if self.below(3) == 0 {
            String::new()
        } else {
            format!("WHERE {}", self.condition(columns, 2))
        }
    }
}

/// Tables `a`, `b`, `c` and streams `s`, `t`, each with a key `k` and the values `x` and `y`.
struct Pair {
    world: World,
    lite: Connection,
    random: Random,
}

fn columns(sources: &[&str]) -> Vec<String> {
    sources
        .iter()
        .flat_map(|source| ["k", "x", "y"].map(|column| format!("{source}.{column}")))
        .collect()
}

impl Pair {
    fn new(seed: u64) -> Self {
        let (mut world, mut random) = (World::new(), Random(seed));
        let lite = Connection::open_in_memory().expect("SQLite");
        for name in ["a", "b", "c", "s", "t"] {
            let (kind, key) = if name < "s" { ("TABLE", "PRIMARY KEY") } else { ("STREAM", "KEY") };
            // A delimited number is also JSON, but the planner must repartition between the two.
            let format = random.pick(&["JSON", "JSON", "DELIMITED"]);
            let with = format!(
                "KAFKA_TOPIC='{name}', KEY_FORMAT='{format}', VALUE_FORMAT='JSON', PARTITIONS=1"
            );
            let create =
                format!("CREATE {kind} {name} (k BIGINT {key}, x BIGINT, y BIGINT) WITH ({with});");
            world.execute(&create).expect("creates");
            lite.execute(&format!("CREATE TABLE {name} (k, x, y, rowtime)"), []).expect("creates");
        }
        Pair { world, lite, random }
    }

    fn feed(&mut self, sources: &[&str]) {
        for step in 0..60 {
            let random = &mut self.random;
            let (name, key, x, y) =
                (random.pick(sources), random.below(5), random.nullable(), random.nullable());
            let timestamp = (step * 10 + random.below(40)) as i64;
            let is_tombstone = random.below(5) == 0;
            if name < "s" {
                self.lite
                    .execute(&format!("DELETE FROM {name} WHERE k = {key}"), [])
                    .expect("deletes");
            }
            if !is_tombstone {
                let insert = format!("INSERT INTO {name} VALUES ({key}, {x}, {y}, {timestamp})");
                self.lite.execute(&insert, []).expect("inserts");
            }
            let value = (!is_tombstone).then(|| format!(r#"{{"x":{x},"y":{y}}}"#).into());
            self.world.append(
                name,
                RawRecord {
                    timestamp,
                    key: Some(key.to_string().into()),
                    value,
                    ..RawRecord::default()
                },
            );
            self.world.settle().expect("runs");
            if step == 30 {
                self.world.fail_over().expect("restores");
            }
        }
    }

    /// Runs `create`, feeds its sources, and compares `pull` with SQLite's `expected`. Returns the rows.
    fn check(&mut self, sources: &[&str], create: &str, pull: &str, expected: &str) -> usize {
        self.world.execute(create).unwrap_or_else(|error| panic!("{create}: {error}"));
        self.feed(sources);
        let Ok(Answer::Rows { rows: Some(rows), .. }) = self.world.execute(pull) else {
            panic!("{pull} fails")
        };
        let number =
            |value: &Value| if let Value::Bigint(number) = value { Some(*number) } else { None };
        let mut actual: Rows =
            rows.iter().map(|row| row.values.iter().map(number).collect()).collect();
        let mut statement = self.lite.prepare(expected).expect(expected);
        let width = statement.column_count();
        let number =
            |value: Lite| if let Lite::Integer(number) = value { Some(number) } else { None };
        let rows =
            statement.query_map([], |row| (0..width).map(|at| row.get(at).map(number)).collect());
        let mut wanted: Rows = rows.expect("queries").collect::<Result<_, _>>().expect("reads");
        actual.sort();
        wanted.sort();
        assert_eq!(actual, wanted, "{create}\n{pull}");
        actual.len()
    }
}

/// Checks many seeds, and that they did not all give empty results.
fn for_seeds(check: impl Fn(&mut Pair) -> usize) {
    let rows: usize = (0..30).map(|seed| check(&mut Pair::new(seed))).sum();
    assert!(rows > 30, "only {rows} rows were compared");
}

#[test]
fn table_joins_agree() {
    for_seeds(|pair| {
        let random = &mut pair.random;
        let (first, key) = match random.below(5) {
            0 => ("JOIN b ON a.k = b.k", "a.k"),
            1 => ("LEFT JOIN b ON b.k = a.k", "a.k"),
            2 => ("RIGHT JOIN b ON a.k = b.k", "b.k"),
            3 => ("JOIN b ON a.x = b.k", "a.k"),
            _ => ("LEFT JOIN b ON a.y = b.k", "a.k"),
        };
        let kind = random.pick(&["", "LEFT", "FULL OUTER"]);
        let rest = format!(
            "a.x ax, b.y b_y, c.x cx FROM a {first} {kind} JOIN c ON {key} = c.k {}",
            random.filter(&columns(&["a", "b", "c"]))
        );
        let (ours, theirs) = if kind == "FULL OUTER" {
            ("ROWKEY", format!("COALESCE({key}, c.k)"))
        } else {
            (key, key.to_owned())
        };
        let create = format!("CREATE TABLE result AS SELECT {ours} id, {rest};");
        pair.check(
            &["a", "b", "c"],
            &create,
            "SELECT * FROM result;",
            &format!("SELECT {theirs}, {rest}"),
        )
    });
}

#[test]
fn table_aggregations_agree() {
    for_seeds(|pair| {
        let random = &mut pair.random;
        let from = format!(
            "(SELECT a.k k, a.x x, b.y y FROM a LEFT JOIN b ON a.x = b.k {}) j",
            random.filter(&columns(&["a", "b"]))
        );
        let from = if random.below(2) == 0 { from } else { "a j".to_owned() };
        let by = random.pick(&["j.x", "j.k, j.y", "j.k % 2"]);
        let having = format!("GROUP BY {by} HAVING COUNT(*) > {}", random.below(2));
        let grouped = by
            .split(", ")
            .map(|key| format!("{key} IS NOT NULL"))
            .collect::<Vec<_>>()
            .join(" AND ");
        let create = format!(
            "CREATE TABLE result WITH (KEY_FORMAT='JSON') AS SELECT {by}, COUNT(*), COUNT(y), SUM(y) FROM {from} {having};"
        );
        let expected = format!(
            "SELECT {by}, COUNT(*), COUNT(y), COALESCE(SUM(y), 0) FROM {from} WHERE {grouped} {having}"
        );
        pair.check(&["a", "b"], &create, "SELECT * FROM result;", &expected)
    });
}

#[test]
fn aggregations_of_aggregations_agree() {
    for_seeds(|pair| {
        let random = &mut pair.random;
        let inner = format!(
            "SELECT k, COUNT(*) n, COUNT(x) m FROM s {} GROUP BY k",
            random.filter(&columns(&["s"]))
        );
        let by = random.pick(&["n % 2", "m % 3", "k % 2"]);
        let select = format!(
            "SELECT {by}, COUNT(*), SUM(n) FROM ({inner}) GROUP BY {by} HAVING COUNT(*) <> 0"
        );
        pair.check(
            &["s"],
            &format!("CREATE TABLE result AS {select};"),
            "SELECT * FROM result;",
            &select,
        )
    });
}

#[test]
fn stream_joins_agree() {
    for_seeds(|pair| {
        let random = &mut pair.random;
        let (left, right) = (random.pick(&["s.k", "s.x"]), random.pick(&["t.k", "t.y"]));
        let (before, after) = (random.below(100), random.below(100));
        let filter = random.filter(&columns(&["s", "t"]));
        let select =
            format!("SELECT {left} id, s.y sy, t.x tx, s.rowtime st, t.rowtime tt FROM s JOIN t");
        let within = format!("WITHIN ({before} MILLISECONDS, {after} MILLISECONDS)");
        let create =
            format!("CREATE STREAM result AS {select} {within} ON {left} = {right} {filter};");
        let near = format!("t.rowtime BETWEEN s.rowtime - {before} AND s.rowtime + {after}");
        pair.check(
            &["s", "t"],
            &create,
            "SELECT * FROM result;",
            &format!("{select} ON {left} = {right} AND {near} {filter}"),
        )
    });
}

#[test]
fn windowed_aggregations_and_their_look_ups_agree() {
    for_seeds(|pair| {
        let random = &mut pair.random;
        let (advance, by) = (20 + random.below(100), random.pick(&["k", "x"]));
        let size = advance + random.below(2) * random.below(200);
        let filter = random.condition(&columns(&["s"]), 1);
        let window =
            format!("WINDOW HOPPING (SIZE {size} MILLISECONDS, ADVANCE BY {advance} MILLISECONDS)");
        let functions = "COUNT(*) n, MIN(y) low, MAX(y) high";
        let create = format!(
            "CREATE TABLE result AS SELECT {by} id, {functions} FROM s {window} WHERE {filter} GROUP BY {by};"
        );
        let mut bound = || {
            let (column, operator) = (
                random.pick(&["WINDOWSTART", "WINDOWEND"]),
                random.pick(&["<", "<=", ">", ">=", "<>"]),
            );
            format!(
                "(id IN ({}, {}) AND {column} {operator} {})",
                random.below(5),
                random.below(5),
                advance * random.below(8)
            )
        };
        let look_up = format!("WHERE {} OR {}", bound(), bound());
        let starts = format!(
            "WITH RECURSIVE w(start) AS (SELECT 0 UNION ALL SELECT start + {advance} FROM w WHERE start < 700)"
        );
        let expected = format!(
            "{starts} SELECT * FROM (SELECT {by} id, start WINDOWSTART, start + {size} WINDOWEND, {functions} FROM s, w \
             WHERE rowtime >= start AND rowtime < start + {size} AND {by} IS NOT NULL AND {filter} GROUP BY {by}, start) {look_up}"
        );
        pair.check(&["s"], &create, &format!("SELECT * FROM result {look_up};"), &expected)
    });
}
