//! Under random faults, each state of the table has exactly the records before its offsets.
//! `SEEDS=100` runs more seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client_core::{Producer, ProducerConfig, Str};
use iceberg::{Commit, FileChanges, Value};
use iceberg_catalog::Fault;
use iceberg_files::Layout;
use object_storage::{ErrorKind, Fault as StoreFault, Operation};
use serde_json::json;

use super::world::{SECOND, UNAVAILABLE, World, Writer, event, record, rows, run, send};
use crate::error::Error;
use crate::memory::Budget;
use crate::output::Output;
use crate::progress::Progress;
use crate::table::Table;
use crate::{Request, State};

const KEYS: u64 = 40;

enum Effect {
    /// With the columns `n` and `doc`.
    Row(i64, String),
    Delete,
    Bad,
}

#[derive(Default)]
struct Model {
    is_upsert: bool,
    count: i64,
    /// The committed records by partition and offset, with their keys.
    log: BTreeMap<(i32, i64), (i64, Effect)>,
    /// Of the keys that exist.
    docs: BTreeMap<i64, String>,
}

impl Model {
    fn change(&mut self, id: i64, choice: u64) -> (Effect, Option<String>) {
        self.count += 1;
        let (n, mut doc) = (self.count, format!("doc {}", self.count));
        let mut row = json!({"id": id, "n": n, "doc": doc, format!("added{}", n / 150): n});
        match (choice, self.docs.get(&id).filter(|_| self.is_upsert)) {
            (0, _) => return (Effect::Bad, Some("{".to_owned())),
            (1 | 2, Some(_)) => {
                self.docs.remove(&id);
                return (Effect::Delete, (choice == 1).then(|| event("d", &json!(null))));
            }
            (3..=6, Some(old)) => (doc, row["doc"]) = (old.clone(), json!(UNAVAILABLE)),
            _ => {}
        }
        self.docs.insert(id, doc.clone());
        (Effect::Row(n, doc), Some(if self.is_upsert { event("u", &row) } else { row.to_string() }))
    }

    async fn transaction(&mut self, world: &World, producer: &Producer) {
        let (random, docs) = (world.env.random(), self.docs.clone());
        let (mut records, mut effects) = (Vec::new(), Vec::new());
        for _ in 0..=random.below(20) {
            let id = random.below(KEYS) as i64;
            let (effect, value) = self.change(id, random.below(14));
            records.push(record(id as i32 % 3, world.env.clock().wall_ms(), id, value));
            effects.push((id, effect));
        }
        producer.begin_transaction().unwrap();
        let offsets = send(producer, records).await;
        if random.chance(1, 5) {
            producer.abort_transaction().await.unwrap();
            self.docs = docs;
        } else {
            producer.commit_transaction().await.unwrap();
            self.log.extend(
                offsets
                    .into_iter()
                    .zip(effects)
                    .map(|(offset, it)| ((it.0 as i32 % 3, offset), it)),
            );
        }
    }

    /// The rows and the bad records before a table's offsets.
    fn at(&self, table: &Table) -> (Vec<Vec<Value>>, Vec<Vec<Value>>) {
        let positions = Progress::of(&table.metadata).unwrap().positions;
        let (mut rows, mut bad) = (BTreeMap::new(), Vec::new());
        for (&(partition, offset), (id, effect)) in &self.log {
            let key = (*id, if self.is_upsert { 0 } else { offset });
            match effect {
                _ if offset >= positions[partition as usize].next => {}
                Effect::Row(n, doc) => {
                    _ = rows.insert(
                        key,
                        vec![Value::Int64(*id), Value::Int64(*n), Value::text(doc.as_str())],
                    )
                }
                Effect::Delete => _ = rows.remove(&key),
                Effect::Bad => bad.push(vec![Value::Int32(partition), Value::Int64(offset)]),
            }
        }
        (rows.into_values().collect(), bad)
    }

    /// The partition and offset of the first delete of a bad record's key after it.
    fn next_delete(&self, bad: &[Value]) -> Option<(i32, i64)> {
        let at = (bad[0].as_integer().unwrap() as i32, bad[1].as_integer().unwrap());
        let (key, mut later) = (self.log[&at].0, self.log.range(at..));
        later.find(|(_, it)| it.0 == key && matches!(it.1, Effect::Delete)).map(|it| *it.0)
    }

    async fn check(&self, world: &World) {
        let Some(table) = world.table("t").await else { return };
        let (expected, bad) = self.at(&table);
        let positions = Progress::of(&table.metadata).unwrap().positions;
        assert_eq!(rows(&table, &["id", "n", "doc"]).await, expected);
        let Some(errors) = world.table("t_errors").await else { return assert!(bad.is_empty()) };
        let found = rows(&errors, &["_kafka.partition", "_kafka.offset"]).await;
        // The errors table is committed first, so it may reflect deletes that the table lacks.
        let is_kept = |record: &[Value]| match self.next_delete(record) {
            Some((partition, offset)) => {
                offset >= positions[partition as usize].next && found.iter().any(|it| it == record)
            }
            None => true,
        };
        let mut kept = self.at(&errors).1;
        assert!(bad.iter().all(|record| kept.contains(record)), "a bad record is lost");
        kept.retain(|record| is_kept(record.as_slice()));
        assert_eq!(found, kept);
    }
}

