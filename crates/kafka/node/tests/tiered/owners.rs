//! A broker uses a store only if it is provably its cluster's, and the metadata stays whole.

use std::path::Path;

use client_core::Error;
use env::Files;
use tier::Event;
use wire::ErrorCode;
use wire::messages::DescribeConfigsRequest;
use wire::messages::describe_configs_request::DescribeConfigsResource;

use super::*;

pub(super) const SWEEPING: Settings =
    &[("remote.log.sweep.interval.ms", "1000"), ("remote.log.sweep.grace.ms", "0")];
/// Many rounds of uploads, deletions and sweeps.
pub(super) const A_WHILE: Duration = Duration::from_secs(8);

fn copy_dir(from: &Files, to: &Files, dir: &Path) {
    to.create_dir_all(dir).unwrap();
    for entry in from.read_dir(dir).unwrap() {
        let path = dir.join(entry.name);
        if entry.is_dir {
            copy_dir(from, to, &path)
        } else {
            to.write_atomically(&path, &from.read(&path).unwrap()).unwrap()
        }
    }
}

fn code<T: std::fmt::Debug>(result: Result<T, Error>) -> ErrorCode {
    match result {
        Err(Error::Refused { code, .. }) => code,
        other => panic!("{other:?}"),
    }
}

impl World {
    /// A stopped cluster on copies of the disks, with the same store.
    fn copy(&self) -> World {
        let start = Start { site: "copy", ..self.start.clone() };
        let copy = World::new(&self.sim, start, self.store.clone());
        for (from, to) in self.hosts.iter().zip(&copy.hosts) {
            // Only the files of a process get the current time.
            let copier = to.start();
            for dir in ["/data", "/more"] {
                copy_dir(&from.disk().files(), copier.files(), Path::new(dir));
            }
            to.kill();
        }
        copy
    }

    /// The segment files of the metadata topic on the first node.
    pub(super) fn metadata_files(&self) -> Vec<String> {
        let dirs = ["/data", "/more"].map(|dir| [0, 1].map(|it| format!("{dir}/{METADATA}-{it}")));
        let paths = dirs.concat().into_iter().map(|dir| format!("{dir}/{:020}.log", 0));
        paths.filter(|path| self.hosts[0].disk().files().exists(path).unwrap()).collect()
    }

