//! Replicas of a tiered partition are added, moved and elected.

use super::*;

impl World {
    /// The stray log of `u` that broker 2 reports.
    async fn stray(&self) -> Option<String> {
        let entries = self.admin.report(2, wire::extension::report::STORAGE).await.ok()?;
        let entry = entries.iter().find(|it| it.0.as_str() == "stray.u")?;
        Some(entry.1.strip_prefix("2 ")?.to_owned())
    }

    async fn reassign(&self, replicas: &[i32]) {
        let moves = [((TOPIC, 0), Some(replicas.to_vec()))].into();
        self.admin.alter_partition_reassignments(moves, true).await.unwrap();
        self.until(async || {
            let (leader, in_sync) = self.placement(0).await;
            replicas.contains(&leader) && in_sync == replicas.len()
        })
        .await;
        self.env.sleep(Duration::from_millis(500)).await;
    }
}

/// ReassignReplicaExpand, ReassignReplicaShrink and ReassignReplicaMove.
#[test]
fn kafka_semantics_232_a_new_replica_takes_its_state_from_the_store() {
    on_cluster(3, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        assert_eq!(world.produce_as((7, 0), 0, false).await, (0, 0));
        world.produce(1..33).await;
        world.until_offset(EARLIEST_LOCAL, 30).await;
        world.reassign(&[1, 2]).await;
        assert_eq!(world.local_segments(2), [30]);
        world.hosts[1].power_loss();
        world.restart(2).await;
        world.reassign(&[2]).await;
        world.produce(33..43).await;
        world.until_offset(EARLIEST_LOCAL, 40).await;
        world.reassign(&[3]).await;
        assert_eq!(world.produce_as((7, 0), 0, false).await, (0, 0), "a duplicate is recognized");
        assert_eq!((world.read().await, world.remote_segments().len()), (numbers(0..43), 8));
    });
}

#[test]
fn with_kip_1023_a_new_replica_copies_only_what_is_not_uploaded() {
    let cases: [(Settings, _); 2] =
        [(&[], 15), (&[("follower.fetch.last.tiered.offset.enable", "true")], 30)];
    for (settings, first) in cases {
        on_cluster(2, settings, async |world| {
            world.create(&[&[1]], &[("local.retention.bytes", "3000")]).await;
            world.produce(0..33).await;
            world.until_offset(LATEST_TIERED, 29).await;
            world.until_offset(EARLIEST_LOCAL, 15).await;
            world.reassign(&[2]).await;
            assert_eq!((world.local_segments(2)[0], world.read().await), (first, numbers(0..33)));
        });
    }
}

/// AlterLogDir.
#[test]
fn a_replica_moves_to_another_log_directory() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..33).await;
        world.until_offset(EARLIEST_LOCAL, 30).await;
        let before = world.replica_dir(1);
        let target = if before == Some("/data/t-0") { "/more" } else { "/data" };
        world.admin.alter_replica_log_dirs(1, [((TOPIC, 0), target.into())].into()).await.unwrap();
        world.until(async || world.replica_dir(1) != before).await;
        world.hosts[0].kill();
        world.restart(1).await;
        assert_eq!((world.read().await, world.local_segments(1)), (numbers(0..33), vec![30]));
    });
}

/// FetchFromLeaderWithCorruptedCheckpoint.
#[test]
fn corrupt_checkpoints_and_snapshots_lose_nothing() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        for round in 0..3 {
            world.produce(round * 11..round * 11 + 11).await;
            world.until_offset(EARLIEST_LOCAL, round * 10 + 10).await;
            world.stop(1).await;
            let replica = world.replica_dir(1).unwrap();
            let dir = replica.trim_end_matches("/t-0");
            for path in [
                format!("{replica}/leader-epoch-checkpoint"),
                format!("{dir}/log-start-offset-checkpoint"),
                "/data/remote-log-metadata.snapshot".to_owned(),
            ] {
                world.hosts[0].disk().files().write_atomically(path, b"damaged").unwrap();
            }
            world.restart(1).await;
            assert_eq!(world.read().await, numbers(0..round * 11 + 11));
        }
    });
}

