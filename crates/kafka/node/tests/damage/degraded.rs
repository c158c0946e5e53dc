//! Demotion by hand, and for a stalled disk, an unreachable port or a wrong clock.

use client_core::{Admin, GroupOffset};

use super::*;

const ALL: &[i32] = &[1, 2, 3];
const MONTH_MS: i64 = 30 * 24 * 3_600_000;

#[test]
fn a_demoted_broker_leads_only_as_the_last_choice_until_it_is_promoted() {
    with_topic(&[], async |world| {
        let unknown = world.configure(OF_BROKERS, "broker.demoted.9", Some("typo")).await;
        assert_eq!(ErrorCode::from(unknown), ErrorCode::BrokerIdNotRegistered);
        assert_eq!(world.configure(OF_BROKERS, "broker.demoted.1", Some("new disk")).await, 0);
        world.await_state(2, 2, ALL).await;
        world.stop(1).await;
        world.start(&[1]).await;
        world.pass(10).await;
        assert_eq!(world.state(), (2, ALL.to_vec()), "a restart returns no leadership");
        world.stop(2).await;
        assert_eq!(world.state(), (3, vec![1, 3]), "a failover passes it over");
        world.start(&[2]).await;
        assert_eq!(world.configure(OF_BROKERS, "broker.demoted.1", None).await, 0);
        world.await_state(10, 1, ALL).await;
    });
}

#[test]
fn a_leader_with_a_stalled_disk_is_replaced_and_returns_more_slowly_each_time() {
    with_topic(&[("flush.messages", "1")], async |world| {
        for recovery_seconds in [60, 120] {
            let (stall, began) = (Duration::from_secs(3), world.env.now());
            world.host(1).set_blocking_delay(stall..=stall);
            while world.degraded().is_empty() {
                world.send("key", Some(1)).await;
                assert!(world.env.now() - began < Duration::from_secs(30));
            }
            assert_eq!(world.degraded(), ["1: disk stalls in /data"]);
            assert_eq!(world.state().0, 2);
            world.host(1).set_blocking_delay(Duration::ZERO..=Duration::ZERO);
            let line = r#"ottla_broker_degraded{broker="1",reason="disk stalls in /data"} 1"#;
            assert!(world.metrics(2).await.contains(line));
            world.pass(recovery_seconds - 20).await;
            assert_eq!(world.state().0, 2);
            world.await_state(45, 1, ALL).await;
            assert_eq!(world.degraded(), [""; 0]);
        }
    });
}

#[test]
fn a_disk_that_is_always_busy_with_flushes_of_10_ms_is_healthy() {
    with_topic(&[], async |world| {
        let (flush, began) = (Duration::from_millis(10), world.env.now());
        world.host(1).set_blocking_delay(flush..=flush);
        while world.env.now() - began < Duration::from_secs(12) {
            assert!(world.send("key", Some(1)).await >= flush);
        }
        assert_eq!((world.degraded(), world.state().0), (vec![], 1));
    });
}

#[test]
fn a_leader_whose_data_port_drops_packets_is_replaced() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..2).await;
        world.sim.network().block(world.host(1).address(), 9092);
        world.await_state(8, 2, ALL).await;
        assert_eq!(world.degraded(), ["1: other brokers cannot reach its data port"]);
        world.pass(70).await;
        assert_eq!(world.state().0, 2, "it is probed although it leads nothing");
        world.sim.network().heal();
        world.await_state(70, 1, ALL).await;
        world.assert_everywhere(0, &keys).await;
    });
}

#[test]
fn nothing_moves_while_most_brokers_are_degraded() {
    with_topic(&[], async |world| {
        world.sim.network().block(world.host(2).address(), 9092);
        world.pass(10).await;
        world.host(1).set_clock_skew_ms(MONTH_MS);
        world.pass(10).await;
        assert_eq!((world.degraded().len(), world.state()), (2, (1, ALL.to_vec())));
    });
}

#[test]
fn one_wrong_clock_deletes_nothing() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..9).await;
        world.host(1).set_clock_skew_ms(MONTH_MS);
        world.await_state(10, 2, ALL).await;
        assert_eq!(
            world.degraded(),
            ["1: its clock differs from the other nodes' by over 5 minutes"]
        );
        world.assert_everywhere(0, &keys).await;
        world.hosts.iter().for_each(|host| host.set_clock_skew_ms(MONTH_MS));
        world.pass(5).await;
        assert_eq!(world.fetch(1, 9).await.log_start_offset, 9, "the month has really passed");
    });
}

#[test]
fn one_wrong_clock_does_not_empty_the_trash() {
    with_topic(&[], async |world| {
        let admin = Admin::new(&connect(&world.env, "n2:9092"));
        admin.delete_topics(&[TOPIC]).await.expect("a response");
        for host in &world.hosts {
            world.pass(3).await;
            host.set_clock_skew_ms(MONTH_MS);
            world.pass(3).await;
            host.set_clock_skew_ms(0);
        }
        assert_eq!(world.image().trash.iter().count(), 1);
        world.hosts.iter().for_each(|host| host.set_clock_skew_ms(MONTH_MS));
        world.pass(5).await;
        assert_eq!(world.image().trash.iter().count(), 0);
    });
}

#[test]
fn one_wrong_clock_expires_no_committed_offset() {
    with_brokers_and_topic(&[("offsets.retention.minutes", "10080")], &[], async |world| {
        let (admin, group) = (Admin::new(&connect(&world.env, "n2:9092")), Str::from("idle"));
        let offset = GroupOffset { offset: 0, leader_epoch: -1, metadata: Str::default() };
        let offsets = [((TOPIC, 0), offset)].into_iter().collect();
        admin.alter_group_offsets(&group, &offsets).await.expect("committed");
        let image = world.image();
        let coordinator = image.topics.partition("__consumer_offsets", 0).expect("a topic").leader;
        world.host(coordinator as usize).set_clock_skew_ms(MONTH_MS);
        world.pass(15).await;
        assert_eq!(admin.group_offsets(&group, None).await.expect("offsets").len(), 1);
        world.hosts.iter().for_each(|host| host.set_clock_skew_ms(MONTH_MS));
        world.pass(15).await;
        assert_eq!(admin.group_offsets(&group, None).await.expect("offsets").len(), 0);
    });
}
