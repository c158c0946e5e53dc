//! Large and odd statements and records get an answer or an error, never a panic.

use sql_syntax::tokenize;
use streams_core::{Header, RawRecord};

use crate::oracle::Random;
use crate::transcript;
use crate::world::{Answer, World};

fn world() -> World {
    let mut world = World::new();
    let with = "WITH (KAFKA_TOPIC='t', FORMAT='JSON', PARTITIONS=1)";
    world
        .execute(&format!("CREATE SOURCE TABLE t (k INT PRIMARY KEY, x INT) {with};"))
        .expect("creates");
    world
}

fn error(world: &mut World, sql: &str) -> String {
    world.execute(sql).err().expect("is rejected")
}

fn count(world: &mut World, sql: &str) -> usize {
    let Ok(Answer::Rows { rows: Some(rows), .. }) = world.execute(sql) else {
        panic!("{sql} fails")
    };
    rows.len()
}

#[test]
fn only_a_plain_lookup_of_one_key_is_prepared() {
    for (sql, prepared) in [
        ("SELECT * FROM t WHERE k = 1;", 1),
        ("SELECT x + 1 FROM t a WHERE a.k=-1 LIMIT 1;", 1),
        ("SELECT * FROM t WHERE k = 4294967297;", 0),
        ("SELECT * FROM t WHERE x = 1;", 0),
        ("SELECT * FROM t WHERE k = 1 OR k = 2;", 0),
        ("SELECT x = 1 FROM t WHERE k = 1;", 0),
        ("SELECT ABS(x) FROM t WHERE k = 1;", 0),
    ] {
        let mut world = world();
        assert_eq!((count(&mut world, sql), world.prepared_lookups), (0, prepared), "{sql}");
    }
}

#[test]
fn a_schema_id_can_be_in_a_header() {
    let mut world = World::new();
    let id = world.registry.register("h-value", "AVRO", r#""string""#, Vec::new());
    let id =
        Header { key: "__value_schema_id".into(), value: Some(vec![0, 0, 0, 0, id as u8].into()) };
    let (value, headers) = (Some("\x04hi".into()), [id].into_iter().collect());
    world.append("h", RawRecord { value, headers, ..RawRecord::default() });
    let with = "WITH (KAFKA_TOPIC='h', VALUE_FORMAT='AVRO', WRAP_SINGLE_VALUE=false)";
    world.execute(&format!("CREATE STREAM h {with};")).expect("creates");
    assert_eq!(count(&mut world, "SELECT * FROM h WHERE ROWVAL = 'hi';"), 1);
}

#[test]
fn subqueries_and_the_types_that_they_nest_are_bounded() {
    let nest = |levels, select: &str| {
        (0..levels).fold("t".to_owned(), |from, _| format!("(SELECT {select} AS x FROM {from})"))
    };
    let mut world = world();
    assert_eq!(count(&mut world, &format!("SELECT * FROM {};", nest(15, "x + 1"))), 0);
    let joins: String =
        (0..16).map(|n| format!(" JOIN (SELECT * FROM t) t{n} ON t.k = t{n}.k")).collect();
    assert!(
        error(&mut world, &format!("SELECT * FROM t{joins} EMIT CHANGES;")).contains("at most 32")
    );
    for select in
        ["STRUCT(a := x, b := x, c := x)", &format!("{}x{}", "ARRAY[".repeat(20), "]".repeat(20))]
    {
        assert!(
            error(&mut world, &format!("SELECT * FROM {};", nest(12, select)))
                .contains("levels or")
        );
    }
}

#[test]
fn a_scan_continues_across_chunks_and_replaces_too_many_alternatives() {
    let mut world = world();
    let with = "WITH (KAFKA_TOPIC='t', FORMAT='JSON')";
    world.execute(&format!("CREATE STREAM s (k INT KEY, x INT) {with};")).expect("creates");
    for (name, window) in [("w", "TUMBLING (SIZE 1 SECOND)"), ("v", "SESSION (1 SECOND)")] {
        world
            .execute(&format!(
                "CREATE TABLE {name} AS SELECT k, COUNT(*) FROM s WINDOW {window} GROUP BY k;"
            ))
            .expect(window);
    }
    for key in 0..2_100 {
        let timestamp = key * 30_000;
        let (key, value) = (Some(key.to_string().into()), Some(r#"{"x":1}"#.into()));
        world.append("t", RawRecord { timestamp, key, value, ..RawRecord::default() });
    }
    world.settle().expect("runs");
    for table in ["t", "w", "v"] {
        assert_eq!(count(&mut world, &format!("SELECT k FROM {table};")), 2_100);
    }
    assert_eq!(count(&mut world, "SELECT k FROM t ORDER BY k DESC LIMIT 1500;"), 1_500);
    let alternatives = vec!["(k = 1 OR k = 2)"; 40].join(" AND ");
    assert_eq!(count(&mut world, &format!("SELECT k FROM t WHERE {alternatives};")), 2);
}

/// Runs the transcripts with a word of some statements replaced by another of the same file.
#[test]
fn mutated_statements_never_panic() {
    for (_, script) in transcript::all() {
        let statements = script.lines().filter_map(|line| line.strip_prefix("> "));
        let words: Vec<_> = statements.flat_map(tokenize).map(|token| token.text).collect();
        for seed in 0..10 {
            let mut random = Random(seed);
            let mutate = |line: &str| match line.strip_prefix("> ") {
                Some(sql) if sql.contains("SELECT") && random.below(2) == 0 => {
                    let mut parts: Vec<_> = sql.split(' ').collect();
                    let at = random.below(parts.len() as u64 - 1) as usize;
                    parts[at] = random.pick(&words);
                    format!("> {}\n", parts.join(" "))
                }
                _ => format!("{line}\n"),
            };
            transcript::Transcript::run(&script.lines().map(mutate).collect::<String>());
        }
    }
}
