//! Tenants, ACLs, encryption, queues, tiered storage and backups after a rename or repartition.

use client_core::{AclRule, Partitioner, ProducerRecord, ResourcePattern};
use object_storage::SimStore;
use topic_admin::Options;
use wire::Str;

use crate::support::*;

const BROKER: i8 = 4;
/// The offset specification of the first record on a broker's disk.
const EARLIEST_LOCAL: i64 = -4;

#[test]
fn a_tenant_changes_its_own_topics_and_a_user_needs_the_permissions() {
    let users = format!(
        "{PLAIN} username=node password=pw user_node=pw user_bob=pw \"user_acme/admin\"=pw \"user_globex/admin\"=pw;"
    );
    let settings = [
        ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("listener.name.clients.plain.sasl.jaas.config", &users),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:node;User:ANONYMOUS"),
    ];
    run(1, &settings, async |world| {
        for tenant in ["acme", "globex"] {
            for (key, value) in [("state", "active"), ("super.users", "User:admin")] {
                world.set(BROKER, "", &config::tenant::setting_name(tenant, key), value).await;
            }
        }
        world.create("acme.a", 3, &[FOREVER]).await;
        world.fill("acme.a", 0..100).await;
        let passed = world.read_unevenly("acme.g", "acme.a").await;
        assert_rejected(world.rename("acme.a", "globex.a").await, "tenant");
        world.create("acme", 2, &[]).await;
        assert_rejected(world.repartition(&options("acme", 3)).await, "would belong to a tenant");
        let (a, b) = (Str::from("a"), Str::from("b"));
        assert_rejected(
            topic_admin::rename(&world.user("globex/admin"), &a, &b).await,
            "does not exist",
        );

        let acme = world.user("acme/admin");
        let operator = std::mem::replace(&mut world.admin, acme);
        world.rename("a", "b").await.expect("a rename");
        assert_eq!(world.undo().await.as_deref(), Ok("renamed topic a to b"));
        world.repartition(&options("a", 6)).await.expect("a repartition");
        assert_eq!((world.read("a").await.len(), world.passed("g", "a").await), (6, passed));
        assert_eq!(world.undo().await.as_deref(), Ok("changed partitions of topic a from 3 to 6"));
        world.admin = operator;

        world.create("a", 2, &[FOREVER]).await;
        let bob = world.user("bob");
        let allow = async |name: &Str, operation| {
            let pattern = ResourcePattern { resource_type: 2, name: name.clone(), pattern_type: 3 };
            let rule = AclRule {
                principal: "User:bob".into(),
                host: "*".into(),
                operation,
                permission: 3,
            };
            world.admin.create_acls(&pattern, &[rule]).await.expect("an ACL");
            world.env.sleep(SECOND).await;
        };
        // All on the new name and Delete on the old one would let him read it.
        allow(&b, 2).await;
        allow(&a, 6).await;
        assert_rejected(topic_admin::rename(&bob, &a, &b).await, "needs Read and Delete");
        assert_rejected(world.rename("a", "b").await, "would give User:bob more access");
        allow(&a, 3).await;
        assert!(topic_admin::repartition(&bob, &options("a", 4), &mut |_| {}).await.is_err());
        topic_admin::rename(&bob, &a, &b).await.expect("a rename");

        // The tenant cannot see the group of an operator that reads its topic.
        world.commit("audit", "acme.a", &[1, 1, 1]).await;
        let (acme, options) = (world.user("acme/admin"), options("a", 6));
        let outcome = topic_admin::repartition(&acme, &options, &mut |_| {}).await;
        assert_rejected(outcome, "a group that you may not describe");
        world.repartition(&crate::support::options("acme.a", 6)).await.expect("a repartition");
        assert_rejected(topic_admin::revert(&acme, &a).await, "a group that you may not describe");
    });
}

#[test]
fn a_tiered_topic_keeps_its_remote_records() {
    let settings = [
        ("remote.log.storage.system.enable", "true"),
        ("remote.log.storage.url", "sim://store"),
        ("remote.log.manager.task.interval.ms", "500"),
        ("remote.log.metadata.topic.num.partitions", "1"),
        ("remote.log.metadata.topic.replication.factor", "1"),
    ];
    run(1, &settings, async |world| {
        let tiered = [
            ("remote.storage.enable", "true"),
            ("segment.bytes", "1048576"),
            ("local.retention.bytes", "1"),
        ];
        world.create("a", 2, &tiered).await;
        let producer = world.producer(Partitioner::Murmur2, None);
        for number in 0..40 {
            let value = Some(format!("{number}{}", " ".repeat(200_000)).into());
            let delivery = producer.send(ProducerRecord { value, ..record("a", number) }).await;
            delivery.expect("room").settled().await.expect("a delivery");
        }
        drop(producer);
        let is_remote = async |name| world.offset(name, 0, EARLIEST_LOCAL).await > 0;
        world.until("records are only remote", async || is_remote("a").await).await;
        let before = rows(&world.read("a").await);
        world.rename("a", "b").await.expect("a rename");
        assert_eq!(rows(&world.read("b").await), before);
        world
            .repartition(&Options { throttle: Some(1 << 20), ..options("b", 3) })
            .await
            .expect("a repartition");
        world.until("copies are only remote", async || is_remote("b").await).await;
        let after = world.read("b").await;
        assert_ordered(&after, Partitioner::Murmur2);
        assert_eq!(rows(&after), before);
    });
}

