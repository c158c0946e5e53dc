//! Views of plain JSON as 0.3.0 stored them: without `_rest`, and without a note of their `*`.

use std::sync::Arc;

use serde_json::Value as Json;
use sql::standard::Request;
use sql::table::{Decoder, RecordRef};
use sql::{Plan, Planner};
use sql_binder::{Dialect, Parameters};
use sql_format::Schemas;
use sql_scalar::Env;
use streams_core::RawRecord;

use crate::replay::replay;
use crate::standard::STORED;
use crate::world::World;

const FINDING: &str = "clicks relation";

/// Runs statements with the columns that an earlier release has inferred for the topic `clicks`.
fn define_as_before(statements: &[&str]) -> World {
    let commands = STORED.lines().map(|it| serde_json::from_str::<Json>(it).expect("JSON"));
    let mut findings = commands.map(|it| it["facts"]["findings"][FINDING].clone());
    let Some(Json::String(columns)) = findings.find(Json::is_string) else { panic!("no finding") };
    let mut world = World::new();
    let value = Some(r#"{"id": 1, "page": "home"}"#.into());
    world.append("clicks", RawRecord { value, ..RawRecord::default() });
    let env = &Env::default();
    for text in statements {
        let parsed = &sql_binder::parse(text, Dialect::Postgres).expect(text).expect(text);
        let request =
            Request { parsed, parameters: Parameters::None, env, zone: "UTC", system: None };
        let plan = world.with_facts(|planner| {
            let mut facts = planner.facts.clone();
            facts.findings.insert(FINDING.to_owned(), columns.clone());
            Planner { facts: &facts, ..*planner }.plan_command(&request)
        });
        let Plan::Command(plan) = plan.expect(text) else { panic!("{text} is not a command") };
        world.commit(plan).expect(text);
    }
    world
}

/// Returns whether each view fails at a member without a column, after a replay of the commands.
fn fail_at_new_member(world: &World) -> Vec<bool> {
    let catalog = replay(world.commands.iter().map(String::as_str), world).expect("replays");
    let schemas: Arc<dyn Schemas> = world.registry.clone();
    let value = Some(&br#"{"id": 2, "page": "home", "price": 5}"#[..]);
    let record =
        RecordRef { key: None, value, timestamp: 0, partition: 0, offset: 0, headers: &[] };
    let fails = catalog.queries().map(|query| {
        let source = &query.plan().expect("a plan").sources[0];
        Decoder::new(source, &[0, 1], &schemas).expect("a decoder").decode(&record).is_err()
    });
    fails.collect()
}

#[test]
fn only_a_view_that_takes_all_members_stops_at_a_new_one() {
    for (query, takes_all) in [
        ("SELECT * FROM clicks", true),
        ("SELECT /* all */ * FROM clicks", true),
        ("SELECT DISTINCT ON (id) * FROM clicks ORDER BY id, page", true),
        ("SELECT c.* FROM clicks c", true),
        ("TABLE clicks", true),
        ("SELECT id, page FROM clicks", false),
        ("SELECT id, page FROM clicks WHERE page ~ 'h.*'", false),
        ("SELECT id, page FROM (SELECT * FROM clicks) c", false),
        ("SELECT id, page, count(*) FROM clicks GROUP BY 1, 2", false),
    ] {
        let world = define_as_before(&[&format!("CREATE MATERIALIZED VIEW v AS {query}")]);
        assert_eq!(fail_at_new_member(&world), [takes_all], "{query}");
    }
}

#[test]
fn an_altered_view_still_takes_all_members() {
    let create = "CREATE MATERIALIZED VIEW v AS SELECT DISTINCT * FROM clicks";
    let world =
        define_as_before(&[create, "ALTER MATERIALIZED VIEW v SET (dead_letter_topic = 'd')"]);
    assert_eq!(fail_at_new_member(&world), [true]);

    // 0.3.0 had this ALTER too.
    let mut world = define_as_before(&[create, "ALTER MATERIALIZED VIEW v SET (parallelism = 2)"]);
    for command in &mut world.commands {
        *command = command.replace(r#""wants_all_members":true"#, r#""wants_all_members":false"#);
    }
    assert_eq!(fail_at_new_member(&world), [true, true]);
}
