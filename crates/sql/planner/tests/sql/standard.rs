//! The stored commands of standard SQL, on this release and on others.
//!
//! `commands_v3.jsonl` has the commands of [`STATEMENTS`] as version 3 first stored them. Never
//! record a line again to make a test pass: existing views would stop. `UPDATE_TRANSCRIPTS=1` only
//! appends those of new statements.

use std::path::Path;

use serde_json::Value as Json;
use sql::Plan;
use sql::standard::Request;
use sql_binder::{Dialect, Parameters};
use sql_scalar::Env;
use streams_core::RawRecord;

use crate::replay::replay;
use crate::world::World;

pub(crate) const STORED: &str = include_str!("commands_v3.jsonl");

const STATEMENTS: &[&str] = &[
    "CREATE TABLE t (id int PRIMARY KEY, g text DEFAULT 'a', n numeric CHECK (n > 0), at timestamptz)",
    "CREATE VIEW v AS SELECT * FROM t WHERE n > 1",
    "ALTER TABLE t ADD COLUMN later bool",
    "CREATE MATERIALIZED VIEW sums WITH (format = 'avro', parallelism = 2) AS \
     SELECT at::date, sum(n), max(n), count(DISTINCT g), string_agg(g, ',' ORDER BY id) FROM v GROUP BY 1",
    "CREATE MATERIALIZED VIEW joined AS SELECT g, page FROM t LEFT JOIN clicks USING (id) \
     WHERE EXISTS (SELECT FROM t o WHERE o.g = t.g AND o.n > t.n)",
    "CREATE MATERIALIZED VIEW ranked AS \
     SELECT id, lag(n) OVER (PARTITION BY g ORDER BY id) FROM t ORDER BY n, id LIMIT 3",
    "CREATE MATERIALIZED VIEW pages AS SELECT page FROM clicks UNION ALL SELECT upper(page) FROM clicks",
    "CREATE VIEW gone AS SELECT 1",
    "DROP VIEW gone",
];