#[test]
fn after_an_unclean_election_the_lost_history_is_not_served() {
    on_cluster(3, &[], async |world| {
        world.create(&[&[2, 3]], &[]).await;
        world.produce(0..12).await;
        world.until(async || world.local_segments(3) == [10]).await;
        world.stop(3).await;
        world.produce(112..133).await;
        world.until_offset(EARLIEST_LOCAL, 30).await;
        world.stop(2).await;
        world.restart(3).await;
        world.admin.elect_leaders(true, Some(vec![(TOPIC, 0)])).await.unwrap();
        world.until(async || world.placement(0).await.0 == 3).await;
        world.produce(12..23).await;
        world.until_offset(EARLIEST_LOCAL, 20).await;
        assert_eq!(world.read().await, numbers(0..23));
        // It has to truncate below its first local segment.
        world.restart(2).await;
        world.reassign(&[2]).await;
        assert_eq!(world.read().await, numbers(0..23));
    });
}

#[test]
fn a_leader_that_is_replaced_during_an_upload_leaves_no_objects() {
    on_cluster(3, &[], async |world| {
        use object_storage::{Fault, Operation};
        world.create(&[&[2, 3]], &[]).await;
        // Until the brokers own the store.
        world.env.sleep(Duration::from_secs(3)).await;
        world.store.inject(Operation::Write, Fault::Slow(Duration::from_secs(10)), 100);
        world.produce(0..12).await;
        world.until(async || !world.objects().is_empty()).await;
        world.store.heal();
        world.reassign(&[3]).await;
        world.env.sleep(Duration::from_secs(15)).await;
        assert_eq!((world.objects().len(), world.read().await), (6, numbers(0..12)));
    });
}

/// ListOffsets.
#[test]
fn offsets_in_both_tiers_have_the_leader_epoch_of_their_record() {
    on_cluster(2, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..7).await;
        world.reassign(&[2]).await;
        let moved_ms = world.env.clock().wall_ms();
        world.produce(7..17).await;
        world.env.sleep(Duration::from_millis(1)).await;
        world.produce(17..18).await;
        world.until_offset(EARLIEST_LOCAL, 15).await;
        let metadata = world.cluster.metadata(Some(&[TOPIC])).await.unwrap();
        let second = metadata.topics[0].partitions[0].leader_epoch;
        world.reassign(&[1]).await;
        world.until_offset(LATEST_TIERED, 14).await;
        for (timestamp, expected) in [
            (EARLIEST, (0, 0)),
            (0, (0, 0)),
            (moved_ms, (7, second)),
            (LATEST_TIERED, (14, second)),
            (EARLIEST_LOCAL, (15, second)),
            (PENDING_UPLOAD, (15, second)),
            (MAX_TIMESTAMP, (17, second)),
        ] {
            let found = world.admin.list_offsets([((TOPIC, 0), timestamp)].into(), false).await;
            let found = found.unwrap().pop_first().unwrap().1.unwrap();
            assert_eq!((found.offset, found.leader_epoch), expected, "{timestamp}");
        }
    });
}

/// DeleteSegmentsDueToLogStartOffsetBreach.
#[test]
fn a_replica_that_lost_its_log_is_rebuilt_above_deleted_records() {
    on_cluster(3, &[], async |world| {
        world.create(&[&[2, 3]], &[]).await;
        world.produce(0..23).await;
        world.until_offset(EARLIEST_LOCAL, 20).await;
        world.turn_trash_off().await;
        world.admin.delete_records([((TOPIC, 0), 7)].into()).await.unwrap();
        world.until(async || world.remote_segments().len() == 3).await;
        world.stop(2).await;
        world.hosts[1].disk().files().remove_dir_all(world.replica_dir(2).unwrap()).unwrap();
        world.restart(2).await;
        world.until(async || world.placement(0).await.1 == 2).await;
        world.stop(3).await;
        assert_eq!((world.offset(EARLIEST).await, world.read().await), (7, numbers(7..23)));
    });
}

