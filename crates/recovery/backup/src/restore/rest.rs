//! Ends all topics at the cut before the time, and saves the rest for `ottla mirror replay`.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use env::{Env, OpenOptions};
use records::{BatchView, RecordView};
use serde_json::json;
use system_topics::jobs;

use super::commits::BATCH_BYTES_MAX;
use super::part::{Part, Piece};
use super::transactions::marker_of;
use super::{Plan, TargetState, TopicPlan};
use crate::repository::damaged;
use crate::{Error, SavedCipher, SavedHeader, SavedLine, SavedState, saved_lines};

/// By producer ID and offset of a marker: the first offset of the transaction that it commits.
type Committed = BTreeMap<(i64, i64), i64>;

impl Plan {
    /// The time up to which the topics get their records.
    pub fn end_ms(&self) -> i64 {
        let cut = self.earlier.as_ref().filter(|_| self.options.cut_all_topics.is_some());
        self.at_ms.unwrap_or(i64::MAX).min(cut.unwrap_or(&self.backup).time_ms)
    }

    /// Notes where the last cut up to the time is in each partition, and ends them there if asked to.
    pub(super) fn find_cut(&mut self) -> Result<(), Error> {
        let has_cut = self.cut_ms().is_none() || self.earlier.is_some();
        let cuts_all = self.options.cut_all_topics.is_some();
        if cuts_all && !has_cut {
            let text = "--cut-all-topics needs a backup from before that time";
            return Err(Error::Rejected(text.to_owned()));
        }
        for topic in self.topics.iter_mut().filter(|it| !it.has_schemas()) {
            let origin = Some(topic.origins[0]).filter(|it| has_cut && it.source == 0);
            let copy = origin.map(|it| &self.sources[0].contents.topics[it.nth]);
            for (index, part) in topic.parts.iter_mut().enumerate() {
                part.cut = copy.and_then(|it| it.partitions.get(index)).map_or(0, |it| it.end);
                if cuts_all {
                    part.saved_end = part.end;
                    part.truncate(part.cut);
                }
            }
        }
        Ok(())
    }

    /// The file is durable before any topic is created, so a resumed restore has it already.
    pub(super) async fn save_rest(&self) -> Result<(), Error> {
        let has_begun =
            |it: &TopicPlan| matches!(it.state, TargetState::Begun | TargetState::Restored);
        let Some(path) = self.options.cut_all_topics.as_deref() else { return Ok(()) };
        if self.topics.iter().any(has_begun) {
            return Ok(());
        }
        self.check()?;
        self.check_topics()?;
        let failed = |error: io::Error| Error::Rejected(format!("cannot write {path}: {error}"));
        let files = self.cluster.env().files();
        let partial = format!("{path}.ottla-partial");
        if files.exists(&partial).map_err(failed)? {
            files.remove_file(&partial).map_err(failed)?;
        }
        let (file, mut size) =
            (files.open(&partial, OpenOptions::create_private()).map_err(failed)?, 0);
        let mut cipher = SavedCipher::new(self.cluster.env(), self.options.passphrase.clone());
        for topic in &self.topics {
            if topic.row.is_some() || jobs::is_of_streams(&topic.source) {
                continue;
            }
            for (index, part) in topic.parts.iter().enumerate() {
                if part.saved_end <= part.cut {
                    continue;
                }
                let committed = self.committed_after_cut(topic, part).await?;
                let first = committed.values().fold(part.cut, |first, it| first.min(*it));
                for piece in &part.pieces {
                    if piece.chunk.end > first && piece.from < part.saved_end {
                        let lines =
                            self.lines(topic, index, piece, &committed, &mut cipher).await?;
                        file.write_all_at(lines.as_bytes(), size).map_err(failed)?;
                        size += lines.len() as u64;
                    }
                }
            }
        }
        file.sync_all().map_err(failed)?;
        drop(file);
        publish(self.cluster.env(), &partial, path, &mut cipher).map_err(failed)
    }

    /// These include the transactions that were open at the cut, which the restore aborts.
    async fn committed_after_cut(
        &self,
        topic: &TopicPlan,
        part: &Part,
    ) -> Result<Committed, Error> {
        let (mut open, mut committed) = (BTreeMap::new(), Committed::new());
        for piece in &part.pieces {
            if !piece.chunk.has_transactions || piece.from >= part.saved_end {
                continue;
            }
            let bytes = self.read(topic, piece).await?;
            for batch in records::batches(&bytes).flatten() {
                let (id, offset) = (batch.producer_id(), batch.base_offset());
                if !batch.is_transactional() || !(piece.from..part.saved_end).contains(&offset) {
                    continue;
                }
                if !batch.is_control() {
                    open.entry(id).or_insert(offset);
                } else if let Some(first) = open.remove(&id)
                    && offset >= part.cut
                    && marker_of(&batch).is_some_and(|it| it.committed)
                    && !self.aborted.contains(&(id, batch.producer_epoch()))
                {
                    committed.insert((id, offset), first);
                }
            }
        }
        Ok(committed)
    }

