//! Maintenance of real Parquet files, with a simulated clock, store and catalog.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use env::Sim;
use iceberg::maintenance::Erasure;
use iceberg::{
    Commit, DataFile, Field, FileChanges, FileKind, MAIN, Manifest, Partition, PartitionBy, Schema,
    Type, Update, Value,
};
use iceberg_catalog::{Catalog, Fault, MemoryCatalog, NewTable, Source, TableName, Warehouse};
use iceberg_files::Layout;
use object_storage::SimStore;

use super::{Maintenance, Turn};
use crate::error::Error;
use crate::output::OpenFile;
use crate::progress::OFFSETS;
use crate::table::{Lake, Table};

const DAY_MINUTES: i64 = 1440;

struct World {
    catalog: MemoryCatalog,
    table: Table,
    maintenance: Maintenance,
    retention_ms: i64,
    row_retention_ms: i64,
    erasure: Option<Erasure>,
    overdue: Option<String>,
    is_enabled: bool,
    lock: Arc<tokio::sync::Mutex<()>>,
    warnings: parking_lot::Mutex<Vec<String>>,
}

fn source() -> Source {
    Source { topic: "t".to_owned(), topic_id: "1".to_owned() }
}

/// The table's only column is a minute, and it is partitioned by day.
fn simulate(test: impl AsyncFnOnce(&mut World)) {
    let sim = Sim::new(1);
    let env = sim.node("node").start();
    sim.block_on(async {
        let warehouse = Warehouse::of_store(SimStore::new().store(&env));
        let catalog = MemoryCatalog::new(&env, warehouse.clone());
        let schema = Schema::new(vec![Field::optional(1, "minute", Type::Long)]);
        let spec = "truncate(1440, minute)".parse::<PartitionBy>().unwrap().bind(&schema).unwrap();
        let (name, new) = (
            TableName::new("kafka", "t"),
            NewTable { source: source(), schema, spec, properties: [].into() },
        );
        let created = catalog.create(&name, &new).await.unwrap();
        let lake = Lake { env, catalog: Arc::new(catalog.clone()), warehouse: Arc::new(warehouse) };
        let table = Table::open(&lake, name, created).await.unwrap();
        test(&mut World {
            catalog,
            table,
            maintenance: Maintenance::default(),
            retention_ms: 0,
            row_retention_ms: -1,
            erasure: None,
            overdue: None,
            is_enabled: true,
            lock: Arc::default(),
            warnings: Vec::new().into(),
        })
        .await;
    });
}

impl World {
    async fn sleep(&self, minutes: i64) {
        self.table.lake.env.sleep(Duration::from_mins(minutes.unsigned_abs())).await;
    }

    async fn write(&self, minutes: Range<i64>) -> DataFile {
        let day = Value::Int64(minutes.start / DAY_MINUTES * DAY_MINUTES);
        let layout = Layout::new(self.table.metadata.schema()).unwrap();
        let mut file = OpenFile::new(&self.table, &layout).unwrap();
        for minute in minutes {
            file.writer.push(&[Value::Int64(minute)]).unwrap();
        }
        file.finish(0, Partition(vec![day])).await.unwrap()
    }

    async fn add(&mut self, file: DataFile) {
        let summary = [(OFFSETS.to_owned(), "offsets".to_owned())].into();
        let mut changes = FileChanges { added: vec![file], summary, ..FileChanges::default() };
        self.table.commit_files(Commit::new(&self.table.metadata), &mut changes).await.unwrap();
    }

    async fn append(&mut self, minutes: Range<i64>) -> DataFile {
        let file = self.write(minutes).await;
        self.add(file.clone()).await;
        file
    }

    async fn delete(&mut self, data: &DataFile, positions: Range<u64>) {
        let location = self.table.new_location(FileKind::Deletes);
        let (bytes, file) =
            iceberg_files::write_deletes(location, data, &positions.collect()).unwrap();
        self.table.put(&file.path, bytes.into()).await.unwrap();
        self.add(file).await;
    }

    /// Another writer's view of the table, which later commits make stale.
    async fn view(&self) -> Table {
        let loaded = self.catalog.load(&self.table.name).await.unwrap().unwrap();
        Table::open(&self.table.lake, self.table.name.clone(), loaded).await.unwrap()
    }

