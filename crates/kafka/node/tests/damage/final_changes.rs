//! A change that would destroy records for good is rejected, or goes to the trash.

use client_core::{Admin, ConfigChange, Error, Undone};

use super::*;

fn admin(world: &World<'_>, id: usize) -> Admin {
    Admin::new(&connect(&world.env, &format!("n{id}:9092")))
}

fn log_starts(world: &World<'_>) -> Vec<i64> {
    let brokers = world.nodes.iter().flatten().filter_map(Node::broker_and_cleaner);
    brokers.map(|it| it.0.replicas().get("t", 0).expect("a replica").log_start_offset()).collect()
}

async fn rolling_restart(world: &mut World<'_>, settings: BrokerSettings) {
    for id in 1..=3 {
        world.stop(id).await;
        let env = world.host(id).start();
        let starting = env.spawn("start", start_node_with(env.clone(), id, settings));
        world.nodes[id - 1] = Some(starting.await.expect("the node starts"));
        world.pass(20).await;
    }
}

#[test]
fn a_typo_in_the_static_retention_is_undone() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..6).await;
        world.hosts.iter().for_each(|host| host.set_clock_skew_ms(17 * 3_600_000));
        rolling_restart(world, &[("log.retention.hours", "16")]).await;
        assert_eq!(log_starts(world), [6, 6, 6]);
        let early = admin(world, 2).replan_and_restore_records(Some("t"), Undone::All, &[]).await;
        assert!(early.expect_err("the typo applies").to_string().contains("still in effect"));
        rolling_restart(world, &[("log.retention.hours", "168")]).await;
        let operator = admin(world, 2);
        operator.replan_and_restore_records(Some("t"), Undone::All, &[]).await.expect("a restore");
        world.pass(3).await;
        assert_eq!(log_starts(world), [0, 0, 0]);
        world.assert_everywhere(0, &keys).await;
    });
}

#[test]
fn a_switch_to_compaction_is_rejected_while_a_record_has_no_key() {
    with_topic(&[], async |world| {
        world.fill(0..5).await;
        let record = ProducerRecord { topic: TOPIC, ..Default::default() };
        world.producer.send(record).await.expect("room").settled().await.expect("an offset");
        world.fill(5..6).await;
        let switch = async |id, kind, name: &str, key: &str| {
            let changes = vec![(Str::copy_from(key), ConfigChange::Set("compact".into()))];
            admin(world, id).alter_configs(kind, &Str::copy_from(name), changes).await
        };
        // Node 1 is the leader.
        for id in 1..=3 {
            for (kind, name, key) in
                [(OF_TOPIC, "t", "cleanup.policy"), (OF_BROKERS, "", "log.cleanup.policy")]
            {
                let text = switch(id, kind, name, key).await.expect_err("no key").to_string();
                assert!(text.contains("offset 5 of partition 0 has no key"), "{text}");
            }
        }
        admin(world, 2).trim_records([((TOPIC, 0), 6)].into()).await.expect("a response");
        switch(2, OF_TOPIC, "t", "cleanup.policy").await.expect("all records have keys");
    });
}

#[test]
fn without_a_controller_a_trim_is_rejected_and_kafkas_api_deletes() {
    with_topic(&[], async |world| {
        world.fill(0..2).await;
        let operator = admin(world, 1);
        (2..=3).for_each(|id| world.host(id).kill());
        let results = operator.trim_records([((TOPIC, 0), 1)].into()).await.expect("a response");
        let error = results.into_values().find_map(Result::err).expect("a rejection");
        assert!(
            matches!(&error, Error::Refused { message, .. } if message.contains("--erase")),
            "{error}"
        );
        assert_eq!(log_starts(world)[0], 0);
        // It times out waiting for the followers.
        _ = operator.delete_records([((TOPIC, 0), -1)].into()).await;
        assert!(log_starts(world)[0] > 0);
    });
}
