//! What a deleted user or connector leaves is listed until it is adopted or removed.

use std::time::Duration;

use client_core::{Admin, ConfigChange, ScramChange};
use health::{Monitor, Query};
use security::OwnedKind;
use serde_json::json;
use wire::Str;

use super::job_list::append;
use super::permissions::super_user;
use super::tenant_services::expect;
use super::tenants::{jobs_of, with_tenants};
use super::{World, allow};

const NODE: &str = "node:of node";
const SETTLE: Duration = Duration::from_secs(30);
const NONE: [&str; 0] = [];

/// The problems and risks of users, connectors and their offsets.
async fn listed(world: &World) -> Vec<String> {
    world.env.sleep(SETTLE).await;
    let list = Monitor::new(&super_user(&world.env)).list(Query::default()).await;
    let all = list.problems.iter().chain(&list.risks);
    let own = all.filter(|it| ["user", "offsets", "connector"].contains(&it.area.as_str()));
    own.map(|it| format!("{} {}", it.kind.name(), it.subject)).collect()
}

/// Deletes a user as Kafka's tools do.
async fn delete_credentials(admin: &Admin, user: &Str) {
    for mechanism in [1, 2] {
        admin.alter_scram(user, vec![ScramChange::Delete { mechanism }]).await.unwrap();
    }
}

#[test]
fn the_acls_of_a_deleted_user_are_listed_and_never_those_of_a_new_one() {
    with_tenants(async |world| {
        let cluster = super_user(&world.env);
        let (admin, ann) = (Admin::new(&cluster), Str::from_static("ann"));
        admin.set_password(&ann, "first").await.unwrap();
        allow(&cluster, "ann", 3, "orders").await;
        allow(&cluster, "ann", 4, "orders").await;
        // An LDAP or certificate user has no credential either.
        allow(&cluster, "carol", 3, "orders").await;
        assert_eq!(listed(&world).await, NONE);

        delete_credentials(&admin, &ann).await;
        assert_eq!(listed(&world).await, ["AclsOfDeletedUser ann"]);
        assert_eq!(admin.describe_acls(None).await.unwrap().len(), 3);
        // So soon after the deletion, this changes her password.
        admin.set_password(&ann, "second").await.unwrap();
        assert_eq!(listed(&world).await, NONE);
        assert_eq!(admin.describe_acls(None).await.unwrap().len(), 3);

        delete_credentials(&admin, &ann).await;
        world.env.sleep(Duration::from_secs(601)).await;
        allow(&cluster, "ann", 3, "orders").await;
        admin.set_password(&ann, "of another ann").await.unwrap();
        assert_eq!(listed(&world).await, NONE);
        assert_eq!(admin.describe_acls(None).await.unwrap().len(), 2);

        delete_credentials(&admin, &ann).await;
        assert_eq!(admin.adopt_acls(&ann).await.unwrap().len(), 1);
        assert_eq!(listed(&world).await, NONE);
        admin.set_password(&ann, "again").await.unwrap();

        delete_credentials(&admin, &ann).await;
        assert_eq!(listed(&world).await, ["AclsOfDeletedUser ann"]);
        assert!(admin.delete_user(&ann).await.unwrap());
        admin.set_password(&ann, "third").await.unwrap();
        allow(&cluster, "ann", 3, "orders").await;
        assert_eq!(listed(&world).await, NONE);
    });
}

async fn send(world: &World, request: &str, status: u16) {
    let (found, text) = world.send("connect", NODE, request).await;
    assert_eq!(found, status, "{request}: {text}");
    world.env.sleep(SETTLE).await;
}