/// Moves the rows of one data file, as another program's compaction does.
pub(super) async fn rewrite(mut table: Table) -> Result<(), Error> {
    let Some(entry) = table.files.data_files().next().cloned() else { return Ok(()) };
    let deleted = table.deleted(&entry.file, &table.files.deletes().of(&entry)).await?;
    let mut output = Output::new(&table.metadata, &Budget::new(usize::MAX))?;
    let mut scan = table.scan(&entry.file, &Layout::new(table.metadata.schema())?, deleted)?;
    while let Some((_, row)) = scan.next().await? {
        output.write(&table, &row).await?;
    }
    let rewrite_of = table.metadata.current_snapshot().map(|it| it.sequence_number);
    let mut changes = FileChanges {
        added: output.finish().await?,
        removed: [entry.file.path].into(),
        rewrite_of,
        ..FileChanges::default()
    };
    table.commit_files(Commit::new(&table.metadata), &mut changes).await
}

/// Returns when some more files exist, which is at a random step of a commit.
async fn reach_a_step(world: &World) {
    let (random, before) = (world.env.random(), world.store.keys().len());
    for _ in 0..500 {
        if world.store.keys().len() != before {
            break;
        }
        world.env.sleep(Duration::from_millis(4)).await;
    }
    world.env.sleep(Duration::from_millis(random.below(60))).await;
}

async fn inject(world: &World, writers: &mut Vec<Writer>) {
    let random = world.env.random();
    match random.below(14) {
        0..=2 => *writers = vec![world.start(Request::default())],
        3 if writers.len() < 3 => writers.push(world.start(Request::default())),
        4 => {
            writers[0].node.pause();
            writers.push(world.start(Request::default()));
            world.env.sleep(2 * SECOND).await;
            writers[0].node.resume();
        }
        5 => world.store.inject(
            Operation::Any,
            StoreFault::Fail(ErrorKind::Unavailable),
            50 + 50 * random.below(2),
        ),
        6 => world.store.inject(Operation::Write, StoreFault::LostResponse, 60),
        7 => world.catalog.set_down(true),
        8 => world.roll_back(1 + random.below(3) as usize).await,
        9 | 10 => {
            if let Some(table) = world.table("t").await {
                _ = rewrite(table).await;
            }
        }
        _ => {
            for _ in 0..3 {
                let faults = [
                    Fault::None,
                    Fault::LoseRequest,
                    Fault::LoseResponse,
                    Fault::Delay,
                    Fault::Repeat,
                    Fault::Conflict,
                ];
                world.catalog.fail_commit(faults[random.below(6) as usize]);
            }
        }
    }
}

async fn check_files(world: &World) {
    let table = world.table("t").await.unwrap();
    let mut paths: BTreeSet<Arc<str>> = BTreeSet::new();
    for snapshot in &table.metadata.snapshots {
        for file in
            iceberg::read_manifest_list(&table.get(&snapshot.manifest_list).await.unwrap()).unwrap()
        {
            if paths.insert(file.path.as_str().into()) {
                let bytes = table.get(&file.path).await.unwrap();
                paths.extend(
                    iceberg::Manifest::read(file, &bytes)
                        .unwrap()
                        .entries
                        .into_iter()
                        .map(|it| it.file.path),
                );
            }
        }
    }
    for path in paths {
        table.get(&path).await.expect("a snapshot names the file");
    }
}

async fn simulate(world: &mut World, is_upsert: bool) {
    let random = world.env.random().clone();
    world.settings.config.snapshot_retention_ms = 10_000;
    "table".clone_into(&mut world.settings.config.errors);
    if random.chance(1, 2) {
        "bucket(2, n)".clone_into(&mut world.settings.config.partition_by);
    }
    if random.chance(1, 3) {
        world.memory_bytes = 48 << 10;
    }
    let config = ProducerConfig {
        transactional_id: Some(Str::copy_from("model")),
        ..ProducerConfig::default()
    };
    let producer = Producer::new(world.admin.cluster(), config);
    producer.init_transactions().await.unwrap();
    let (mut model, mut writers) =
        (Model { is_upsert, ..Model::default() }, vec![world.start(Request::default())]);
    for _ in 0..40 {
        world.store.inject(Operation::Write, StoreFault::Slow(Duration::from_millis(5)), 100);
        if random.chance(1, 4) {
            // As behind another table's compaction, commits come between a plan and its own commit.
            let (lock, pause) =
                (Arc::clone(&writers[0].shared.maintenance), world.env.sleep(6 * SECOND));
            drop(world.env.spawn("other table", async move {
                let _guard = lock.lock().await;
                pause.await;
            }));
        }
        model.transaction(world, &producer).await;
        reach_a_step(world).await;
        inject(world, &mut writers).await;
        world.env.sleep(Duration::from_millis(random.below(1_500))).await;
        world.store.heal();
        world.catalog.set_down(false);
        model.check(world).await;
        for writer in &writers {
            if let State::Stopped(reason) = &writer.status.lock().state {
                panic!("stopped: {reason}");
            }
        }
    }
    writers.truncate(1);
    world.settle(&writers[0]).await.unwrap();
    writers.clear();
    model.check(world).await;
    check_files(world).await;
}

fn with_seeds(is_upsert: bool) {
    for seed in 0..std::env::var("SEEDS").map_or(4, |it| it.parse().unwrap()) {
        eprintln!("seed {seed}");
        run(seed, async |world| Box::pin(simulate(world, is_upsert)).await);
    }
}

#[test]
fn appends_are_exactly_once() {
    with_seeds(false);
}

#[test]
fn upserts_are_exactly_once() {
    with_seeds(true);
}