    /// The budget is so small that only the smallest files are prefetched.
    async fn step(&mut self) -> Result<bool, Error> {
        let turn = Turn {
            is_enabled: self.is_enabled,
            retention_ms: self.retention_ms,
            row_retention_ms: self.row_retention_ms,
            erasure: self.erasure,
            deadline: self.table.lake.env.now() + Duration::from_secs(10),
            memory_bytes: 32 << 10,
            lock: &self.lock,
            warn: &|warning| self.warnings.lock().push(warning.to_owned()),
        };
        let has_more = self.maintenance.step(&mut self.table, &turn).await;
        self.overdue = self.maintenance.overdue(&self.table, &turn);
        has_more
    }

    /// Leaves an upsert table idle for its whole erasure delay, with a new writer for each turn.
    async fn pass_deadline(&mut self) {
        let mut commit = Commit::new(&self.table.metadata);
        commit
            .set_properties(&self.table.metadata, [("ottla.mode".into(), "upsert".into())].into());
        self.table.commit(&commit).await.unwrap();
        self.erasure = Erasure::new(0, 60_000);
        for _ in 0..16 {
            self.sleep(1).await;
            self.maintenance = Maintenance::default();
            self.maintain().await.unwrap();
        }
    }

    async fn maintain(&mut self) -> Result<(), Error> {
        while self.step().await? {}
        Ok(())
    }

    /// Plans a compaction, which cannot copy until the result is dropped.
    async fn begin_compaction(&mut self) -> tokio::sync::OwnedMutexGuard<()> {
        let guard = Arc::clone(&self.lock).lock_owned().await;
        assert_eq!(self.step().await, Ok(true));
        guard
    }

    async fn remove(&mut self, file: &DataFile) {
        let mut changes =
            FileChanges { removed: [Arc::clone(&file.path)].into(), ..FileChanges::default() };
        self.table.commit_files(Commit::new(&self.table.metadata), &mut changes).await.unwrap();
    }

    async fn append_ten(&mut self) -> Vec<DataFile> {
        let mut files = Vec::new();
        for start in (0..100).step_by(10) {
            files.push(self.append(start..start + 10).await);
        }
        files
    }

    async fn assert_rows(&self, expected: impl Iterator<Item = i64>) {
        let (table, mut rows) = (self.view().await, Vec::new());
        let layout = Layout::new(table.metadata.schema()).unwrap();
        for data in table.files.data_files() {
            let deleted = table.deleted(&data.file, &table.files.deletes().of(data)).await.unwrap();
            let mut scan = table.scan(&data.file, &layout, deleted).unwrap();
            while let Some((_, row)) = scan.next().await.unwrap() {
                rows.push(row[0].as_integer().unwrap());
            }
        }
        rows.sort_unstable();
        assert_eq!(rows, expected.collect::<Vec<_>>());
        assert_eq!(table.metadata.current_snapshot().unwrap().summary[OFFSETS], "offsets");
    }

    /// Checks that every file of every snapshot exists, and counts the other files.
    async fn orphans(&self) -> usize {
        let table = self.view().await;
        let mut named = BTreeSet::from([table.metadata_location.clone()]);
        named.extend(table.metadata.metadata_log.iter().map(|it| it.metadata_file.clone()));
        for snapshot in &table.metadata.snapshots {
            named.insert(snapshot.manifest_list.clone());
            let list = table.get(&snapshot.manifest_list).await.unwrap();
            for file in iceberg::read_manifest_list(&list).unwrap() {
                if named.insert(file.path.clone()) {
                    let bytes = table.get(&file.path).await.unwrap();
                    let entries = Manifest::read(file, &bytes).unwrap().entries;
                    named.extend(entries.iter().map(|it| it.file.path.to_string()));
                }
            }
        }
        let stored = table.lake.warehouse.list(&table.metadata.location).await.unwrap();
        let stored: BTreeSet<_> = stored.into_iter().map(|object| object.key).collect();
        assert_eq!(named.difference(&stored).next(), None);
        stored.len() - named.len()
    }
}

