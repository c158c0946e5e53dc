//! The warnings of persistent queries outlast their servers.

use client_core::StateTopic;
use serde_json::{Value as Json, json};

use super::{Api, World, simulate};

const AHEAD: &str = "is more than a day ahead";
const ROW_OF_THE_FUTURE: &str = "INSERT INTO s VALUES ('2200-01-01 00:00:00');";

async fn shown(api: &Api) -> String {
    let entities = api.execute("SHOW QUERIES EXTENDED;").await;
    entities[0]["queryDescriptions"][0]["resultWarnings"].to_string()
}

/// Asserts a warning, kills the server, and asserts it again on a new one, which it returns.
pub(super) async fn assert_warns(world: &World, api: Api, next: &'static str, text: &str) -> Api {
    let before = shown(&api).await;
    assert!(before.contains(text), "{before}");
    api.node.kill();
    let api = world.start(next, &[]);
    // Long enough for the new server to take over the query's tasks.
    world.sleep(60).await;
    assert_eq!(shown(&api).await, before, "after a restart");
    api
}

async fn start_with_a_warning(world: &World) -> Api {
    let api = world.start("a", &[]);
    api.execute(
        "CREATE TABLE s (t timestamptz, WATERMARK FOR t AS t) APPEND ONLY WITH (format = 'json');
         CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n
           FROM TUMBLE(s, t, interval '1 minute') GROUP BY window_start EMIT ON WINDOW CLOSE;
         INSERT INTO s VALUES ('2020-01-01 00:00:00');",
    )
    .await;
    api.execute(ROW_OF_THE_FUTURE).await;
    world.sleep(10).await;
    api
}

#[test]
fn a_warning_lasts_until_it_is_dismissed_and_returns_with_its_cause() {
    simulate(async |world| {
        let api = start_with_a_warning(world).await;
        let api = assert_warns(world, api, "b", AHEAD).await;
        let warning = shown(&api).await;
        let statement = warning.split('`').nth(1).unwrap();
        assert!(statement.starts_with("DISMISS WARNINGS MV_COUNTED_"), "{warning}");
        api.execute(statement).await;
        assert_eq!(shown(&api).await, "[]");

        api.node.kill();
        let api = world.start("c", &[]);
        world.sleep(60).await;
        assert_eq!(shown(&api).await, "[]");
        api.execute(ROW_OF_THE_FUTURE).await;
        world.sleep(10).await;
        assert_eq!(shown(&api).await, warning.replace("offset 1", "offset 2"));

        let (_, message) = api.refusal("/ksql", json!({"ksql": "DISMISS WARNINGS nope;"})).await;
        assert!(message.contains("Unknown queryId"), "{message}");
    });
}

#[test]
fn a_warning_is_written_once_in_a_record_that_older_servers_skip() {
    simulate(async |world| {
        let api = start_with_a_warning(world).await;
        api.execute(ROW_OF_THE_FUTURE).await;
        world.sleep(10).await;
        let topic =
            StateTopic::new(&world.cluster, "_confluent-ksql-default__command_topic".into());
        let end = topic.end_offsets(vec![0], false).await.unwrap()[&0];
        let mut replay = topic.replay();
        let mut notes = Vec::new();
        while let Some(records) = replay.next(end).await.unwrap() {
            for record in records {
                let entry: Json = serde_json::from_slice(&record.value.unwrap()).unwrap();
                notes.extend(entry.get("note").map(|_| entry["base"].clone()));
            }
        }
        assert_eq!(notes, [json!(-1)]);
    });
}
