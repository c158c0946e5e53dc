//! Stored commands give the same catalog and topologies on another node, and in later releases.

use std::fmt::Write;

use sql::{Catalog, Command, Error};

use crate::transcript::{self, Transcript};
use crate::world::World;

fn describe(catalog: &Catalog, world: &World) -> String {
    let mut text = String::new();
    for source in catalog.sources() {
        writeln!(text, "{source:?}").expect("writes");
    }
    for query in catalog.queries() {
        let query = query.plan().expect("a plan");
        let topology = query.topology(&world.hooks()).expect("a topology").describe();
        writeln!(
            text,
            "{} {:?} {}\n{topology}",
            query.id,
            query.streams_properties,
            catalog.is_paused(&query.id)
        )
        .expect("writes");
    }
    text
}

pub(crate) fn replay<'a>(
    commands: impl IntoIterator<Item = &'a str>,
    world: &World,
) -> Result<Catalog, Error> {
    let mut catalog = Catalog::default();
    for stored in commands {
        catalog.apply(&serde_json::from_str::<Command>(stored).expect(stored), &world.host)?;
    }
    Ok(catalog)
}

#[test]
fn every_transcript_replays_without_broker_or_registry() {
    for (path, script) in transcript::all() {
        let (first, second) = (Transcript::run(&script).world, World::new());
        let replayed = replay(first.commands.iter().map(String::as_str), &second).expect("replays");
        assert_eq!(
            describe(&replayed, &second),
            describe(&first.catalog, &first),
            "{}",
            path.display()
        );
    }
}

/// As version 1 stores them, without the settings that these statements do not read.
const VERSION_1: [&str; 3] = [
    r#"{"version":1,"sequence":0,"statement":"CREATE STREAM visits (page STRING, user STRING) WITH (KAFKA_TOPIC='visits', FORMAT='JSON');",
        "settings":{},"facts":{"topics":{"visits":{"partitions":3,"replicas":1,"retention_ms":null}}},"schema_ids":{}}"#,
    r#"{"version":1,"sequence":1,"statement":"CREATE TABLE users (name STRING PRIMARY KEY, city STRING) WITH (KAFKA_TOPIC='users', FORMAT='JSON');",
        "settings":{},"facts":{"topics":{"users":{"partitions":3,"replicas":1,"retention_ms":null}}},"schema_ids":{}}"#,
    r#"{"version":1,"sequence":2,"statement":"CREATE TABLE cities AS SELECT city, COUNT(*) n FROM visits JOIN users ON user = name GROUP BY city;",
        "settings":{"ksql.output.topic.name.prefix":"web-"},"facts":{"topics":{"web-CITIES":null,
        "users":{"partitions":3,"replicas":1,"retention_ms":null},"visits":{"partitions":3,"replicas":1,"retention_ms":null}}},
        "schema_ids":{}}"#,
];

#[test]
fn version_1_keeps_its_query_ids_and_internal_topics() {
    let world = World::new();
    let catalog = replay(VERSION_1, &world).expect("replays");
    assert_eq!(catalog.source("CITIES").expect("the sink").topic, "web-CITIES");
    let query = catalog.query("CTAS_CITIES_2").expect("the query").plan().expect("a plan");
    let metadata = query.topology(&world.hooks()).expect("a topology").metadata("app");
    let mut topics = Vec::new();
    for subtopology in &metadata.subtopologies {
        topics.extend(subtopology.sources.iter().map(|source| source.topic.to_string()));
        topics.extend(
            subtopology
                .stores
                .iter()
                .filter_map(|store| Some(store.changelog.as_ref()?.name.to_string())),
        );
    }
    topics.sort();
    let expected = [
        "app-Aggregate-4-changelog",
        "app-GroupBy-3-repartition",
        "app-Join-1-repartition",
        "app-Table-0-changelog",
        "users",
        "visits",
    ];
    assert_eq!(topics, expected);
}

#[test]
fn a_node_that_misses_a_command_agrees_on_later_query_ids() {
    let mut first = World::new();
    let with = "WITH (KAFKA_TOPIC='t', FORMAT='JSON', PARTITIONS=1)";
    for sql in [
        &format!("CREATE STREAM t (x INT) {with};"),
        "CREATE TYPE n AS INT;",
        "CREATE STREAM u AS SELECT * FROM t;",
    ] {
        first.execute(sql).expect(sql);
    }
    let catalog = replay([&*first.commands[0], &first.commands[2]], &first).expect("replays");
    assert!(first.catalog.query("CSAS_U_2").is_some() && catalog.query("CSAS_U_2").is_some());
}

#[test]
fn a_command_that_lost_a_race_or_is_too_new_changes_nothing() {
    let world = World::new();
    let mut catalog = replay(VERSION_1, &world).expect("replays");
    let before = describe(&catalog, &world);
    let newer = VERSION_1[0]
        .replace(r#""version":1"#, r#""version":99"#)
        .replace("STREAM visits", "STREAM later");
    for (stored, reason) in [(VERSION_1[2], "concurrent"), (&newer, "version 99")] {
        let command = serde_json::from_str(stored).expect("a command");
        let error = catalog.apply(&command, &world.host).expect_err(reason).to_string();
        assert!(error.contains(reason), "{error}");
    }
    assert_eq!(describe(&catalog, &world), before);
}

#[test]
fn the_catalog_replays_from_statements_that_this_server_does_not_understand() {
    for (path, script) in transcript::all() {
        // A newer release stores no commands without their effect.
        let first = Transcript::run(&script.replace("\n< ", "\n> ")).world;
        let newer = first.commands.iter().map(|stored| {
            let mut command: serde_json::Value = serde_json::from_str(stored).expect("JSON");
            (command["version"], command["statement"]) = (99.into(), "?".into());
            command.to_string()
        });
        let newer: Vec<_> = newer.collect();
        let replayed = replay(newer.iter().map(String::as_str), &first).expect("replays");
        assert_eq!(format!("{replayed:?}"), format!("{:?}", first.catalog), "{}", path.display());
        assert!(replayed.queries().all(|query| query.plan().is_err()));
    }
}