    pub(super) async fn refusal(&self, id: usize) -> Option<String> {
        let resource = DescribeConfigsResource {
            resource_type: 4,
            resource_name: Str::from(id.to_string()),
            configuration_keys: Some(vec![Str::from("ottla.storage")]),
            ..Default::default()
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        let response = self.cluster.broker(id as i32).await.ok()?.call(&request).await.ok()?;
        let entry = response.results[0].configs.iter().find(|it| &*it.name == "tiering.error")?;
        entry.value.as_deref().map(str::to_owned)
    }

    /// Waits until a broker refuses its store for this reason, and returns the code to adopt it.
    async fn refuses(&self, id: usize, reason: &str) -> String {
        self.until(async || self.refusal(id).await.is_some()).await;
        self.env.sleep(A_WHILE).await;
        let refusal = self.refusal(id).await.unwrap();
        assert!(refusal.contains(reason), "{refusal}");
        refusal.split_once("rsm.config.adopt=").unwrap().1[..8].to_owned()
    }

    async fn restart_on(&mut self, id: usize, prefix: &'static str, code: Option<String>) {
        self.stop(id).await;
        (self.start.prefix, self.start.adoption_code) = (prefix, code);
        self.restart(id).await;
        self.until(async || self.offset(EARLIEST).await >= 0).await;
    }

    async fn copy_store(&self, to: &str) {
        let store = self.store.store(&self.env);
        for key in self.store.keys().iter().filter(|key| !key.starts_with(to)) {
            store.child(to).put(key, self.store.object(key).unwrap()).await.unwrap();
        }
    }

    pub(super) async fn with_history(&self, replicas: &[i32]) {
        self.create(&[replicas], &[]).await;
        self.produce(0..12).await;
        self.until_offset(EARLIEST_LOCAL, 10).await;
    }
}

#[test]
fn a_broker_with_another_url_neither_uploads_nor_deletes() {
    on_cluster(2, SWEEPING, async |world| {
        world.with_history(&[2]).await;
        world.restart_on(2, "typo", None).await;
        world.produce(12..22).await;
        world.refuses(2, "the cluster's remote segments are in sim://store.").await;
        assert_eq!((world.objects().len(), world.local_segments(2)), (6, vec![10, 15, 20]));
        assert_eq!(world.refusal(1).await, None);
        world.restart_on(2, "", None).await;
        world.until_offset(EARLIEST_LOCAL, 20).await;
        assert_eq!((world.read().await, world.refusal(2).await), (numbers(0..22), None));
    });
}

#[test]
fn of_two_brokers_that_begin_on_different_stores_one_is_refused() {
    on_cluster(2, &[], async |world| {
        world.stop(2).await;
        world.start.prefix = "other";
        world.restart(2).await;
        world.create(&[&[1], &[2]], &[]).await;
        world.produce_to(0, 0..7).await;
        world.produce_to(1, 0..7).await;
        world.env.sleep(A_WHILE).await;
        assert_ne!(world.refusal(1).await.is_some(), world.refusal(2).await.is_some());
        assert_eq!(world.remote_segments().len(), 1);
    });
}

#[test]
fn a_store_that_was_emptied_or_unmounted_is_not_used_until_it_is_back() {
    on_cluster(1, &[], async |world| {
        world.with_history(&[1]).await;
        world.env.sleep(A_WHILE).await;
        let remove = |key: String| (world.store.remove(&key).unwrap(), key);
        let away: Vec<_> = world.store.keys().into_iter().map(remove).collect();
        world.produce(12..22).await;
        world.refuses(1, "it lacks the marker").await;
        assert_eq!((world.store.keys(), world.local_segments(1)), (vec![], vec![10, 15, 20]));
        for (body, key) in away {
            world.store.store(&world.env).put(&key, body).await.unwrap();
        }
        world.until_offset(EARLIEST_LOCAL, 20).await;
        assert_eq!(world.read().await, numbers(0..22));
    });
}

#[test]
fn a_store_is_moved_by_copying_and_adopting_it() {
    on_cluster(2, SWEEPING, async |world| {
        world.with_history(&[1, 2]).await;
        world.copy_store("new").await;
        world.restart_on(2, "new", None).await;
        let code = world.refuses(2, "are in sim://store.").await;
        world.restart_on(2, "new", Some(code.clone())).await;
        // The broker that is left on the old store notices.
        world.refuses(1, "are in sim://store/new.").await;
        world.restart_on(1, "new", None).await;
        world.produce(12..22).await;
        world.until_offset(EARLIEST_LOCAL, 20).await;
        let (new, old): (Vec<_>, Vec<_>) =
            world.remote_segments().into_iter().partition(|key| key.starts_with("new/"));
        assert_eq!((new.len(), old.len(), world.read().await), (4, 2, numbers(0..22)));
        // The code is spent.
        world.restart_on(2, "", Some(code)).await;
        world.refuses(2, "are in sim://store/new.").await;
    });
}

/// The original is idle, so the copy has all its claims.
#[test]
fn a_copy_of_a_running_cluster_cannot_touch_its_objects() {
    for count in [1, 2] {
        on_cluster(count, SWEEPING, async |world| {
            world.with_history(&[1]).await;
            world.env.sleep(A_WHILE).await;
            let (mut copy, objects) = (world.copy(), world.objects());
            copy.start_all().await;
            copy.admin.erase_topics(&[TOPIC]).await.unwrap();
            copy.refuses(count, "runs on a copy").await;
            // It stays out when the original is gone.
            world.hosts.iter().for_each(SimNode::kill);
            copy.env.sleep(A_WHILE).await;
            assert_eq!(world.objects(), objects);
            world.start_all().await;
            world.until(async || world.offset(EARLIEST).await == 0).await;
            world.produce(12..22).await;
            world.until_offset(EARLIEST_LOCAL, 20).await;
            assert_eq!(world.read().await, numbers(0..22));
        });
    }
}

/// The copy has all claims, and nobody answers its challenge.
#[test]
fn a_copy_of_a_stopped_cluster_cannot_touch_its_objects() {
    for count in [1, 2] {
        on_cluster(count, SWEEPING, async |world| {
            world.with_history(&[1]).await;
            world.env.sleep(A_WHILE).await;
            world.hosts.iter().for_each(SimNode::kill);
            let (mut copy, objects) = (world.copy(), world.objects());
            copy.start_all().await;
            copy.admin.erase_topics(&[TOPIC]).await.unwrap();
            copy.refuses(count, "were copied or moved").await;
            copy.hosts.iter().for_each(SimNode::kill);
            copy.start_all().await;
            copy.refuses(1, "were copied or moved").await;
            assert_eq!(world.objects(), objects);
            world.start_all().await;
            world.until(async || world.offset(EARLIEST).await == 0).await;
            world.produce(12..22).await;
            world.until_offset(EARLIEST_LOCAL, 20).await;
            assert_eq!(world.read().await, numbers(0..22));
            copy.refuses(1, "runs on a copy").await;
        });
    }
}

/// Without the file that has its own birth time, a copy is what a block-level snapshot is.
#[test]
fn an_unrecognized_copy_stops_deleting_when_its_original_returns() {
    on_cluster(1, SWEEPING, async |world| {
        world.with_history(&[1]).await;
        world.env.sleep(A_WHILE).await;
        world.stop(1).await;
        let (mut copy, objects) = (world.copy(), world.objects());
        for dir in ["/data", "/more"] {
            copy.hosts[0].disk().files().remove_file(format!("{dir}/remote-store-owner")).unwrap();
        }
        copy.start_all().await;
        copy.env.sleep(A_WHILE).await;
        assert_eq!(copy.refusal(1).await, None);
        world.restart(1).await;
        world.refuses(1, "its owner has metadata").await;
        copy.admin.erase_topics(&[TOPIC]).await.unwrap();
        copy.env.sleep(A_WHILE).await;
        assert_eq!((world.objects(), world.read().await), (objects, numbers(0..12)));
        assert!(copy.refusal(1).await.unwrap().contains("another copy of this cluster"));

        copy.stop(1).await;
        let code = world.refuses(1, "a copy has taken over").await;
        world.restart_on(1, "", Some(code)).await;
        world.admin.erase_topics(&[TOPIC]).await.unwrap();
        world.until(async || world.objects().is_empty()).await;
        assert_eq!(world.refusal(1).await, None);
    });
}

#[test]
fn a_cluster_that_moved_to_other_disks_adopts_its_store_once() {
    on_cluster(2, &[], async |world| {
        world.with_history(&[1]).await;
        world.env.sleep(A_WHILE).await;
        world.hosts.iter().for_each(SimNode::kill);
        let mut moved = world.copy();
        moved.start_all().await;
        let code = moved.refuses(2, "were copied or moved").await;
        moved.restart_on(2, "", Some(code)).await;
        // The leader needs no code: the new owner answers its challenge.
        moved.produce(12..22).await;
        moved.until_offset(EARLIEST_LOCAL, 20).await;
        moved.hosts.iter().for_each(SimNode::kill);
        moved.start.adoption_code = None;
        moved.start_all().await;
        moved.until(async || moved.offset(EARLIEST).await == 0).await;
        moved.produce(22..27).await;
        moved.until_offset(EARLIEST_LOCAL, 25).await;
        assert_eq!((moved.read().await, moved.refusal(1).await), (numbers(0..27), None));
    });
}

#[test]
fn an_older_copy_is_refused_while_the_original_is_stopped_until_it_adopts_the_store() {
    on_cluster(1, SWEEPING, async |world| {
        world.with_history(&[1]).await;
        world.env.sleep(A_WHILE).await;
        let mut copy = world.copy();
        world.produce(12..22).await;
        world.until_offset(EARLIEST_LOCAL, 20).await;
        world.env.sleep(Duration::from_secs(1)).await;
        world.stop(1).await;
        let objects = world.objects();
        copy.start_all().await;
        copy.until(async || copy.offset(EARLIEST).await == 0).await;
        copy.produce(112..117).await;
        copy.turn_trash_off().await;
        copy.admin.delete_records([((TOPIC, 0), 5)].into()).await.unwrap();
        let code = copy.refuses(1, "runs on a copy").await;
        assert_eq!((copy.objects(), copy.local_segments(1)), (objects, vec![10, 15]));
        copy.restart_on(1, "", Some(code)).await;
        copy.until_offset(EARLIEST_LOCAL, 15).await;
        copy.env.sleep(A_WHILE).await;
        // One segment is deleted and one uploaded. The original's last two are not swept.
        assert_eq!(copy.remote_segments().len(), 4);
        assert_eq!(copy.read().await, [numbers(5..12), numbers(112..117)].concat());
        world.restart(1).await;
        world.refuses(1, "runs on a copy").await;
    });
}

#[test]
fn another_cluster_shares_a_prefix_without_harm() {
    on_cluster(1, SWEEPING, async |world| {
        world.with_history(&[1]).await;
        let start = Start { site: "other", ..world.start.clone() };
        let mut other = World::new(&world.sim, start, world.store.clone());
        other.start_all().await;
        other.with_history(&[1]).await;
        other.env.sleep(A_WHILE).await;
        assert_eq!((world.read().await, other.read().await), (numbers(0..12), numbers(0..12)));
    });
}

/// Without claims and a marker, the metadata and the store are as Apache Kafka and version 5 of the
/// stored formats leave them.
#[test]
fn lost_metadata_deletes_nothing_and_a_store_without_a_marker_is_taken_over() {
    on_cluster(1, SWEEPING, async |world| {
        world.with_history(&[1]).await;
        world.stop(1).await;
        let (files, mut events) = (world.hosts[0].disk().files(), Vec::new());
        for path in world.metadata_files() {
            for batch in records::batches(&files.read(&path).unwrap()) {
                for record in &batch.unwrap().records(1 << 20).unwrap() {
                    events.push(Bytes::copy_from_slice(record.unwrap().value.unwrap()));
                }
            }
            files.remove_dir_all(Path::new(&path).parent().unwrap()).unwrap();
        }
        world.restart(1).await;
        world.refuses(1, "has lost records of __remote_log_metadata").await;
        assert_eq!((world.offset(EARLIEST).await, world.objects().len()), (0, 6));

        let producer = client_core::Producer::new(&world.cluster, Default::default());
        for value in events {
            let partition = match Event::decode(value.clone()).unwrap().unwrap() {
                Event::Add(segment) => segment.partition,
                Event::Update(update) => update.partition,
                Event::Claim(_) => continue,
            };
            let partition = Some(tier::metadata_partition(partition, 2));
            let (topic, value) = (METADATA, Some(value));
            let record =
                client_core::ProducerRecord { topic, partition, value, ..Default::default() };
            producer.send(record).await.unwrap().settled().await.unwrap();
        }
        world.restart_on(1, "typo", None).await;
        let owners = world.store.keys().into_iter().filter(|key| key.starts_with("ottla-owners/"));
        owners.for_each(|key| drop(world.store.remove(&key)));
        world.refuses(1, "it lacks the cluster's newest segments").await;
        world.restart_on(1, "", None).await;
        world.produce(12..22).await;
        world.until_offset(EARLIEST_LOCAL, 20).await;
        assert_eq!(world.read().await, numbers(0..22));
    });
}

#[test]
fn the_metadata_topic_cannot_lose_records_while_a_topic_is_tiered() {
    let settings = &[
        ("log.retention.bytes", "1"),
        ("log.retention.check.interval.ms", "500"),
        ("log.initial.task.delay.ms", "0"),
        ("log.roll.ms", "1000"),
        ("rlmm.config.remote.log.metadata.topic.retention.ms", "1"),
    ];
    on_cluster(1, settings, async |world| {
        world.create(&[&[1]], &[("retention.bytes", "-1"), ("segment.ms", "9999999")]).await;
        world.produce(0..12).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        let admin = &world.admin;
        let delete = async || admin.delete_topics(&[METADATA]).await.unwrap().remove(0).1;
        let alter = async |name: &'static str, change| {
            admin.alter_configs(TOPIC_RESOURCE, &METADATA, vec![(name.into(), change)]).await
        };
        let trimmed = admin.delete_records([((METADATA, 0), -1)].into()).await.unwrap();
        let mut codes = vec![
            code(delete().await),
            code(trimmed.into_values().next().unwrap()),
            code(admin.create_partitions(&METADATA, 3, None).await),
            code(alter("retention.ms", ConfigChange::Delete).await),
        ];
        for (name, value) in [
            ("retention.ms", "1000"),
            ("retention.bytes", "1000"),
            ("cleanup.policy", "compact"),
            ("unclean.leader.election.enable", "true"),
        ] {
            codes.push(code(alter(name, ConfigChange::Set(value.into())).await));
        }
        assert_eq!(codes, [ErrorCode::PolicyViolation; 8]);
        alter("segment.ms", ConfigChange::Set("500".into())).await.unwrap();
        world.env.sleep(A_WHILE).await;
        let starts = [0, 1].map(|index| ((METADATA, index), EARLIEST));
        let starts = admin.list_offsets(starts.into(), false).await.unwrap();
        assert!(starts.into_values().all(|start| start.unwrap().offset == 0));
        admin.erase_topics(&[TOPIC]).await.unwrap();
        delete().await.unwrap();
    });
}