fn defined() -> World {
    let mut world = World::new();
    let value = Some(r#"{"id": 1, "page": "home"}"#.into());
    world.append("clicks", RawRecord { value, ..RawRecord::default() });
    define(world, STATEMENTS)
}

pub(crate) fn define(mut world: World, statements: &[&str]) -> World {
    let zone = "Asia/Tokyo";
    let env = &Env::default().with_zone(zone).expect("a zone");
    for text in statements {
        let parsed = &sql_binder::parse(text, Dialect::Postgres).expect(text).expect(text);
        let request = Request { parsed, parameters: Parameters::None, env, zone, system: None };
        let plan = world.with_facts(|planner| planner.plan_command(&request)).expect(text);
        let Plan::Command(plan) = plan else { panic!("{text} is not a command") };
        world.commit(plan).expect(text);
    }
    world
}

#[test]
fn stored_views_keep_their_columns_topics_and_state_layouts() {
    let world = defined();
    if std::env::var_os("UPDATE_TRANSCRIPTS").is_some() {
        let new = world.commands.iter().skip(STORED.lines().count()).map(String::as_str);
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/sql/commands_v3.jsonl");
        let lines: Vec<_> = STORED.lines().chain(new).collect();
        return std::fs::write(path, lines.join("\n") + "\n").expect("writes");
    }
    assert_eq!(STORED.lines().count(), STATEMENTS.len());
    let catalog = replay(STORED.lines(), &World::new()).expect("replays");
    // The stored views have no revision, and do not say which columns they read.
    let as_stored =
        |it: &String| it.replace(r#","revision":2"#, "").replace("read_columns", "ignored");
    let new: Vec<_> = world.commands.iter().map(as_stored).collect();
    let new = replay(new.iter().map(String::as_str), &World::new()).expect("replays");
    assert!(catalog.views().eq(new.views()));
    assert_eq!(catalog.queries().count(), 4);
    for query in catalog.queries() {
        query.plan().expect("the same plan").topology(&world.hooks()).expect("a topology");
    }
}

#[test]
fn a_view_whose_state_would_change_fails_alone() {
    let mut world = World::new();
    world.commands = STORED.lines().map(str::to_owned).collect();
    world.commands[3] = world.commands[3].replace("count(DISTINCT g)", "count(g)");
    let catalog = replay(world.commands.iter().map(String::as_str), &world).expect("replays");
    let failed: Vec<_> = catalog.queries().filter_map(|query| query.plan().err()).collect();
    assert!(
        matches!(&failed[..], [only] if only.to_string().contains("another layout")),
        "{failed:?}"
    );
}

/// The second file has the commands that commit 249c2969 wrote for views with each kind of call.
#[test]
fn migrated_and_new_views_do_not_depend_on_their_texts() {
    let world = defined();
    let new = world.commands.join("\n");
    for (stored, count) in
        [(STORED, 4), (include_str!("commands_without_plans.jsonl"), 3), (new.as_str(), 0)]
    {
        let mut catalog = replay(stored.lines(), &world).expect("replays");
        let (before, migrations) = (catalog.clone(), catalog.migrations());
        assert_eq!(migrations.len(), count);
        // As for a binder that no longer accepts them.
        let garbled = |text: &str| text.replace("SELECT", "?");
        let mut later = replay(garbled(stored).lines(), &world).expect("replays");
        assert_eq!(later.queries().filter(|it| it.plan().is_err()).count(), count);
        for command in migrations {
            let text = garbled(&serde_json::to_string(&command).expect("JSON"));
            later.migrate(&serde_json::from_str(&text).expect("a command"), &world.host);
            catalog.migrate(&command, &world.host);
        }
        assert!(catalog.migrations().is_empty());
        assert!(catalog.queries().zip(before.queries()).all(|(new, old)| new.is_same(old)));
        for (loaded, planned) in later.queries().zip(before.queries()) {
            loaded.plan().expect("loads").topology(&world.hooks()).expect("a topology");
            assert_eq!(loaded.explain().execution_plan, planned.explain().execution_plan);
        }
    }
}

#[test]
fn a_new_stream_cannot_hide_the_one_that_a_view_reads() {
    let create = |name: &str| {
        format!("CREATE STREAM {name} (x INT) WITH (KAFKA_TOPIC='x', FORMAT='JSON', PARTITIONS=1);")
    };
    let mut world = World::new();
    world.execute(&create("s")).expect("a stream");
    let mut world = define(world, &["CREATE VIEW v AS SELECT x FROM s"]);
    assert!(world.execute(&create("`s`")).is_err_and(|error| error.contains("would hide S")));
}

fn forget_new_fields(json: &mut Json) {
    if let Json::Object(members) = json {
        members.retain(|name, _| !["standard", "declarations", "maintenance"].contains(&&**name));
        members.values_mut().for_each(forget_new_fields);
    } else if let Json::Array(items) = json {
        items.iter_mut().for_each(forget_new_fields);
    }
}

#[test]
fn a_server_that_ignores_the_new_fields_reserves_the_names_and_uses_nothing() {
    let mut world = defined();
    world.execute("CREATE TABLE copy AS SELECT id, g FROM t;").expect("reads the table");
    let commands = world.commands.iter().map(|stored| {
        let mut command: Json = serde_json::from_str(stored).expect("JSON");
        let version = if stored.contains("has_epochs") { 4 } else { 3 };
        assert_eq!(command["version"], version, "{stored}");
        forget_new_fields(&mut command);
        command.to_string()
    });
    let (commands, mut old): (Vec<_>, _) = (commands.collect(), World::new());
    old.catalog = replay(commands.iter().map(String::as_str), &old).expect("replays");
    for (statement, reason) in [
        ("INSERT INTO t (id) VALUES (1);", "are unknown"),
        ("SELECT * FROM sums EMIT CHANGES;", "are unknown"),
        ("CREATE STREAM t (x INT) WITH (KAFKA_TOPIC='x', FORMAT='JSON');", "already exists"),
        ("DROP TABLE t;", "MV_SUMS_3"),
    ] {
        let error = old.execute(statement).err().expect(statement);
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn only_a_statement_that_names_its_fields_reads_a_topic_by_its_subject() {
    for (statement, uses_subject) in [
        ("CREATE VIEW v AS SELECT * FROM bare", false),
        ("CREATE VIEW v AS SELECT length(value) FROM bare", false),
        ("CREATE VIEW v AS SELECT n FROM bare", true),
        ("CREATE TABLE t (n int) WITH (topic = 'bare')", true),
    ] {
        let mut world = World::new();
        let schema = "syntax = \"proto3\"; message M { int32 n = 1; }";
        world.registry.register("bare-value", "PROTOBUF", schema, Vec::new());
        world.append("bare", RawRecord { value: Some("\x08\x07".into()), ..RawRecord::default() });
        let stored = define(world, &[statement]).commands.concat();
        assert_eq!(stored.contains("unframed"), uses_subject, "{statement}");
        assert!(uses_subject || !stored.contains("bare-value"), "{statement}");
    }
}

#[test]
fn a_field_of_one_subject_does_not_change_the_columns_of_another_topic() {
    for (field, query, by_subject) in [
        ("m", "SELECT a.n, b.* FROM a, b", 1),
        ("m", "SELECT n, m FROM a, b", 2),
        ("n", "SELECT n FROM a WHERE n IN (SELECT n FROM b)", 2),
    ] {
        let mut world = World::new();
        for (topic, field) in [("a", "n"), ("b", field)] {
            let schema = format!("syntax = \"proto3\"; message M {{ int32 {field} = 1; }}");
            world.registry.register(&format!("{topic}-value"), "PROTOBUF", &schema, Vec::new());
            world.append(
                topic,
                RawRecord { value: Some("\x08\x07".into()), ..RawRecord::default() },
            );
        }
        let statement = format!("CREATE VIEW v AS {query}");
        let stored = define(world, &[statement.as_str()]).commands.concat();
        assert_eq!(stored.matches("unframed").count(), by_subject, "{stored}");
    }
}

#[test]
fn the_shown_create_has_what_alter_has_set_and_changes_nothing() {
    let query = "AS SELECT g, count(*) AS n FROM t GROUP BY g";
    for (options, shown) in [
        ("", " WITH (dead_letter_topic = 'new')"),
        (" WITH (parallelism = '2')", " WITH (parallelism = '2', dead_letter_topic = 'new')"),
        (" WITH (DEAD_LETTER_TOPIC='old')", " WITH (DEAD_LETTER_TOPIC='new')"),
    ] {
        let create = |options| format!("CREATE OR REPLACE MATERIALIZED VIEW m{options} {query}");
        let alter = "ALTER MATERIALIZED VIEW m SET (dead_letter_topic = 'new')";
        let world = define(World::new(), &[STATEMENTS[0], &create(options), alter]);
        let text = world.catalog.create_statement(world.catalog.declaration("M").expect("m"));
        assert_eq!(text, create(shown));

        let parsed = &sql_binder::parse(&text, Dialect::Postgres).expect("parses").expect("one");
        let env = &Env::default();
        let zone = "Asia/Tokyo";
        let request = Request { parsed, parameters: Parameters::None, env, zone, system: None };
        let plan = world.with_facts(|planner| planner.plan_command(&request));
        assert!(matches!(plan, Ok(Plan::Unchanged(_))), "{text}");
    }
}