/// In the first two days, the writer crashes before a commit every six hours.
/// `OTTLA_COMMIT_MINUTES=1` runs it at the default commit interval, which takes 40 seconds.
#[test]
fn a_week_of_commits_leaves_few_files_and_no_orphan() {
    let interval_minutes: i64 =
        std::env::var("OTTLA_COMMIT_MINUTES").map_or(60, |it| it.parse().unwrap());
    simulate(async |world| {
        world.retention_ms = 15 * interval_minutes * 60_000;
        for minute in (0..7 * DAY_MINUTES).step_by(interval_minutes as usize) {
            if minute < 2 * DAY_MINUTES && minute % 360 == 0 {
                world.write(minute..minute + 1).await;
                world.maintenance = Maintenance::default();
            }
            world.append(minute..minute + interval_minutes).await;
            world.maintain().await.unwrap();
            assert!(world.table.files.entries().count() < 50);
            assert!(world.table.metadata.snapshots.len() < 30);
            if minute == 2 * DAY_MINUTES {
                assert!(world.orphans().await >= 8);
            }
            world.sleep(interval_minutes).await;
        }
        world.assert_rows(0..7 * DAY_MINUTES).await;
        assert_eq!(world.orphans().await, 0);
    });
}

#[test]
fn a_stale_rewrite_does_not_bring_deleted_rows_back() {
    simulate(async |world| {
        let file = world.append(0..10).await;
        world.maintain().await.unwrap();
        world.delete(&file, 0..3).await;
        let stale = world.view().await;
        world.delete(&file, 3..5).await;
        world.table = stale;
        assert!(matches!(world.maintain().await, Err(Error::Conflict(_))));
        world.maintain().await.unwrap();
        world.assert_rows(5..10).await;
        let files: Vec<_> = world.table.files.entries().map(|it| it.file.clone()).collect();
        assert_eq!((files.len(), files[0].record_count), (1, 5));
        world.delete(&files[0], 0..5).await;
        world.maintain().await.unwrap();
        assert_eq!(world.table.files.entries().count(), 0);
    });
}

#[test]
fn no_fault_of_the_catalog_loses_a_row_or_a_file() {
    for fault in
        [Fault::LoseRequest, Fault::LoseResponse, Fault::Delay, Fault::Repeat, Fault::Reject]
    {
        simulate(async |world| {
            for minute in 0..14 {
                world.append(minute..minute + 1).await;
            }
            // Once for the rewrite, and once for the expiry.
            (0..2).for_each(|_| world.catalog.fail_commit(fault));
            for _ in 0..4 {
                _ = world.maintain().await;
                world.orphans().await;
                world.sleep(10).await;
            }
            world.sleep(4 * DAY_MINUTES).await;
            world.maintain().await.unwrap();
            world.assert_rows(0..14).await;
            let Table { files, metadata, .. } = &world.table;
            let found = (files.entries().count(), metadata.snapshots.len(), world.orphans().await);
            assert_eq!(found, (1, 10, 0), "{fault:?}");
        });
    }
}

#[test]
fn a_damaged_file_is_named_and_does_not_hold_up_the_others() {
    simulate(async |world| {
        let damaged = DataFile { record_count: 2, ..world.write(0..1).await };
        world.add(damaged.clone()).await;
        for minute in 1..11 {
            world.append(minute..minute + 1).await;
        }
        assert!(world.maintain().await.unwrap_err().to_string().contains(&*damaged.path));
        world.sleep(6).await;
        world.maintain().await.unwrap();
        assert_eq!(world.table.files.entries().count(), 2);
    });
}

#[test]
fn a_stale_writer_keeps_the_files_of_its_successor() {
    simulate(async |world| {
        let stale = world.view().await;
        world.append(0..1).await;
        world.sleep(4 * DAY_MINUTES).await;
        world.table = stale;
        world.maintain().await.unwrap();
        world.assert_rows(0..1).await;

        world.write(1..2).await;
        world.catalog.of_cluster("other").take_over(&world.table.name, &source()).await.unwrap();
        world.sleep(4 * DAY_MINUTES).await;
        assert!(matches!(world.maintain().await, Err(Error::Stop(_))));
        world.catalog.take_over(&world.table.name, &source()).await.unwrap();
        assert_eq!(world.orphans().await, 1);
    });
}

