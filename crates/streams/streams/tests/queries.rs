//! Interactive queries across instances, and failover to standbys.

use ottla_streams::{KafkaStreams, QueryError, TaskRole};

use crate::world::{EXACTLY_ONCE, REPARTITION, World, sleep_ms, until, word_count};

fn count(streams: &KafkaStreams, partition: i32, word: &str, stale: bool) -> Option<i64> {
    let mut store = streams.store_partition("counts", partition, stale).unwrap().read().unwrap();
    store.key_value::<String, i64>().unwrap().get(&word.to_owned()).unwrap()
}

#[test]
fn each_key_is_found_on_its_owner_and_on_its_standby_which_takes_over() {
    for protocol in ["streams", "classic"] {
        World::run(1, 1, async |world| {
            world.create(&[("input", 4), ("counts", 1)]).await;
            let hosts = [world.host("h0"), world.host("h1")];
            let instances = [0, 1].map(|number| {
                let server = format!("http://h{number}:{number}/");
                let standby = ("num.standby.replicas", "1");
                let own = [("application.server", &*server), ("group.protocol", protocol)];
                hosts[number].start(word_count(), &[EXACTLY_ONCE, standby, own[0], own[1]])
            });
            assert_eq!(instances[0].store_partition_count("counts"), Err(QueryError::NotStarted));
            let words = ["a", "b", "c", "d", "e", "f", "g", "h"];
            world.produce("input", &words.map(|word| (word, word, 1))).await;
            sleep_ms(20_000).await;
            for word in words {
                let key = instances[0].serialize_key("counts", &word.to_owned()).unwrap();
                let [at, other] =
                    [0, 1].map(|n| instances[n].query_metadata_for_key("counts", &key).unwrap());
                assert_eq!(at, other);
                let owner = &instances[usize::from(at.active.unwrap().port)];
                let standby = &instances[usize::from(at.standbys[0].port)];
                assert_eq!(count(owner, at.partition, word, false), Some(1));
                assert_eq!(count(standby, at.partition, word, true), Some(1));
                let strict = standby.store_partition("counts", at.partition, false).err();
                assert!(matches!(strict, Some(QueryError::NotActive { .. })));
                let stale = standby.store_partition("counts", at.partition, true).unwrap();
                assert_eq!((stale.role(), stale.lag()), (TaskRole::Standby, Some(0)));
            }
            assert_eq!(instances[0].instances().len(), 2);
            let unknown = QueryError::UnknownStore("other".to_owned());
            assert_eq!(instances[0].store_hosts("other", 0), Err(unknown));

            let restored = instances[0].metrics().restore_total;
            let gone = instances[1].store_partitions("counts", false).unwrap().remove(0);
            instances[1].close().await.unwrap();
            assert!(
                gone.read().unwrap().key_value::<String, i64>().unwrap().get(&"a".into()).is_err()
            );
            until("failover", async || instances[0].metrics().active_tasks == 8).await;
            assert_eq!(instances[0].metrics().restore_total, restored);
            world.produce("input", &words.map(|word| (word, word, 2))).await;
            world.processed(&["input", REPARTITION]).await;
            assert!(world.read("counts").await.values().all(|counts| counts == &["1", "2"]));
        });
    }
}

#[test]
fn with_a_commit_interval_of_zero_committed_offsets_imply_visible_results() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("counts", 1)]).await;
        let streams = world.host("app").start(word_count(), &[("commit.interval.ms", "0")]);
        streams.running().await.unwrap();
        for round in 1..=10 {
            let produced = tokio::time::Instant::now();
            world.produce("input", &[("k", "a", round)]).await;
            world.processed(&["input", REPARTITION]).await;
            assert_eq!(count(&streams, 0, "a", false), Some(round));
            assert!(produced.elapsed().as_millis() < 100, "{:?}", produced.elapsed());
        }
    });
}