#[test]
fn a_connector_that_resumes_at_the_offsets_of_a_deleted_one_has_a_warning() {
    let source = json!({"connector.class": "FileStreamSource", "file": "/in", "topic": "t"});
    let sink = json!({
        "connector.class": "FileStreamSink", "file": "/out", "topics": "t",
        "key.converter": "StringConverter", "value.converter": "StringConverter",
    });
    for (config, is_source) in [(source, true), (sink, false)] {
        with_tenants(async |world| {
            world.env.files().write_atomically("/in", b"one\n").unwrap();
            append(&super_user(&world.env), "t", "first").await;
            let create = format!("PUT /connectors/c/config {config}");
            let recreate = async || {
                send(&world, "DELETE /connectors/c", 204).await;
                let left = is_source.then_some("OffsetsOfDeletedConnector c");
                assert_eq!(listed(&world).await, Vec::from_iter(left));
                send(&world, &create, 201).await;
                assert_eq!(listed(&world).await, ["JobWarning c"]);
            };
            send(&world, &create, 201).await;
            assert_eq!(listed(&world).await, NONE);

            recreate().await;
            let warnings = jobs_of(&world, NODE).await.remove(0).warnings;
            let text = &warnings["inherited-offsets"];
            assert!(text.contains("reset-offsets c") && text.contains("dismiss-warnings c"));
            let offsets = world.send("connect", NODE, "GET /connectors/c/offsets").await.1;
            assert!(offsets.contains("\"offset\""), "{offsets}");
            send(&world, "POST /connectors/c/tasks/0/dismiss-warnings", 202).await;
            assert_eq!(listed(&world).await, NONE);

            recreate().await;
            send(&world, "PUT /connectors/c/stop", 204).await;
            send(&world, "DELETE /connectors/c/offsets", 200).await;
            send(&world, "PUT /connectors/c/resume", 202).await;
            assert_eq!(listed(&world).await, NONE);

            send(&world, "DELETE /connectors/c", 204).await;
            if is_source {
                send(&world, "DELETE /connectors/c/offsets", 200).await;
            } else {
                let admin = Admin::new(&super_user(&world.env));
                admin.delete_group(&"connect-c".into()).await.unwrap();
            }
            send(&world, "DELETE /connectors/c/offsets", 404).await;
            send(&world, &create, 201).await;
            assert_eq!(listed(&world).await, NONE);
        });
    }
}

#[test]
fn sql_has_its_exemptions_from_a_topic_policy_and_a_user_with_such_a_name_has_none() {
    with_tenants(async |world| {
        let cluster = super_user(&world.env);
        let admin = Admin::new(&cluster);
        let policy = ("topic.policy.name.pattern".into(), ConfigChange::Set("app-.*".into()));
        admin.alter_configs(4, &Str::new(), vec![policy]).await.unwrap();
        let statements = "CREATE STREAM s (k STRING)
              WITH (KAFKA_TOPIC='app-in', PARTITIONS=1, VALUE_FORMAT='JSON');
            CREATE TABLE n WITH (KAFKA_TOPIC='app-out') AS SELECT k, COUNT(*) FROM s GROUP BY k;";
        for user in [NODE, "acme/admin:pw"] {
            expect(&world, (user, "POST /ksql"), json!({"ksql": statements}), (200, "")).await;
        }
        world.env.sleep(SETTLE).await;
        let topics = cluster.metadata(None).await.unwrap().topics;
        let names = Vec::from_iter(topics.into_iter().filter_map(|it| it.name));
        assert_eq!(names.iter().filter(|it| it.ends_with("-changelog")).count(), 2, "{names:?}");

        // 5 is to create.
        let name = "_confluent-ksql-default_query_mine";
        allow(&cluster, "bob", 5, name).await;
        world.env.sleep(SETTLE).await;
        let (status, text) = world.send("rest", "bob:pw", &create_topic(&world, name)).await;
        assert!(status != 201 && text.contains("topic.policy.name.pattern"), "{status} {text}");
    });
}

fn create_topic(world: &World, name: &str) -> String {
    let body = json!({"topic_name": name, "partitions_count": 1, "replication_factor": 1});
    format!("POST /v3/clusters/{}/topics {body}", world.node.cluster_id())
}

#[test]
fn every_owned_kind_has_a_row_in_the_test_of_namesakes() {
    let rows = include_str!("../../../../../interop/security/revocation/deletions.py");
    for name in OwnedKind::ALL.map(OwnedKind::name) {
        assert!(
            rows.lines().any(|line| line.trim_start().starts_with(&format!("\"{name}\": "))),
            "add a row for {name} to interop/security/revocation/deletions.py"
        );
    }
}
