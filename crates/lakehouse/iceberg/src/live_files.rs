//! The files of one snapshot, and which delete files apply to which data files.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::{Content, Entry, Manifest, Partition};

/// The manifests of one snapshot. Consecutive snapshots share most of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveFiles {
    pub manifests: Vec<Arc<Manifest>>,
}

impl LiveFiles {
    pub fn manifest(&self, path: &str) -> Option<&Arc<Manifest>> {
        self.manifests.iter().find(|manifest| manifest.file.path == path)
    }

    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.manifests.iter().flat_map(|manifest| &manifest.entries)
    }

    pub fn data_files(&self) -> impl Iterator<Item = &Entry> {
        self.entries().filter(|entry| !entry.file.has_deletes())
    }

    pub fn delete_files(&self) -> impl Iterator<Item = &Entry> {
        self.entries().filter(|entry| entry.file.has_deletes())
    }

    pub fn deletes(&self) -> DeleteIndex<'_> {
        let mut index = DeleteIndex::default();
        for entry in self.delete_files() {
            let file = &entry.file;
            let scope = match (file.content, &file.referenced_data_file) {
                (Content::PositionDeletes, Some(path)) => index.by_path.entry(path).or_default(),
                (Content::EqualityDeletes, _) if file.partition.0.is_empty() => &mut index.global,
                _ => index.by_partition.entry(&file.partition).or_default(),
            };
            scope.push(entry);
        }
        index
    }
}

/// The delete files of a snapshot by their scope.
#[derive(Debug, Default)]
pub struct DeleteIndex<'a> {
    by_path: BTreeMap<&'a str, Vec<&'a Entry>>,
    by_partition: BTreeMap<&'a Partition, Vec<&'a Entry>>,
    global: Vec<&'a Entry>,
}

impl<'a> DeleteIndex<'a> {
    /// Returns the position and equality delete files that a reader applies to a data file.
    pub fn of(&self, data: &Entry) -> Vec<&'a Entry> {
        let file = &data.file;
        let of_file = self.by_path.get(&*file.path).into_iter().flatten();
        let of_partition = self.by_partition.get(&file.partition).into_iter().flatten();
        let of_partition = of_partition.filter(|delete| delete.file.spec_id == file.spec_id);
        let applies = |delete: &&Entry| match delete.file.content {
            Content::EqualityDeletes => data.sequence_number < delete.sequence_number,
            _ => data.sequence_number <= delete.sequence_number,
        };
        of_file.chain(of_partition).chain(&self.global).copied().filter(applies).collect()
    }
}
