//! The summary of a snapshot. Engines estimate a table's size from its totals.

use super::FileChanges;
use crate::{Content, DataFile, Entry, LiveFiles, Properties};

/// The keys for what was added, what was removed, and what the table has.
const KEYS: [[&str; 3]; 6] = [
    ["added-data-files", "deleted-data-files", "total-data-files"],
    ["added-delete-files", "removed-delete-files", "total-delete-files"],
    ["added-files-size", "removed-files-size", "total-files-size"],
    ["added-records", "deleted-records", "total-records"],
    ["added-position-deletes", "removed-position-deletes", "total-position-deletes"],
    ["added-equality-deletes", "removed-equality-deletes", "total-equality-deletes"],
];

/// One number for each row of [`KEYS`].
#[derive(Default, PartialEq)]
struct Counts([u64; 6]);

impl Counts {
    fn add(&mut self, file: &DataFile) {
        let amounts = match file.content {
            Content::Data => [1, 0, file.size, file.record_count, 0, 0],
            Content::PositionDeletes => [0, 1, file.size, 0, file.record_count, 0],
            Content::EqualityDeletes => [0, 1, file.size, 0, 0, file.record_count],
        };
        for (count, amount) in self.0.iter_mut().zip(amounts) {
            *count = count.saturating_add(amount);
        }
    }
}

pub(super) fn summarize(before: &LiveFiles, changes: &FileChanges) -> Properties {
    let [mut added, mut removed, mut total] = <[Counts; 3]>::default();
    for file in &changes.added {
        added.add(file);
        total.add(file);
    }
    for Entry { file, .. } in before.entries() {
        let counts = if changes.removes(file) { &mut removed } else { &mut total };
        counts.add(file);
    }
    let Counts([data_files, delete_files, ..]) = added;
    let operation = if changes.rewrite_of.is_some() {
        "replace"
    } else if delete_files == 0 && removed == Counts::default() {
        "append"
    } else if data_files == 0 {
        "delete"
    } else {
        "overwrite"
    };
    let mut summary = changes.summary.clone();
    summary.insert("operation".to_owned(), operation.to_owned());
    for (index, keys) in KEYS.into_iter().enumerate() {
        for (key, Counts(counts)) in keys.into_iter().zip([&added, &removed, &total]) {
            if counts[index] > 0 || key.starts_with("total") {
                summary.insert(key.to_owned(), counts[index].to_string());
            }
        }
    }
    summary
}
