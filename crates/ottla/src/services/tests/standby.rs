//! Services run nothing while the topic with their jobs is a mirror, or is being restored.

use std::time::Duration;

use client_core::{Admin, ConfigChange, NewTopic, StateTopic, TOPIC_RESOURCE};
use serde_json::json;
use system_topics::settings::{MIRROR_LINK, RESTORE_MARK};
use web::Method;
use wire::Str;
use wire::extension::report;

use super::World;
use super::permissions::super_user;
use super::tenant_services::{ACME, expect, sink, with_tenants};

const NODE: &str = "node:of node";
const STREAM: &str =
    "CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON');";

fn admin(world: &World) -> Admin {
    Admin::new(&super_user(&world.env))
}

async fn within_2_s(world: &World, what: &str, is_true: impl AsyncFn() -> bool) {
    let deadline = world.env.now() + Duration::from_secs(2);
    while !is_true().await {
        assert!(world.env.now() < deadline, "not within 2 s: {what}");
        world.env.sleep(Duration::from_millis(10)).await;
    }
}

async fn set(world: &World, topic: &'static str, name: &'static str, value: Option<&'static str>) {
    let change = value.map_or(ConfigChange::Delete, |it| ConfigChange::Set(it.into()));
    let changes = vec![(name.into(), change)];
    admin(world).alter_configs(TOPIC_RESOURCE, &topic.into(), changes).await.unwrap();
}

/// Sets or removes a mark, and waits until the broker reports its effect.
pub(super) async fn mark(
    world: &World,
    topic: &'static str,
    name: &'static str,
    value: Option<&'static str>,
) {
    set(world, topic, name, value).await;
    within_2_s(world, topic, async || {
        let entries = admin(world).report(1, report::SERVICES).await.unwrap();
        entries.iter().any(|(key, _)| key.strip_prefix("running.") == Some(topic))
            == value.is_none()
    })
    .await;
}

/// Counts the groups with members whose names contain this text.
async fn active_groups(world: &World, part: &str) -> usize {
    let groups = admin(world).list_groups(&[], &[]).await.unwrap();
    groups.iter().filter(|it| it.group_id.contains(part) && &*it.group_state != "Empty").count()
}

async fn end(world: &World, topic: &'static str) -> i64 {
    let topic = StateTopic::new(&super_user(&world.env), topic.into());
    topic.end_offsets(vec![0], false).await.map_or(0, |ends| ends[&0])
}

#[test]
fn a_held_worker_stores_its_offsets_and_continues_from_them() {
    with_tenants(async |world| {
        let write = |lines: &[u8]| world.env.files().write_atomically("/in", lines).unwrap();
        write(b"one\n");
        let source =
            json!({"connector.class": "FileStreamSource", "file": "/in", "topic": "lines"});
        expect(&world, (NODE, "PUT /connectors/c/config"), source, (201, "")).await;
        // Each line is followed by the marker of its commit.
        within_2_s(&world, "the first line", async || end(&world, "lines").await == 2).await;
        mark(&world, "connect-configs", MIRROR_LINK, Some("dr")).await;
        assert_eq!(active_groups(&world, "connect").await, 0);
        expect(&world, (NODE, "GET /connectors"), json!({}), (503, "mirror.link=dr")).await;
        expect(&world, (ACME, "GET /connectors"), json!({}), (200, "[]")).await;
        write(b"one\ntwo\n");
        world.env.sleep(Duration::from_secs(70)).await;
        assert_eq!(end(&world, "lines").await, 2);
        mark(&world, "connect-configs", MIRROR_LINK, None).await;
        world.env.sleep(Duration::from_secs(2)).await;
        assert_eq!(end(&world, "lines").await, 4, "only the second line");
    });
}

#[test]
fn a_held_worker_forgets_its_connectors() {
    with_tenants(async |world| {
        for (user, topic) in [(NODE, "connect-configs"), (ACME, "_connect-configs.tenant.acme")] {
            expect(&world, (user, "PUT /connectors/c/config"), sink(&[]), (201, "")).await;
            mark(&world, topic, RESTORE_MARK, Some("0")).await;
            admin(&world).delete_topics(&[topic.into()]).await.unwrap();
            world.env.sleep(Duration::from_secs(1)).await;
            expect(&world, (user, "GET /connectors"), json!({}), (503, "is being restored")).await;
            world.env.sleep(Duration::from_secs(15)).await;
            expect(&world, (user, "GET /connectors"), json!({}), (200, "[]")).await;
        }
    });
}

