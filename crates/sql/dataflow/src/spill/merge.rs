//! Reads several runs as one, and keeps their number small.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use sql_scalar::Result;

use super::Disk;
use super::run::{Entry, Purpose, Run, RunReader, RunWriter, decode};
use crate::Row;

/// A merge of sorted runs holds about this much of their blocks, unless the rows are huge.
const MERGE_BYTES: usize = 1 << 20;
const FAN_IN_MIN: usize = 4;
const FAN_IN_MAX: usize = 48;

/// Yields entries in the order of their keys, and those of one key in the order they were written.
pub(crate) struct Merge {
    /// The oldest run first.
    readers: Vec<RunReader>,
    /// The next entry of each reader, with its number. The next of all is the last.
    heads: Vec<(Entry, usize)>,
    reverse: bool,
}

impl Merge {
    fn new(runs: &[Arc<Run>], range: Option<&(Bytes, Bytes)>, reverse: bool) -> Result<Self> {
        let readers =
            runs.iter().map(|run| RunReader::new(Arc::clone(run), range.cloned(), reverse));
        let mut merge = Self { readers: readers.collect(), heads: Vec::new(), reverse };
        (0..runs.len()).try_for_each(|reader| merge.advance(reader))?;
        Ok(merge)
    }

    pub(crate) fn rewind(&mut self) -> Result<()> {
        self.readers =
            std::mem::take(&mut self.readers).into_iter().map(RunReader::rewound).collect();
        self.heads.clear();
        (0..self.readers.len()).try_for_each(|reader| self.advance(reader))
    }

    fn advance(&mut self, reader: usize) -> Result<()> {
        let Some(entry) = self.readers[reader].next()? else { return Ok(()) };
        let position = self.heads.partition_point(|(other, other_reader)| {
            let order = other.0.cmp(&entry.0);
            let order = if self.reverse { order.reverse() } else { order };
            order.then_with(|| other_reader.cmp(&reader)).is_gt()
        });
        self.heads.insert(position, (entry, reader));
        Ok(())
    }

    pub(super) fn peek(&self) -> Option<&[u8]> {
        self.heads.last().map(|(entry, _)| &entry.0[..])
    }

    fn next_entry(&mut self) -> Result<Option<Entry>> {
        let Some((entry, reader)) = self.heads.pop() else { return Ok(None) };
        self.advance(reader)?;
        Ok(Some(entry))
    }

    /// Returns the newest entry of the next key.
    pub(super) fn next_newest(&mut self) -> Result<Option<Entry>> {
        while let Some(entry) = self.next_entry()? {
            if self.peek() != Some(&entry.0[..]) {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    pub(crate) fn next(&mut self) -> Result<Option<(Bytes, Row)>> {
        let Some((key, value)) = self.next_entry()? else { return Ok(None) };
        Ok(Some((key, decode(&value)?)))
    }

    /// Returns the next entry if its key begins with `prefix`.
    pub(crate) fn next_under(&mut self, prefix: &[u8]) -> Result<Option<(Bytes, Row)>> {
        if self.peek().is_some_and(|key| key.starts_with(prefix)) { self.next() } else { Ok(None) }
    }

    /// Returns the next row if it has this key.
    pub(crate) fn next_of(&mut self, key: &[u8]) -> Result<Option<Row>> {
        if self.peek() == Some(key) { Ok(self.next()?.map(|(_, row)| row)) } else { Ok(None) }
    }
}

/// Some neighboring runs on their way into one. They stay readable until it is complete.
struct Compaction {
    inputs: Range<usize>,
    merge: Merge,
    output: RunWriter,
}

pub(super) struct Runs {
    disk: Arc<dyn Disk>,
    purpose: Purpose,
    /// The oldest first.
    pub(super) all: Vec<Arc<Run>>,
    compaction: Option<Compaction>,
    /// Whether it gets no further run, so that a compaction only prepares the last merge.
    is_complete: bool,
}

impl Runs {
    pub(super) fn new(disk: Arc<dyn Disk>, purpose: Purpose) -> Self {
        Self { disk, purpose, all: Vec::new(), compaction: None, is_complete: false }
    }

    pub(super) fn writer(&self) -> Result<RunWriter> {
        Ok(RunWriter::new(self.disk.create()?, self.purpose))
    }

    pub(super) fn add(&mut self, run: RunWriter) -> Result<()> {
        self.all.push(run.finish()?);
        self.plan_compaction()
    }

    pub(super) fn merge(&self, range: Option<(&[u8], &[u8])>, reverse: bool) -> Result<Merge> {
        let range =
            range.map(|(from, to)| (Bytes::copy_from_slice(from), Bytes::copy_from_slice(to)));
        Merge::new(&self.all, range.as_ref(), reverse)
    }

    /// Adds the last run. Once [`Self::compact`] has no more work, one merge can read all.
    pub(super) fn complete(&mut self, run: RunWriter) -> Result<()> {
        self.is_complete = true;
        self.add(run)
    }

    pub(super) fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns the memory of their lists of blocks.
    pub(super) fn memory_bytes(&self) -> usize {
        self.all.iter().map(|run| run.memory_bytes).sum()
    }

    /// Returns the memory of the current compaction, or of the last merge.
    pub(super) fn buffer_bytes(&self) -> usize {
        let read = match &self.compaction {
            Some(compaction) => &self.all[compaction.inputs.clone()],
            None if self.is_complete => &self.all[..],
            None => &[],
        };
        read.iter().map(|run| run.block_bytes_max).sum()
    }

    fn fan_in(&self) -> usize {
        if self.purpose == Purpose::Store {
            return FAN_IN_MIN;
        }
        let block_bytes = self.all.iter().map(|run| run.block_bytes_max).fold(1, usize::max);
        (MERGE_BYTES / block_bytes).clamp(FAN_IN_MIN, FAN_IN_MAX)
    }

    /// Chooses the newest runs once the others among them outweigh the first. So the number of
    /// runs, and of the times that an entry is written, is logarithmic.
    fn plan_compaction(&mut self) -> Result<()> {
        let (count, fan_in) = (self.all.len(), self.fan_in());
        if self.compaction.is_some() || count < fan_in + usize::from(self.is_complete) {
            return Ok(());
        }
        let merged = if self.is_complete { fan_in.min(count - fan_in + 1) } else { fan_in };
        let inputs = count - merged..count;
        let runs = &self.all[inputs.start..];
        let later_bytes: u64 = runs[1..].iter().map(|run| run.disk_bytes).sum();
        if self.is_complete || runs[0].disk_bytes <= later_bytes {
            let (merge, output) = (Merge::new(runs, None, false)?, self.writer()?);
            self.compaction = Some(Compaction { inputs, merge, output });
        }
        Ok(())
    }

    /// Moves so many entries of a compaction. Returns false if none is due.
    pub(super) fn compact(&mut self, entries: usize) -> Result<bool> {
        let Some(Compaction { inputs, merge, output }) = &mut self.compaction else {
            return Ok(false);
        };
        let is_store = self.purpose == Purpose::Store;
        let keeps_empty = !is_store || inputs.start > 0;
        for _ in 0..entries {
            let entry = if is_store { merge.next_newest()? } else { merge.next_entry()? };
            let Some((key, value)) = entry else { break };
            if keeps_empty || !value.is_empty() {
                output.put(&key, &value)?;
            }
        }
        if let Some(done) = self.compaction.take_if(|it| it.merge.heads.is_empty()) {
            self.all.splice(done.inputs, [done.output.finish()?]);
            self.plan_compaction()?;
        }
        Ok(true)
    }
}