#[test]
fn the_next_backup_has_the_new_name_and_partitions() {
    run(1, &[], async |world| {
        let store = SimStore::new().store(&world.env);
        let (cluster, progress) = (world.client(), backup::Progress::default());
        let back_up = async || {
            let options = backup::CreateOptions::default();
            backup::create(&cluster, &store, &options, &progress).await.expect("a backup");
        };
        for name in ["a", "t"] {
            world.create(name, 3, &[FOREVER]).await;
            world.fill(name, 0..100).await;
            world.read_unevenly("g", name).await;
        }
        back_up().await;
        world.rename("a", "b").await.expect("a rename");
        world.fill("b", 100..120).await;
        let limited = Options { time_limit: Some(SECOND), ..options("t", 5) };
        world.repartition(&limited).await.expect("a beginning");
        back_up().await;
        world.repartition(&options("t", 5)).await.expect("a repartition");
        back_up().await;

        let other = World::start(world.sim, &world.env, "r", 1, &[]).await;
        let options = backup::RestoreOptions::default();
        let mut plan =
            backup::Plan::new(other.admin.cluster(), &store, &options).await.expect("a plan");
        plan.execute(&progress).await.expect("a restore");
        for name in ["b", "t"] {
            assert_eq!(other.read(name).await, world.read(name).await);
            assert_eq!(other.passed("g", name).await, world.passed("g", name).await);
        }
        assert_eq!((other.topic("a").await, other.topic("t.ottla-new").await), (None, None));
    });
}

#[test]
fn the_plan_names_who_could_read_the_copy_but_not_the_topic() {
    let settings = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ];
    run(1, &settings, async |world| {
        let (literal, prefixed, deny, allow) = (3, 4, 2, 3);
        let read = async |principal: &'static str, name: &'static str, pattern_type, permission| {
            let pattern = ResourcePattern { resource_type: 2, name: name.into(), pattern_type };
            let rule =
                AclRule { principal: principal.into(), host: "*".into(), operation: 3, permission };
            world.admin.create_acls(&pattern, &[rule]).await.expect("an ACL");
            world.env.sleep(SECOND).await;
        };
        world.create("pay", 2, &[]).await;
        read("User:ann", "*", literal, allow).await;
        read("User:ann", "pay", literal, deny).await;
        read("User:bob", "pay.", prefixed, allow).await;
        read("User:cat", "pay", prefixed, allow).await;
        let options = options("pay", 3);
        assert_rejected(world.repartition(&options).await, "but not its copy: User:ann;");
        read("User:ann", "pay.ottla-new", literal, deny).await;
        let plan = topic_admin::plan_repartition(&world.admin, &options).await.expect("a plan");
        let is_named = plan.warnings.iter().any(|it| it.ends_with("not the topic: User:bob"));
        assert!(is_named && plan.obstacles.is_empty(), "{plan:?}");
    });
}

const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

/// `acl` is a permission to read, such as `deny User:bob shop.*`.
async fn add_acl(world: &World<'_>, acl: &str) {
    let words = Vec::from_iter(acl.split(' '));
    let (name, pattern_type) = words[2].strip_suffix('*').map_or((words[2], 3), |it| (it, 4));
    let pattern = ResourcePattern { resource_type: 2, name: Str::copy_from(name), pattern_type };
    let permission = if words[0] == "deny" { 2 } else { 3 };
    let rule =
        AclRule { principal: Str::copy_from(words[1]), host: "*".into(), operation: 3, permission };
    world.admin.create_acls(&pattern, &[rule]).await.expect("an ACL");
    world.env.sleep(SECOND).await;
}

async fn literal_acls(world: &World<'_>) -> Vec<String> {
    let acls = world.admin.describe_acls(None).await.expect("ACLs").into_iter();
    let literal = acls.filter(|(pattern, _)| pattern.pattern_type == 3);
    let mut shown =
        Vec::from_iter(literal.map(|(it, rule)| format!("{} {}", rule.principal, it.name)));
    shown.sort();
    shown
}

