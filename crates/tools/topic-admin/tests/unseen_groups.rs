//! No change goes ahead while a group that the user cannot see may read the topic.

use std::slice::from_ref;

use client_core::{AclRule, Admin, ResourcePattern};
use wire::Str;
use wire::acl::{ALL, ALLOW, GROUP, PREFIXED, TOPIC};

use crate::support::*;

/// Runs a test with a user who may do everything with the topics and groups whose names begin with `t`.
fn run_as_owner(test: impl AsyncFnOnce(&World<'_>, Admin)) {
    let users = format!("{PLAIN} username=node password=pw user_node=pw user_bob=pw;");
    let settings = [
        ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("listener.name.clients.plain.sasl.jaas.config", &users),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:node;User:ANONYMOUS"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
    ];
    run(1, &settings, async |world| {
        for resource_type in [TOPIC, GROUP] {
            let pattern =
                ResourcePattern { resource_type, name: "t".into(), pattern_type: PREFIXED };
            let rule = AclRule {
                principal: "User:bob".into(),
                host: "*".into(),
                operation: ALL,
                permission: ALLOW,
            };
            world.admin.create_acls(&pattern, &[rule]).await.expect("an ACL");
        }
        for name in ["t", "t2"] {
            world.create(name, 2, &[FOREVER]).await;
        }
        test(world, world.user("bob")).await;
    });
}

#[test]
fn a_hidden_share_group_protects_only_its_own_topic() {
    run_as_owner(async |world, bob| {
        let offsets = [((Str::from("t"), 0), 0)].into();
        let group = Str::from("workers");
        world.admin.alter_share_group_offsets(&group, &offsets).await.expect("a share group");
        let reason = "share group that you may not describe reads t;";
        assert_rejected(topic_admin::rename(&bob, &"t".into(), &"t3".into()).await, reason);
        let outcome = topic_admin::repartition(&bob, &options("t", 3), &mut |_| {}).await;
        assert_rejected(outcome, reason);

        // The brokers move the offsets of a consumer group in a rename, whoever may see it.
        world.commit("audit", "t2", &[0, 0]).await;
        topic_admin::rename(&bob, &"t2".into(), &"t3".into()).await.expect("a rename");
    });
}

#[test]
fn a_hidden_group_whose_offsets_cannot_be_read_is_not_taken_to_have_none() {
    run_as_owner(async |world, bob| {
        for name in ["t", "t2"] {
            world.commit("audit", name, &[0, 0]).await;
        }
        let (id, _) = world.topic("t2").await.expect("the topic");
        let deleted = Str::from("t2");
        world.admin.delete_topics(from_ref(&deleted)).await.expect("a deletion");
        world.env.sleep(SECOND).await;
        // A coordinator serves none of a group's offsets until the restore of its topics has ended.
        tokio::select! {
            biased;
            result = world.admin.restore_topic(id, &deleted, false) => panic!("{result:?}"),
            () = world.env.sleep(SECOND / 20) => {}
        }
        world.env.sleep(SECOND).await;
        let options = options("t", 3);
        let plan = topic_admin::plan_repartition(&bob, &options).await;
        assert!(matches!(plan, Err(topic_admin::Error::Client(_))), "{plan:?}");

        world.admin.restore_topic(id, &deleted, false).await.expect("a restore");
        let outcome = topic_admin::repartition(&bob, &options, &mut |_| {}).await;
        assert_rejected(outcome, "a group that you may not describe has offsets");
    });
}

#[test]
fn groups_without_a_coordinator_are_not_taken_to_be_absent() {
    let settings =
        [("offsets.topic.num.partitions", "3"), ("offsets.topic.replication.factor", "1")];
    run(3, &settings, async |world| {
        world.create("t", 2, &[FOREVER]).await;
        world.commit("g", "t", &[0, 0]).await;
        world.hosts[2].kill();
        world.env.sleep(SECOND * 20).await;
        let options = options("t", 3);
        let plan = topic_admin::plan_repartition(&world.admin, &options).await;
        assert_rejected(plan, "has no coordinator");
        world.start_nodes(&[3]).await;
        world.repartition(&options).await.expect("a repartition");
    });
}