#[test]
fn rows_that_are_deleted_or_moved_during_a_compaction_leave_the_copy() {
    simulate(async |world| {
        world.retention_ms = i64::MAX;
        let files = world.append_ten().await;
        world.delete(&files[1], 2..4).await;
        let paused = world.begin_compaction().await;
        world.delete(&files[1], 1..6).await;
        world.delete(&files[9], 7..8).await;
        world.remove(&files[3]).await;
        world.append(30..35).await;
        drop(paused);
        world.step().await.unwrap();
        assert_eq!(world.table.files.data_files().count(), 2);
        world.assert_rows((0..100).filter(|it| !matches!(it, 11..16 | 35..40 | 97))).await;
    });
}

#[test]
fn rows_that_a_rollback_brings_back_during_a_compaction_stay() {
    simulate(async |world| {
        world.retention_ms = i64::MAX;
        let files = world.append_ten().await;
        let reference = world.table.metadata.refs[MAIN].clone();
        world.delete(&files[1], 2..4).await;
        world.append(100..110).await;
        let paused = world.begin_compaction().await;
        let updates = vec![Update::SetSnapshotRef { ref_name: MAIN.to_owned(), reference }];
        world.table.commit(&Commit { requirements: Vec::new(), updates }).await.unwrap();
        drop(paused);
        world.step().await.unwrap();
        assert_eq!(world.table.files.data_files().count(), 2);
        world.assert_rows(0..100).await;
    });
}

#[test]
fn the_metadata_of_the_built_in_catalog_is_bounded_without_maintenance() {
    simulate(async |world| {
        world.is_enabled = false;
        for minute in 0..40 {
            world.append(minute..minute + 1).await;
            world.maintain().await.unwrap();
        }
        assert_eq!((world.table.metadata.snapshots.len(), world.orphans().await), (40, 0));
        assert!(world.warnings.lock().is_empty());

        let summary = [("large".to_owned(), "0".repeat(1 << 20))].into();
        let mut changes = FileChanges { summary, ..FileChanges::default() };
        world.table.commit_files(Commit::new(&world.table.metadata), &mut changes).await.unwrap();
        world.maintain().await.unwrap();
        assert!(world.table.metadata.snapshots.len() < 32);
        assert!(world.warnings.lock()[0].contains("expire before iceberg.snapshot.retention.ms"));
    });
}

#[test]
fn one_deleted_row_leaves_data_files_manifests_and_orphans_of_an_idle_table() {
    simulate(async |world| {
        let (orphan, file) = (world.write(0..100).await, world.append(0..100).await);
        world.delete(&file, 99..100).await;
        world.pass_deadline().await;
        world.assert_rows(0..99).await;
        assert!(world.table.get(&file.path).await.is_err());
        assert!(world.table.files.manifests.iter().all(|it| it.file.files[2] == 0));
        assert_eq!((world.table.metadata.snapshots.len(), world.orphans().await), (1, 0));
        assert_eq!(world.overdue, None);
        let stored = world.table.lake.warehouse.list(&world.table.metadata.location).await.unwrap();
        assert_eq!(world.maintenance.stored_bytes(), Some(stored.iter().map(|it| it.size).sum()));
        assert_eq!(stored.iter().filter(|it| it.key.ends_with(".json")).count(), 4);

        let mut late = FileChanges { added: vec![orphan], ..FileChanges::default() };
        let result = world.table.commit_files(Commit::new(&world.table.metadata), &mut late).await;
        assert!(matches!(result, Err(Error::Conflict(_))));
        let last = world.table.metadata.last_sequence_number;
        world.pass_deadline().await;
        assert_eq!(world.table.metadata.last_sequence_number, last);
    });
}

#[test]
fn a_reference_that_keeps_a_deleted_row_makes_its_erasure_overdue() {
    simulate(async |world| {
        let file = world.append(0..100).await;
        let reference = world.table.metadata.refs[MAIN].clone();
        let updates = vec![Update::SetSnapshotRef { ref_name: "audit".to_owned(), reference }];
        world.table.commit(&Commit { requirements: Vec::new(), updates }).await.unwrap();
        world.delete(&file, 0..1).await;
        world.pass_deadline().await;
        assert!(world.overdue.as_ref().unwrap().contains("audit"));
        world.table.get(&file.path).await.unwrap();
    });
}