    async fn lines(
        &self,
        topic: &TopicPlan,
        index: usize,
        piece: &Piece,
        committed: &Committed,
        cipher: &mut SavedCipher,
    ) -> Result<String, Error> {
        let (bytes, part) = (self.read(topic, piece).await?, &topic.parts[index]);
        let damage = |it: records::Error| damaged(&self.store, &piece.chunk.key(), &it.to_string());
        // The connector's position goes back to the cut, so it writes these records again.
        let is_output =
            self.sources.iter().any(|it| it.contents.source_outputs.contains(&topic.source));
        let state = if is_output { SavedState::JobOutput } else { SavedState::Committed };
        let mut copies = topic.origins.iter().map(|it| self.copy_at(*it));
        let is_protected = copies.any(|it| it.holds_secrets() || it.data_key.is_some());
        // Only a group that is restored with its input reads that again.
        let has_all_groups = self.options.topics.is_empty()
            && self.options.excluded.is_empty()
            && self.options.excluded_groups.is_empty();
        let mut lines = String::new();
        for batch in records::batches(&bytes) {
            let batch = batch.map_err(damage)?;
            if (piece.from..part.saved_end).contains(&batch.base_offset())
                && !topic.rewound_producers.contains(&batch.producer_id())
                && is_after_cut(&batch, part.cut, committed)
            {
                for record in batch.records(BATCH_BYTES_MAX).map_err(damage)?.iter() {
                    let mut line = line(&topic.name, index, &record.map_err(damage)?, state);
                    line.is_result = self.committers.contains(&batch.producer_id());
                    line.is_repeated = line.is_result && has_all_groups;
                    if is_protected {
                        cipher.protect(&mut line)?;
                    }
                    lines += &json!(line).to_string();
                    lines.push('\n');
                }
            }
        }
        Ok(lines)
    }
}

/// Gives the complete file its name. An interrupted restore may have done that already.
fn publish(env: &Env, partial: &str, path: &str, cipher: &mut SavedCipher) -> io::Result<()> {
    let files = env.files();
    if files.exists(path)? {
        let is_same = have_same_records(env, partial, path, cipher);
        files.remove_file(partial)?;
        if !is_same? {
            return Err(io::Error::other("it exists with other content; name a new file"));
        }
    } else {
        files.rename(partial, path)?;
    }
    let parent = Path::new(path).parent().filter(|it| !it.as_os_str().is_empty());
    files.sync_dir(parent.unwrap_or_else(|| Path::new(".")))
}

/// Each encryption of a record has other bytes.
fn have_same_records(
    env: &Env,
    left: &str,
    right: &str,
    cipher: &mut SavedCipher,
) -> io::Result<bool> {
    let mut open = |text: &str| {
        let mut line: SavedLine = serde_json::from_str(text).ok()?;
        cipher.decrypt(&mut line).ok().map(|()| line)
    };
    let mut others = saved_lines(env, right)?;
    for ours in saved_lines(env, left)? {
        let Some(theirs) = others.next() else { return Ok(false) };
        if open(&ours?) != open(&theirs?) {
            return Ok(false);
        }
    }
    Ok(others.next().is_none())
}

fn is_after_cut(batch: &BatchView<'_>, cut: i64, committed: &Committed) -> bool {
    let (id, offset) = (batch.producer_id(), batch.base_offset());
    if batch.is_control() {
        false
    } else if batch.is_transactional() {
        committed.range((id, offset)..=(id, i64::MAX)).next().is_some_and(|it| *it.1 <= offset)
    } else {
        offset >= cut
    }
}

fn line(topic: &str, partition: usize, record: &RecordView<'_>, state: SavedState) -> SavedLine {
    let encode = |bytes: Option<&[u8]>| bytes.map(|it| STANDARD.encode(it));
    let headers = record.headers().map(|(key, value)| SavedHeader {
        key: String::from_utf8_lossy(key).into_owned(),
        value: encode(value),
    });
    SavedLine {
        topic: topic.to_owned(),
        partition: partition as i32,
        offset: record.offset,
        timestamp: record.timestamp,
        key: encode(record.key),
        value: encode(record.value),
        headers: headers.collect(),
        state,
        is_result: false,
        is_repeated: false,
        encrypted: None,
    }
}
