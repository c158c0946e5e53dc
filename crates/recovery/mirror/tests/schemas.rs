//! A record does not reach the mirror before its schema.

use std::time::Duration;

use mirror::{Command, LinkOptions};

use crate::support::*;

/// The cluster's registry and a tenant's, each with a topic of its users.
const REGISTRIES: [(&str, &str); 2] =
    [("_schemas", "orders"), ("_schemas.tenant.Acme", "Acme.orders")];

async fn register(site: &Site, registry: &str, id: usize) {
    let key = format!(r#"{{"keytype":"SCHEMA","subject":"s","version":{id},"magic":1}}"#);
    let value = format!(r#"{{"id":{id},"schema":"{}"}}"#, "x".repeat(3_000));
    write(&site.producer(None), (registry, 0), &key, Some(&value)).await.expect("a schema");
}

async fn schema_count(site: &Site, registry: &str) -> usize {
    site.values(registry).await.iter().filter(|it| it.contains("schema")).count()
}

/// Both clusters have one schema and one record.
async fn linked(
    world: &World,
    (registry, topic): (&str, &str),
    throttle: Option<u64>,
) -> (Site, Site, Link) {
    let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
    a.create(registry, 1, &[("cleanup.policy", "compact")]).await;
    a.create(topic, 1, &[]).await;
    register(&a, registry, 1).await;
    a.write(topic, &["1"]).await;
    let link = b.mirror_with(&a, LinkOptions { throttle, ..LinkOptions::default() }).await;
    link.in_sync().await;
    (a, b, link)
}

#[test]
fn a_failover_has_the_schema_of_every_record() {
    for (registry, topic) in REGISTRIES {
        for delay_ms in [5, 20, 50, 1_000] {
            run(delay_ms, async |world| {
                let (a, b, link) = linked(world, (registry, topic), Some(10_000)).await;
                for id in 2..=10 {
                    register(&a, registry, id).await;
                }
                a.write(topic, &["10"]).await;
                world.env.sleep(Duration::from_millis(delay_ms)).await;
                a.hosts[0].kill();
                world.env.sleep(SECOND * 20).await;
                link.command(Command::Failover).await;
                let id: usize = b.values(topic).await.last().unwrap().parse().unwrap();
                assert!(id <= schema_count(&b, registry).await, "{topic} after {delay_ms} ms");
                assert!(id == 10 || delay_ms < 1_000, "{topic} waits for too long");
            });
        }
    }
}

#[test]
fn a_response_from_before_the_timeout_is_dropped_with_the_source() {
    run(3, async |world| {
        let (a, b, link) = linked(world, REGISTRIES[0], None).await;
        a.create("refunds", 1, &[]).await;
        link.in_sync().await;
        b.set("_schemas", "max.message.bytes", "100").await;
        register(&a, "_schemas", 2).await;
        a.write("orders", &["2"]).await;
        a.write("refunds", &["2"]).await;
        world.env.sleep(SECOND).await;
        a.hosts[0].kill();
        world.env.sleep(SECOND * 20).await;
        assert_eq!([b.values("orders").await, b.values("refunds").await].concat(), ["1"]);
    });
}

#[test]
fn a_new_schema_does_not_make_records_wait_for_the_coordinator() {
    run(1, async |world| {
        let (a, b, _link) = linked(world, REGISTRIES[0], None).await;
        for id in 2..10 {
            register(&a, "_schemas", id).await;
            a.write("orders", &["new"]).await;
            world.env.sleep(SECOND / 2).await;
            assert_eq!(b.offset(("orders", 0), -1).await, id as i64);
        }
    });
}

#[test]
fn records_are_copied_while_the_schemas_cannot_be_and_wait_again_afterwards() {
    run(2, async |world| {
        let (a, b, link) = linked(world, REGISTRIES[0], None).await;
        let end_after = async |seconds| {
            a.write("orders", &["new"]).await;
            world.env.sleep(SECOND * seconds).await;
            b.offset(("orders", 0), -1).await
        };
        for (id, end) in [(2, 1), (3, 4)] {
            b.set("_schemas", "max.message.bytes", "100").await;
            register(&a, "_schemas", id).await;
            assert_eq!(end_after(3).await, end);
            assert_eq!(end_after(5).await, end + 2);
            assert_eq!(end_after(1).await, end + 3);
            link.problem("_schemas").await;
            b.set("_schemas", "max.message.bytes", "100000").await;
            link.in_sync().await;
            world.env.sleep(SECOND).await;
        }
    });
}

async fn reserved(site: &Site, registry: &str) -> Vec<i64> {
    let values = site.values(registry).await;
    let id = |value: &String| serde_json::from_str::<serde_json::Value>(value).ok()?["id"].as_i64();
    values.iter().filter(|it| it.contains("failover_ms")).filter_map(id).collect()
}

#[test]
fn a_second_failover_reserves_ids_above_those_of_the_first() {
    for (registry, topic) in REGISTRIES {
        run(5, async |world| {
            let (a, b, link) = linked(world, (registry, topic), None).await;
            link.command(Command::Failover).await;
            let first = reserved(&b, registry).await[0];
            register(&b, registry, first as usize + 1).await;
            link.reverse(&a, &b).await.expect("a reversal");
            b.hosts[0].kill();
            a.link().await.command(Command::Failover).await;
            assert_eq!(reserved(&a, registry).await, [first + 1_001], "{registry}");
        });
    }
}

#[test]
fn a_failover_and_the_promotion_that_undoes_it_each_reserve_ids() {
    for (registry, topic) in REGISTRIES {
        run(4, async |world| {
            let (a, b, link) = linked(world, (registry, topic), None).await;
            link.command(Command::Failover).await;
            let first = reserved(&b, registry).await[0];
            assert!(first > 100_000_000, "{registry}");
            register(&a, registry, 2).await;
            link.reverse(&a, &b).await.expect("a reversal");
            a.link().await.command(Command::Promote).await;
            assert_eq!(reserved(&a, registry).await, [first, first + 1_000], "{registry}");
        });
    }
}

#[test]
fn a_link_that_has_copied_no_schemas_keeps_the_mode() {
    run(5, async |world| {
        let (a, b, link) = linked(world, REGISTRIES[0], None).await;
        let (key, mode) = (r#"{"keytype":"MODE","magic":0}"#, r#"{"mode":"IMPORT"}"#);
        write(&a.producer(None), ("_schemas", 0), key, Some(mode)).await.expect("a mode");
        link.command(Command::Failover).await;
        link.reverse(&a, &b).await.expect("a reversal");
        b.hosts[0].kill();
        a.link().await.command(Command::Failover).await;
        let values = a.values("_schemas").await;
        assert_eq!(Vec::from_iter(values.iter().filter(|it| it.contains("mode"))), [mode]);
    });
}

#[test]
fn a_filtered_link_copies_keys_with_their_schemas_and_never_truncates_them() {
    for (registry, topic) in REGISTRIES.into_iter().chain([("_schemas_eu", REGISTRIES[0].1)]) {
        run(1, async |world| {
            let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
            let keys = registry.replace("_schemas", "_dek_registry_keys");
            for name in [topic, keys.as_str(), "_dek_registry_keys.tenant.Other"] {
                a.create(name, 1, &[]).await;
                a.write(name, &["1"]).await;
            }
            let mut options = LinkOptions::default();
            options.topics.include = vec![topic.to_owned(), "_schemas.tenant.Acme".to_owned()];
            let link = b.mirror_with(&a, options).await;
            assert_eq!(link.in_sync().await.topics.len(), 2);
            assert_eq!(b.values(&keys).await, ["1"]);
            link.command(Command::Failover).await;
            a.write(&keys, &["2"]).await;
            let (plan, _) = link.reverse(&a, &b).await.expect("a reversal");
            assert!(plan.contains("has keys that this cluster lacks"), "{plan}");
            assert_eq!(a.values(&keys).await, ["1", "2"]);
        });
    }
}

#[test]
fn the_plan_says_that_a_fence_leaves_the_registry_writable() {
    run(1, async |world| {
        let (_a, _b, link) = linked(world, REGISTRIES[0], None).await;
        let scope = mirror::Scope { fence: mirror::Fencing::Fence, ..mirror::Scope::default() };
        for command in [Command::Promote, Command::Failover] {
            let plan = link.links.plan(LINK, command, &scope).await.expect("a plan");
            assert!(plan.steps.concat().contains("registry writable"), "{plan:?}");
        }
    });
}