/// TransactionsWithTieredStore.
#[test]
fn a_new_leader_serves_only_the_committed_transactions_of_fenced_producers() {
    const ONE_SHARD: Settings = &[
        ("transaction.state.log.num.partitions", "1"),
        ("transaction.state.log.replication.factor", "1"),
        ("transaction.state.log.min.isr", "1"),
    ];
    on_cluster(2, ONE_SHARD, async |world| {
        world.create(&[&[1]], &[]).await;
        let mut committed = Vec::new();
        for turn in 0..9 {
            let transactional_id = Some("id".into());
            let config = client_core::ProducerConfig { transactional_id, ..Default::default() };
            let producer = client_core::Producer::new(&world.cluster, config);
            producer.init_transactions().await.unwrap();
            producer.begin_transaction().unwrap();
            for number in turn * 7..turn * 7 + 7 {
                let value = Some(value(number).into());
                let record =
                    client_core::ProducerRecord { topic: TOPIC, value, ..Default::default() };
                producer.send(record).await.unwrap().settled().await.unwrap();
            }
            match turn % 3 {
                // The next producer fences this one.
                0 => {}
                1 => producer.abort_transaction().await.unwrap(),
                _ => {
                    producer.commit_transaction().await.unwrap();
                    committed.extend(turn * 7..turn * 7 + 7);
                }
            }
        }
        world.until(async || world.local_segments(1).len() == 1).await;
        world.reassign(&[2]).await;
        assert_eq!(world.read_from(0, Isolation::ReadCommitted).await, committed);
        assert_eq!(world.read().await, numbers(0..63));
    });
}

/// The topics are not tiered. Broker 2 is lost with the only copy of the last records of `u`.
#[test]
fn a_lost_broker_deletes_a_replaced_replica_only_if_its_leader_has_all_records() {
    for is_restarted in [true, false] {
        on_cluster(3, &[("balancer.enable", "true")], async |world| {
            let other = Str::from_static("u");
            let write = async |world: &World, topic: &Str| {
                let mut batch = BatchBuilder::new(0);
                batch.push_key_value(-1, None, Some(b"value"));
                let request = produce_request(topic.clone(), 0, batch);
                let leader = world.cluster.broker(2).await.unwrap();
                let response = leader.call_version(&request, PRODUCE, LIMIT).await.unwrap();
                assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
            };
            for (name, replicas) in [(TOPIC, vec![2, 1]), (other.clone(), vec![2, 3])] {
                let configs = vec![("min.insync.replicas".into(), "1".into())];
                let topic =
                    NewTopic { name, assignment: vec![replicas], configs, ..Default::default() };
                world.admin.create_topics(vec![topic]).await.unwrap().remove(0).1.unwrap();
            }
            world.env.sleep(Duration::from_secs(2)).await;
            write(world, &TOPIC).await;
            write(world, &other).await;
            world.stop(3).await;
            write(world, &other).await;
            if is_restarted {
                world.hosts[1].kill()
            } else {
                world.hosts[1].pause()
            }
            world.env.sleep(Duration::from_secs(10)).await;
            world.restart(3).await;
            let unclean =
                [("unclean.leader.election.enable".into(), ConfigChange::Set("true".into()))];
            world.admin.alter_configs(TOPIC_RESOURCE, &other, unclean.into()).await.unwrap();
            world
                .until(async || {
                    let metadata = world.cluster.metadata(Some(&[Str::from_static("u")])).await;
                    metadata.is_ok_and(|it| it.topics[0].partitions[0].leader_id == 3)
                })
                .await;
            let moves = [((TOPIC, 0), Some(vec![1])), ((other, 0), Some(vec![3]))];
            world.admin.alter_partition_reassignments(moves.into(), true).await.unwrap();
            world.env.sleep(Duration::from_secs(5)).await;
            if is_restarted {
                world.restart(2).await
            } else {
                world.hosts[1].resume()
            }

            world.until(async || world.stray().await.is_some()).await;
            world.env.sleep(Duration::from_secs(20)).await;
            let (files, path) = (world.hosts[1].disk().files(), world.stray().await.unwrap());
            let segment = files.read(format!("{path}/{:020}.log", 0)).unwrap();
            assert_eq!(records::batches(&segment).count(), 2);
            let entries = ["/data", "/more"].into_iter().flat_map(|it| files.read_dir(it).unwrap());
            assert_eq!(entries.filter(|it| it.name.starts_with("t-0")).count(), 0);
            world.stop(2).await;
            world.restart(2).await;
            world.until(async || world.stray().await.as_ref() == Some(&path)).await;
            world.hosts[1].disk().files().remove_dir_all(&path).unwrap();
            world.until(async || world.stray().await.is_none()).await;
        });
    }
}
