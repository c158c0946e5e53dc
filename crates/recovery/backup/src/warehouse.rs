//! The stored form of the Iceberg tables in a broker's data directory. No topic has their files,
//! and they keep rows whose records have expired.
//!
//! A file is a list of chunks in ordinary packs, so a prune treats it as it treats records. A table
//! is copied before the cut, so its topic continues it. Cuts have the tables of their base.

use serde::{Deserialize, Serialize};
use table_admin::TableFile;

use crate::manifest::{Chunk, Contents, Topic};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Warehouse {
    /// The end offset of the catalog's topic before the tables were listed, if they could be.
    pub(crate) catalog_end: Option<i64>,
    pub(crate) tables: Vec<Table>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Table {
    /// `NAMESPACE.TABLE`.
    pub(crate) name: String,
    pub(crate) topic: String,
    /// Identifies it, also after a rebuild has renamed it.
    pub(crate) location: String,
    /// When its files were listed.
    pub(crate) time_ms: i64,
    /// Partitions with offsets from which it needs their records.
    pub(crate) offsets: Vec<(i32, i64)>,
    /// Whether its chunks are encrypted with the passphrase.
    pub(crate) is_encrypted: bool,
    /// The last is the version, by which the table exists.
    pub(crate) files: Vec<File>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct File {
    pub(crate) listed: TableFile,
    /// The `end` of each is a position in the file.
    pub(crate) chunks: Vec<Chunk>,
}

impl Table {
    pub(crate) fn chunks(&self) -> impl Iterator<Item = &Chunk> {
        self.files.iter().flat_map(|file| &file.chunks)
    }

    /// Whether this copy of its topic begins after records that the table lacks.
    pub(crate) fn is_overtaken_by(&self, topic: &Topic) -> bool {
        self.offsets.iter().any(|&(index, offset)| {
            let partition = usize::try_from(index).ok().and_then(|it| topic.partitions.get(it));
            partition.is_some_and(|it| (0..it.start).contains(&offset))
        })
    }
}

impl Warehouse {
    /// Whether a cut with these topics lacks a table, or records that one of the tables needs.
    pub(crate) fn is_outdated<'a>(&self, topic: &dyn Fn(&str) -> Option<&'a Topic>) -> bool {
        let catalog = topic(system_topics::ICEBERG_CATALOG).and_then(|it| it.partitions.first());
        let is_overtaken = |it: &Table| topic(&it.topic).is_some_and(|log| it.is_overtaken_by(log));
        catalog.zip(self.catalog_end).is_some_and(|(now, end)| now.end > end)
            || self.tables.iter().any(is_overtaken)
    }
}

impl Contents {
    pub(crate) fn tables(&self) -> &[Table] {
        self.warehouse.as_ref().map_or(&[], |it| &it.tables)
    }

    pub(crate) fn table_chunks(&self) -> impl Iterator<Item = &Chunk> {
        self.tables().iter().flat_map(Table::chunks)
    }

    pub(crate) fn table_chunks_mut(&mut self) -> impl Iterator<Item = &mut Chunk> {
        let tables = self.warehouse.iter_mut().flat_map(|it| &mut it.tables);
        tables.flat_map(|it| &mut it.files).flat_map(|file| &mut file.chunks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::Partition;

    #[test]
    fn a_new_table_or_an_expired_record_outdates_the_copy() {
        let table = Table { topic: "t".to_owned(), offsets: vec![(0, 10)], ..Table::default() };
        let warehouse = Warehouse { catalog_end: Some(1), tables: vec![table] };
        let topic = |start, end| Topic {
            partitions: vec![Partition { start, end, ..Partition::default() }],
            ..Topic::default()
        };
        for (catalog_end, start, expected) in [(1, 10, false), (2, 10, true), (1, 11, true)] {
            let catalog = topic(0, catalog_end);
            let log = topic(start, 20);
            let find = |name: &str| Some(if name == "t" { &log } else { &catalog });
            assert_eq!(warehouse.is_outdated(&find), expected, "{catalog_end} {start}");
        }
    }
}
