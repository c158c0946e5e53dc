//! A deletion names what depends on the topic, and a DROP respects its protection.

use std::time::Duration;

use client_core::{Admin, ConfigChange, GroupOffset, TOPIC_RESOURCE};
use wire::Str;

use super::permissions::super_user;
use super::tenant_services::{expect, sink, standard_sql, with_tenants};

const NODE: &str = "node:of node";

#[test]
fn the_sink_and_the_group_of_a_view_are_named() {
    with_tenants(async |world| {
        let sql = async |text: &str, expected| {
            standard_sql(&world, NODE, text, expected).await;
        };
        sql("CREATE TABLE s (a int PRIMARY KEY);", (200, "")).await;
        sql("CREATE MATERIALIZED VIEW t AS SELECT a FROM s;", (200, "")).await;
        expect(&world, (NODE, "PUT /connectors/c/config"), sink(&[]), (201, "")).await;
        let (admin, topic) = (Admin::new(&super_user(&world.env)), Str::from_static("t"));
        let offsets = [(
            (topic.clone(), 0),
            GroupOffset { offset: 0, leader_epoch: -1, metadata: Str::new() },
        )]
        .into();
        admin.alter_group_offsets(&"g".into(), &offsets).await.unwrap();
        world.env.sleep(Duration::from_secs(15)).await;
        let found = job_status::dependents(&admin, std::slice::from_ref(&topic)).await;
        for name in ["sink c", "group g"] {
            assert!(found.names.iter().any(|it| it == name), "{found:?}");
        }
        assert!(job_status::dependents(&admin, &["other".into()]).await.names.is_empty());

        for (mark, expected) in
            [("true", (400, "is protected")), ("false", (200, "sink c depends"))]
        {
            let change = ("deletion.protection".into(), ConfigChange::Set(mark.into()));
            admin.alter_configs(TOPIC_RESOURCE, &topic, vec![change]).await.unwrap();
            sql("DROP MATERIALIZED VIEW t;", expected).await;
        }
    });
}