#[test]
fn a_rename_takes_its_acls_along_or_is_rejected() {
    run(1, &AUTHORIZER, async |world| {
        world.create("shop.cards", 1, &[]).await;
        for acl in [
            "allow User:bob shop.*",
            "deny User:bob shop.cards",
            "allow DeveloperRead@User:ann shop.cards",
            "deny User:cat shop.c*",
            "allow User:dan shop.cards-public*",
        ] {
            add_acl(world, acl).await;
        }
        assert_rejected(world.rename("shop.cards", "shop.pay").await, "lift a DENY for User:cat");
        let widening = world.rename("shop.cards", "shop.cards-public").await;
        assert_rejected(widening, "would give User:dan more access");

        world.rename("shop.cards", "shop.cards-v2").await.expect("a rename");
        let denials = ["User:bob shop.cards", "User:bob shop.cards-v2"];
        let moved = [&["DeveloperRead@User:ann shop.cards-v2"][..], &denials].concat();
        assert_eq!(literal_acls(world).await, moved);
        world.undo().await.expect("an undo");
        let back = [&["DeveloperRead@User:ann shop.cards"][..], &denials].concat();
        assert_eq!(literal_acls(world).await, back);
    });
}

#[test]
fn a_restore_under_another_name_widens_no_access() {
    run(1, &AUTHORIZER, async |world| {
        world.create("cards", 1, &[]).await;
        add_acl(world, "deny User:bob cards").await;
        add_acl(world, "allow User:dan public*").await;
        let (id, _) = world.topic("cards").await.expect("a topic");
        world.admin.delete_topics(&["cards".into()]).await.expect("a deletion");
        let widening = world.admin.restore_topic(id, &"public".into(), false).await;
        assert_rejected(widening, "would give User:dan more access");
        world.admin.restore_topic(id, &"cards-old".into(), false).await.expect("a restore");
        world.env.sleep(SECOND).await;
        assert_eq!(literal_acls(world).await, ["User:bob cards", "User:bob cards-old"]);
    });
}

#[test]
fn a_rename_neither_opens_a_topic_to_everybody_nor_ends_its_backups() {
    let more = [
        ("allow.everyone.if.no.acl.found", "true"),
        ("backup.url", "file:///backups"),
        ("backup.topics", "shop.*, pay"),
        ("backup.exclude.topics", "*.tmp"),
    ];
    run(1, &[&AUTHORIZER[..], &more].concat(), async |world| {
        world.create("shop.a", 1, &[]).await;
        assert_rejected(world.rename("shop.a", "a").await, "backup.topics leaves out a.");
        assert_rejected(world.rename("shop.a", "shop.tmp").await, "backup.exclude.topics");
        add_acl(world, "allow User:ann shop.*").await;
        assert_rejected(world.rename("shop.a", "pay").await, "open the topic to everybody");
        world.rename("shop.a", "shop.b").await.expect("a rename");
    });
}

#[test]
fn an_encrypted_topic_and_its_copy_are_never_stored_in_clear() {
    run(1, &[("encryption.key.file", "/keys")], async |world| {
        let is_in_clear = |world: &World<'_>, topic: &str| {
            let path = format!("/data/{topic}-0/00000000000000000000.log");
            let segment = world.hosts[0].disk().files().read(&path).expect("a segment");
            assert!(segment.len() > 200, "{path}");
            segment.windows(5).any(|it| it == b"trace")
        };
        world.create("plain", 2, &[FOREVER]).await;
        world.create("a", 2, &[FOREVER, ("encryption.key", "k")]).await;
        for name in ["plain", "a"] {
            world.fill(name, 0..200).await;
        }
        let before = rows(&world.read("a").await);
        world.rename("a", "b").await.expect("a rename");
        let limited = Options { time_limit: Some(SECOND * 2), ..options("b", 3) };
        world.repartition(&limited).await.expect("a beginning");
        assert!(is_in_clear(world, "plain"));
        assert!(!is_in_clear(world, "b") && !is_in_clear(world, "b.ottla-new"));
        world.repartition(&options("b", 3)).await.expect("a repartition");
        world.fill("b", 200..220).await;
        world.env.sleep(SECOND * 60).await;
        world.hosts[0].kill();
        world.start_nodes(&[1]).await;
        let after = rows(&world.read("b").await);
        assert!(after.len() == 220 && after[..200] == before && !is_in_clear(world, "b"));
    });
}

#[test]
fn a_topic_that_a_share_group_reads_is_rejected() {
    let settings = [
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
    ];
    run(1, &settings, async |world| {
        world.create("t", 1, &[FOREVER]).await;
        let (group, offsets) = (Str::from("workers"), [((Str::from("t"), 0), 0)].into());
        world.admin.alter_share_group_offsets(&group, &offsets).await.expect("a share group");
        assert_rejected(world.rename("t", "u").await, "share group workers");
        assert_rejected(world.repartition(&options("t", 2)).await, "share group workers");
    });
}
