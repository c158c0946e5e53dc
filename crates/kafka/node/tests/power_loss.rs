//! The whole node on the simulated environment: it starts, takes records, loses its power, starts
//! again, and gives back what was on the disk.

use std::time::Duration;

use client_core::{Admin, NewTopic};
use env::{DiskFault, DiskOperation};

use crate::support::*;

const NO_FLUSH: &[(&str, &str)] = &[("log.flush.before.ack", "false")];

#[test]
fn what_was_flushed_survives_the_loss_of_power() {
    for seed in 0..20 {
        on_a_node(seed, async |broker, user| {
            let node = start(&broker.start()).await;
            let cluster = client(&user.start());
            create_topic(&cluster, "9223372036854775807").await;
            let mut sent = Vec::new();
            for i in 0..50 {
                let value = format!("value {i}");
                assert_eq!(produce(&cluster, &value).await, i);
                sent.push(value);
            }
            // A stop in order brings everything onto the disk.
            node.stop().await;
            broker.power_loss();

            let _node = start(&broker.start()).await;
            let cluster = client(&user.start());
            assert_eq!(read_all(&cluster).await, sent, "seed {seed}");
            assert_eq!(produce(&cluster, "more").await, 50, "seed {seed}");
        });
    }
}

#[test]
fn without_a_flush_a_prefix_survives_and_the_node_goes_on() {
    let losses = std::cell::Cell::new(0);
    for seed in 0..40 {
        on_a_node(seed, async |broker, user| {
            let _node = start_with(&broker.start(), NO_FLUSH).await;
            let cluster = client(&user.start());
            create_topic(&cluster, "9223372036854775807").await;
            let mut sent = Vec::new();
            for i in 0..30 {
                let value = format!("value {i}");
                produce(&cluster, &value).await;
                sent.push(value);
            }
            broker.power_loss();

            let _node = start(&broker.start()).await;
            let cluster = client(&user.start());
            let kept = read_all(&cluster).await;
            // The metadata was flushed, so the topic is there; of its records a prefix is.
            assert_eq!(kept, sent[..kept.len()], "seed {seed}");
            let next = produce(&cluster, "more").await;
            assert_eq!(next, kept.len() as i64, "seed {seed}");
            losses.set(losses.get() + usize::from(kept.len() < sent.len()));
        });
    }
    assert!(losses.get() > 0, "no seed lost anything: the power loss is none");
}

#[test]
fn the_offsets_of_lost_records_are_reported_and_not_used_again() {
    let losses = std::cell::Cell::new(0);
    for seed in 0..10 {
        on_a_node(seed, async |broker, user| {
            let _node = start_with(&broker.start(), NO_FLUSH).await;
            let cluster = client(&user.start());
            create_topic(&cluster, "9223372036854775807").await;
            // The flush of the new log is over.
            tokio::time::sleep(Duration::from_secs(6)).await;
            for i in 0..30 {
                produce(&cluster, &format!("value {i}")).await;
            }
            // The high watermark is checkpointed.
            tokio::time::sleep(Duration::from_secs(6)).await;
            broker.power_loss();

            let node = start_with(&broker.start(), NO_FLUSH).await;
            let cluster = client(&user.start());
            let next = produce(&cluster, "more").await;
            let lost = node.broker_and_cleaner().expect("a broker").0.replicas().lost_ends();
            let lost = Vec::from_iter(lost.into_iter().map(|it| it.offsets));
            let values_from = async |offset| match fetch_at(&cluster, offset).await.records {
                Some(wire::Records::Bytes(bytes)) => decode(&bytes),
                other => panic!("{other:?}"),
            };
            let kept = values_from(0).await.iter().filter(|it| *it != "more").count() as i64;
            assert_eq!(lost, Vec::from_iter((kept < 30).then_some(kept..30)), "seed {seed}");
            assert!(next >= 30, "seed {seed}: offset {next} is used twice");
            // A group that had read everything gets the new record.
            assert_eq!(values_from(30).await, ["more"], "seed {seed}");
            losses.set(losses.get() + lost.len());
        });
    }
    assert!(losses.get() > 0, "no seed lost anything");
}

#[test]
fn a_definition_is_flushed_even_if_other_records_are_not() {
    for seed in 0..10 {
        on_a_node(seed, async |broker, user| {
            let settings = [NO_FLUSH[0], ("connect.config.storage.topic", "t")];
            let _node = start_with(&broker.start(), &settings).await;
            let cluster = client(&user.start());
            create_with(&cluster, TOPIC, 1, 1, &[]).await;
            produce(&cluster, "connector").await;
            broker.power_loss();

            let _node = start_with(&broker.start(), &settings).await;
            assert_eq!(read_all(&client(&user.start())).await, ["connector"], "seed {seed}");
        });
    }
}

#[test]
fn a_node_that_was_killed_serves_again_at_once() {
    on_a_node(1, async |broker, _user| {
        let _node = start(&broker.start()).await;
        broker.kill();
        let env = broker.start();
        let began = env.now();
        std::mem::forget(start(&env).await);
        // It does not wait for the session of its own dead incarnation to expire.
        assert!(env.now() - began < Duration::from_secs(1));
    });
}