#[test]
fn each_sql_server_is_held_by_its_own_command_topic() {
    with_tenants(async |world| {
        let sql = async |user, text: &str, expected| {
            expect(&world, (user, "POST /ksql"), json!({"ksql": text}), expected).await;
        };
        for user in [NODE, ACME] {
            sql(user, &format!("{STREAM} CREATE STREAM t AS SELECT * FROM s;"), (200, "CSAS_T"))
                .await;
        }
        for (user, other, topic) in [
            (NODE, ACME, "_confluent-ksql-default__command_topic"),
            (ACME, NODE, "_sql-commands.tenant.acme"),
        ] {
            mark(&world, topic, MIRROR_LINK, Some("dr")).await;
            assert_eq!(active_groups(&world, "CSAS_T").await, 1);
            sql(user, "SHOW QUERIES;", (503, "is on standby")).await;
            sql(other, "SHOW QUERIES;", (200, "RUNNING")).await;
            mark(&world, topic, MIRROR_LINK, None).await;
            within_2_s(&world, "both run", async || active_groups(&world, "CSAS_T").await == 2)
                .await;
        }
        let show = json!({"ksql": "SHOW TOPICS;"}).to_string();
        let (_, listed) =
            world.ask(world.port("sql"), Some(NODE), (Method::POST, "/ksql"), &show).await;
        assert!(listed.contains("acme.s") && !listed.contains(".tenant."), "{listed}");
        sql(NODE, "SHOW ALL TOPICS;", (200, "_sql-commands.tenant.acme")).await;
    });
}

#[test]
fn the_registry_of_a_tenant_serves_a_mirror_and_reads_it_again_afterwards() {
    const TOPIC: &str = "_schemas.tenant.acme";
    with_tenants(async |world| {
        let ask = async |method, path| {
            let schema = r#"{"schema":"\"string\""}"#;
            world.ask(world.port("schemas"), Some(ACME), (method, path), schema).await
        };
        assert_eq!(ask(Method::POST, "/subjects/a/versions").await.0, 200);
        set(&world, TOPIC, MIRROR_LINK, Some("dr")).await;
        world.env.sleep(Duration::from_secs(1)).await;
        assert_eq!(ask(Method::GET, "/subjects").await, (200, r#"["a"]"#.to_owned()));
        let (_, rejection) = ask(Method::POST, "/subjects/b/versions").await;
        assert!(rejection.contains("mirror.link=dr"), "{rejection}");

        admin(&world).delete_topics(&[TOPIC.into()]).await.unwrap();
        let configs = [("cleanup.policy", "compact"), (MIRROR_LINK, "dr")];
        let configs = configs.map(|(name, value)| (Str::from(name), Str::from(value))).into();
        let empty = NewTopic { name: TOPIC.into(), configs, ..NewTopic::default() };
        admin(&world).create_topics(vec![empty]).await.unwrap();
        world.env.sleep(Duration::from_secs(1)).await;
        assert_eq!(ask(Method::GET, "/subjects").await, (200, "[]".to_owned()));
        set(&world, TOPIC, MIRROR_LINK, None).await;
        world.env.sleep(Duration::from_secs(1)).await;
        assert_eq!(ask(Method::POST, "/subjects/b/versions").await.0, 200);
    });
}

#[test]
fn a_statement_names_what_it_drops_for_mirror_links() {
    with_tenants(async |world| {
        let sql = async |text: &str| {
            expect(&world, (NODE, "POST /ksql"), json!({"ksql": text}), (200, "")).await;
        };
        sql(&format!("{STREAM} CREATE STREAM t AS SELECT * FROM s;")).await;
        let cluster = super_user(&world.env);
        let id = cluster.snapshot(None).await.unwrap().topics["T"].id.to_string();
        sql("DROP STREAM t DELETE TOPIC;").await;
        let name = "_confluent-ksql-default__command_topic";
        let (topic, end) = (StateTopic::new(&cluster, name.into()), end(&world, name).await);
        let mut records = topic.replay().next(end).await.unwrap().unwrap();
        let (record, creation) = (records.pop().unwrap(), records.pop().unwrap());
        let creation: serde_json::Value = serde_json::from_slice(&creation.value.unwrap()).unwrap();
        assert_eq!(creation["added_topics"], json!([id]));
        let entry: serde_json::Value = serde_json::from_slice(&record.value.unwrap()).unwrap();
        assert_eq!(entry["base"], record.offset);
        assert_eq!(entry["dropped_topics"], json!([id]));
        assert!(entry["dropped_groups"][0].as_str().unwrap().contains("query_CSAS_T"));
    });
}