#[test]
fn a_deleted_row_that_nobody_erases_is_overdue_without_maintenance() {
    simulate(async |world| {
        world.is_enabled = false;
        let file = world.append(0..100).await;
        world.pass_deadline().await;
        assert_eq!(world.overdue, None);
        world.delete(&file, 0..1).await;
        world.pass_deadline().await;
        assert!(world.overdue.as_ref().unwrap().contains("iceberg.maintenance.enable=false"));
    });
}

#[test]
fn retention_deletes_rows_by_their_timestamps_and_keeps_those_without_one() {
    simulate(async |world| {
        world.append(0..1).await;
        let mut schema = world.table.metadata.schema().clone();
        let timestamp = Field::optional(3, "timestamp", Type::Timestamptz);
        schema.fields.push(Field::optional(2, "_kafka", Type::Struct(vec![timestamp])));
        let (layout, mut commit) =
            (Layout::new(&schema).unwrap(), Commit::new(&world.table.metadata));
        commit.set_schema(&world.table.metadata, schema);
        world.table.commit(&commit).await.unwrap();
        let start_ms = super::now_ms(&world.table);
        for minutes in [1..5, 5..30] {
            let mut file = OpenFile::new(&world.table, &layout).unwrap();
            for minute in minutes {
                let time = Value::Int64((start_ms + minute * 60_000) * 1_000);
                file.writer.push(&[Value::Int64(minute), Value::Struct(vec![time])]).unwrap();
            }
            world.add(file.finish(0, Partition(vec![Value::Int64(0)])).await.unwrap()).await;
        }
        world.row_retention_ms = 30_000;
        for (minutes, first) in [(7, 7), (1, 8), (30, 30)] {
            world.sleep(minutes).await;
            world.maintain().await.unwrap();
            world.assert_rows((0..1).chain(first..30)).await;
        }
    });
}

#[test]
fn an_append_table_keeps_its_last_snapshots_until_a_row_is_deleted() {
    simulate(async |world| {
        world.erasure = Erasure::new(0, 60_000);
        let file = world.append(0..100).await;
        world.append(2000..2001).await;
        world.sleep(20).await;
        world.maintain().await.unwrap();
        assert_eq!(world.table.metadata.snapshots.len(), 2);

        world.delete(&file, 0..1).await;
        world.append(4000..4001).await;
        for _ in 0..16 {
            world.sleep(1).await;
            world.maintenance = Maintenance::default();
            world.maintain().await.unwrap();
        }
        assert!(world.table.get(&file.path).await.is_err());
    });
}

#[test]
fn hidden_fractions_are_found_in_the_stored_statistics() {
    simulate(async |world| {
        let metadata = Arc::clone(&world.table.metadata);
        let (mut schema, mut commit) = (metadata.schema().clone(), Commit::new(&metadata));
        schema.fields.push(Field::optional(2, "_rest", Type::String));
        let layout = Layout::new(&schema).unwrap();
        commit.set_schema(&metadata, schema);
        commit.set_properties(&metadata, [("ottla.value.format".into(), "json".into())].into());
        world.table.commit(&commit).await.unwrap();
        for (rest, is_found) in [(Value::Null, false), (Value::text(r#"{"minute":0.5}"#), true)] {
            let mut file = OpenFile::new(&world.table, &layout).unwrap();
            file.writer.push(&[Value::Int64(0), rest]).unwrap();
            world.add(file.finish(0, Partition(vec![Value::Int64(0)])).await.unwrap()).await;
            world.maintain().await.unwrap();
            assert_eq!(world.maintenance.may_hide_fractions(), is_found);
        }
    });
}

#[test]
fn a_busy_table_is_measured_every_ten_minutes() {
    simulate(async |world| {
        world.append(0..10).await;
        world.maintain().await.unwrap();
        let first = world.maintenance.stored_bytes();
        world.append(10..20).await;
        for (minutes, has_grown) in [(9, false), (2, true)] {
            world.sleep(minutes).await;
            world.maintain().await.unwrap();
            assert_eq!(world.maintenance.stored_bytes() > first, has_grown);
        }
    });
}