#[test]
fn the_first_stop_after_a_kill_does_not_sync_each_empty_log() {
    const PARTITIONS: i32 = 600;
    on_a_node(1, async |broker, user| {
        let _node = start(&broker.start()).await;
        let topic = NewTopic { name: TOPIC, partitions: Some(PARTITIONS), ..NewTopic::default() };
        let created = Admin::new(&client(&user.start())).create_topics(vec![topic]).await;
        assert!(created.expect("an answer").iter().all(|(_, result)| result.is_ok()));
        broker.kill();
        let node = start(&broker.start()).await;
        let before = broker.disk().changes();
        node.stop().await;
        let changes = broker.disk().changes() - before;
        assert!(changes < PARTITIONS as u64, "{changes} files were opened, written or synced");
    });
}

#[test]
fn a_killed_process_loses_nothing_acknowledged() {
    for seed in 0..20 {
        on_a_node(seed, async |broker, user| {
            let _node = start(&broker.start()).await;
            let cluster = client(&user.start());
            create_topic(&cluster, "9223372036854775807").await;
            let mut sent = Vec::new();
            for round in 0..3 {
                for i in 0..20 {
                    let value = format!("value {round} {i}");
                    produce(&cluster, &value).await;
                    sent.push(value);
                }
                broker.kill();
                std::mem::forget(start(&broker.start()).await);
            }
            let cluster = client(&user.start());
            assert_eq!(read_all(&cluster).await, sent, "seed {seed}");
        });
    }
}

/// Kafka-semantics 211: one directory that fails leaves the others; without any, or without the
/// metadata log, the node ends and says why.
#[test]
fn a_node_ends_when_all_its_directories_or_its_metadata_log_failed() {
    for (struck, said) in [("t-0", "all log directories have failed: /data"), ("meta", "/meta/")] {
        on_a_node(1, async |broker, user| {
            let settings = [("log.dirs", "/data"), ("metadata.log.dir", "/meta")];
            let node = start_with(&broker.start(), &settings).await;
            let cluster = client(&user.start());
            create_topic(&cluster, "1").await;
            broker.disk().inject(DiskFault::io(DiskOperation::Write).on(struck));
            let _ = try_produce(&cluster, "bad", 1).await;
            let reason = node.failed().await;
            assert!(reason.contains(said), "{reason}");
        });
    }
}

/// Kafka-storage §3.6: with `flush.messages` = 1 an acknowledgement, whatever the acks, says that
/// the record is on the disk. By default it says so too, since a single node is the whole ISR.
#[test]
fn what_is_acknowledged_after_a_sync_survives_the_loss_of_power() {
    const NEVER: &str = "9223372036854775807";
    for (flush_messages, settings, acks) in [
        ("1", NO_FLUSH, 1),
        ("1", NO_FLUSH, -1),
        (NEVER, &[("log.flush.before.ack", "true")], -1),
        (NEVER, &[], -1),
        (NEVER, &[], 1),
    ] {
        for seed in 0..15 {
            on_a_node(seed, async |broker, user| {
                let _node = start_with(&broker.start(), settings).await;
                let cluster = client(&user.start());
                create_topic(&cluster, flush_messages).await;
                let mut sent = Vec::new();
                for i in 0..10 + seed {
                    let value = format!("value {i}");
                    assert_eq!(try_produce(&cluster, &value, acks).await, (0, i as i64));
                    sent.push(value);
                }
                assert_eq!(read_all(&cluster).await, sent, "seed {seed}");
                broker.power_loss();

                let _node = start_with(&broker.start(), settings).await;
                let cluster = client(&user.start());
                assert_eq!(read_all(&cluster).await, sent, "seed {seed}");
            });
        }
    }
}

#[test]
fn flush_ms_brings_records_onto_the_disk_in_time() {
    on_a_node(1, async |broker, user| {
        let settings = [("log.flush.interval.ms", "500"), NO_FLUSH[0]];
        let _node = start_with(&broker.start(), &settings).await;
        let env = user.start();
        let cluster = client(&env);
        create_topic(&cluster, "9223372036854775807").await;
        assert_eq!(produce(&cluster, "value").await, 0);
        env.sleep(Duration::from_millis(600)).await;
        broker.power_loss();

        let _node = start(&broker.start()).await;
        assert_eq!(read_all(&client(&user.start())).await, ["value"]);
    });
}

#[test]
fn a_record_whose_sync_fails_is_not_acknowledged() {
    on_a_node(1, async |broker, user| {
        let settings = [("log.dirs", "/data,/more"), ("metadata.log.dir", "/more")];
        let _node = start_with(&broker.start(), &settings).await;
        let cluster = client(&user.start());
        create_topic(&cluster, "1").await;
        produce(&cluster, "good").await;
        broker.disk().inject(DiskFault::io(DiskOperation::Sync).on(".ottla_journal"));
        let storage_error = 56;
        assert_eq!(try_produce(&cluster, "bad", -1).await.0, storage_error);
        assert_eq!(try_produce(&cluster, "worse", 1).await.0, storage_error);
    });
}
