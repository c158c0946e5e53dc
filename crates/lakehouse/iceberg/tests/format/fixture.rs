//! A table whose files are in memory. Its data files are empty.

use std::collections::BTreeMap;
use std::sync::Arc;

use iceberg::{
    ColumnStats, Commit, Content, DataFile, Error, Field, FileChanges, FileKind, LiveFiles,
    Manifest, Partition, PartitionBy, Properties, Schema, Snapshot, SnapshotProducer, Step,
    TableMetadata, Type, Value, read_manifest_list,
};

pub(crate) struct Table {
    pub(crate) metadata: TableMetadata,
    pub(crate) live: LiveFiles,
    pub(crate) store: BTreeMap<String, Vec<u8>>,
    pub(crate) now_ms: i64,
    pub(crate) seed: u64,
}

pub(crate) fn schema() -> Schema {
    let mut schema = Schema::new(vec![
        Field::optional(0, "id", Type::Int),
        Field::optional(0, "price", Type::Decimal { precision: 9, scale: 2 }),
        Field::optional(0, "ratio", Type::Float),
        Field::optional(0, "tags", Type::map(0, Type::String, 0, Type::list(0, Type::Fixed(3)))),
        Field::optional(0, "meta", Type::Struct(vec![Field::required(0, "at", Type::Timestamptz)])),
    ]);
    schema.assign_ids(0);
    schema
}

impl Table {
    pub(crate) fn new(partition_by: &str) -> Self {
        let spec = partition_by.parse().and_then(|by: PartitionBy| by.bind(&schema())).unwrap();
        let (uuid, location) = (iceberg::uuid(u128::MAX), "s3://lake/t".to_owned());
        let metadata =
            TableMetadata::new(uuid, location, schema(), spec, Properties::new(), 0).unwrap();
        Table { metadata, live: LiveFiles::default(), store: BTreeMap::new(), now_ms: 0, seed: 1 }
    }

    pub(crate) fn random(&mut self) -> u64 {
        self.seed = self.seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        self.seed.rotate_left(32)
    }

    pub(crate) fn data(&mut self, partition: &[Value]) -> DataFile {
        let random = self.random();
        let path = self.metadata.new_location(FileKind::Data, self.now_ms, random);
        self.store.insert(path.clone(), Vec::new());
        let id = ColumnStats {
            field_id: 1,
            size: Some(400),
            value_count: Some(100),
            null_count: Some(2),
            nan_count: Some(0),
            lower: iceberg::value::to_bytes(&Value::Int32(-1)),
            upper: iceberg::value::to_bytes(&Value::Int32(7)),
        };
        DataFile {
            path: path.into(),
            spec_id: self.metadata.default_spec_id,
            partition: Partition(partition.to_vec()),
            record_count: 100,
            size: 1000,
            columns: vec![id],
            split_offsets: vec![4],
            ..DataFile::default()
        }
    }

    pub(crate) fn deletes(&mut self, data: &DataFile, record_count: u64) -> DataFile {
        let (content, referenced_data_file) = (Content::PositionDeletes, Some(data.path.clone()));
        DataFile { content, referenced_data_file, record_count, ..self.data(&data.partition.0) }
    }

    pub(crate) fn apply(&mut self, commit: &Commit) -> Result<(), Error> {
        self.metadata = self.metadata.apply(commit, None, self.now_ms)?;
        Ok(())
    }

    pub(crate) fn commit(&mut self, changes: &FileChanges) -> Result<Commit, Error> {
        let (commit, random) = (Commit::new(&self.metadata), self.random());
        let mut producer = SnapshotProducer::new(
            &self.metadata,
            &self.live,
            commit,
            changes,
            self.now_ms,
            random,
        )?;
        loop {
            match producer.step()? {
                Step::Read(location) => producer.supply(&self.store[&location])?,
                Step::Write(location, bytes) => {
                    assert!(self.store.insert(location, bytes.into()).is_none())
                }
                Step::Done(done) => {
                    self.live = done.files;
                    return self.apply(&done.commit).map(|()| done.commit);
                }
            }
        }
    }

    pub(crate) fn change(
        &mut self,
        added: &[&DataFile],
        removed: &[&DataFile],
    ) -> Result<Commit, Error> {
        self.commit(&changes(added, removed))
    }

    pub(crate) fn append(&mut self, partition: &[Value]) -> DataFile {
        let file = self.data(partition);
        self.change(&[&file], &[]).unwrap();
        file
    }

    pub(crate) fn current(&self) -> &Snapshot {
        self.metadata.current_snapshot().unwrap()
    }

    pub(crate) fn load(&self, snapshot: &Snapshot) -> LiveFiles {
        let mut files = LiveFiles::default();
        for file in read_manifest_list(&self.store[&snapshot.manifest_list]).unwrap() {
            let bytes = &self.store[&file.path];
            files.manifests.push(Arc::new(Manifest::read(file, bytes).unwrap()));
        }
        files
    }
}

pub(crate) fn changes(added: &[&DataFile], removed: &[&DataFile]) -> FileChanges {
    FileChanges {
        added: added.iter().copied().cloned().collect(),
        removed: removed.iter().map(|file| file.path.clone()).collect(),
        ..FileChanges::default()
    }
}
