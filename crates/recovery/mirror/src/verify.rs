//! Compares mirror topics with their sources as a `read_committed` consumer sees them.

use std::collections::{HashMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher as _};

use client_core::{BoxFuture, Cluster, ClusterSnapshot, ConsumedRecord, Isolation, TopicPartition};
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use crate::layout;
use crate::reader::Reader;
use crate::state::Topic;
use crate::{Error, Links, old_records, unmirrored};

const TAIL_OFFSETS: i64 = 100;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Equal,
    /// The first offset at which they differ.
    DiffersAt(i64),
    /// The number of keys of a compacted topic whose last values differ.
    KeysDiffer(usize),
    /// The number of offsets that the source has below the mirror's log start.
    LacksOldRecords(i64),
    /// The source has no such partition, or the topic was re-created.
    NoSource,
    /// The link selects the source's topic but has no mirror of it, or the mirror was deleted.
    NoMirror,
}

#[derive(Clone, Debug)]
pub struct Verified {
    pub topic: String,
    pub partition: i32,
    /// The offsets that both clusters still have.
    pub range: (i64, i64),
    pub records: u64,
    /// The committed offsets that the source has after the range.
    pub uncopied: i64,
    pub verdict: Verdict,
}

/// Verifies the topics of a link, one at a time.
pub struct Verifier {
    local: Cluster,
    source: Cluster,
    layout: ClusterSnapshot,
    topics: VecDeque<(String, Topic)>,
    /// With their partition counts.
    unmirrored: Vec<(Str, i32)>,
}

impl Verifier {
    /// `only` limits it to these topics, unless it is empty.
    ///
    /// # Errors
    /// The link or a topic does not exist, or `source` is not the link's.
    pub fn new<'a>(
        links: &'a Links,
        name: &'a str,
        source: &'a Cluster,
        only: &'a [String],
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let (_, link, mut state) = links.find(name)?;
            let (local, source) = (links.cluster.clone(), source.clone());
            let layout = layout::source(&source, None, &link.cluster_id).await?;
            let existing = layout::local(&local, None).await?.topics;
            state.topics.retain(|topic, it| existing.contains_key(topic.as_str()) || it.has_left());
            let mut unmirrored = unmirrored::topics(&link.options, &state, &layout)?;
            unmirrored.retain(|(topic, _)| !state.topics.contains_key(topic.as_str()));
            let is_known = |topic: &String| {
                state.topics.contains_key(topic) || unmirrored.iter().any(|it| *it.0 == **topic)
            };
            if let Some(topic) = only.iter().find(|topic| !is_known(topic)) {
                return Err(Error::Rejected(format!("link {name} does not mirror topic {topic}")));
            }
            let is_asked = |topic: &str| only.is_empty() || only.iter().any(|it| it == topic);
            state
                .topics
                .retain(|topic, _| is_asked(topic) && existing.contains_key(topic.as_str()));
            unmirrored.retain(|(topic, _)| is_asked(topic));
            let topics = state.topics.into_iter().collect();
            Ok(Verifier { local, source, layout, topics, unmirrored })
        })
    }

    pub fn topics_left(&self) -> usize {
        self.topics.len() + self.unmirrored.len()
    }

    /// Returns the partitions of the next topic; none after the last.
    ///
    /// # Errors
    /// A partition cannot be read.
    pub fn next_topic(&mut self) -> BoxFuture<'_, Result<Vec<Verified>, Error>> {
        Box::pin(async move {
            let Some((name, topic)) = self.topics.pop_front() else {
                return self.next_unmirrored().await;
            };
            let verified = |partition, range, uncopied, (records, verdict)| Verified {
                topic: name.clone(),
                partition,
                range,
                records,
                uncopied,
                verdict,
            };
            let found = self.layout.topics.get(name.as_str());
            if found.is_none_or(|it| crate::state::id_text(it.id) != topic.source_id) {
                return Ok((0..topic.partitions)
                    .map(|it| verified(it, (0, 0), 0, (0, Verdict::NoSource)))
                    .collect());
            }
            let offsets = async |cluster, which| {
                layout::offsets_of(cluster, (Str::copy_from(&name), topic.partitions), which).await
            };
            let (local, source) = (&self.local, &self.source);
            let starts = [
                offsets(local, (EARLIEST, false)).await?,
                offsets(source, (EARLIEST, false)).await?,
            ];
            // The mirror's end is read first, so a source that ends before it has lost records.
            let ends = match &topic.ends {
                Some(ends) => ends.clone(),
                None => offsets(local, (LATEST, true)).await?,
            };
            let source_ends = offsets(source, (LATEST, true)).await?;
            // The log start of a topic that has left the link is its users' business.
            let missing = if topic.ends.is_some() {
                topic.missing.clone()
            } else {
                let name = Str::copy_from(&name);
                Box::pin(old_records::find(local, source, &name, &topic, &[])).await?
            };
            let mut results = Vec::new();
            for (index, (end, source_end)) in ends.into_iter().zip(source_ends).enumerate() {
                let at = (Str::copy_from(&name), index as i32);
                let end = if topic.ends.is_some() { end.min(source_end) } else { end };
                let start = starts.iter().map(|it| it[index]).max().unwrap_or(0).min(end);
                let read = |cluster, end| {
                    Reader::new(cluster, &at, (start, end), Isolation::ReadCommitted)
                };
                let result = if source_end < end {
                    (0, Verdict::DiffersAt(source_end))
                } else if let Some(range) = missing.get(&at.1) {
                    (0, Verdict::LacksOldRecords(range.end - range.start))
                } else if topic.tombstone_retention_ms.is_some() {
                    let local_end = offsets(local, (LATEST, true)).await?[index];
                    compare_keys([read(local, local_end), read(source, source_end)], end).await?
                } else {
                    compare_records(read(local, end), read(source, end)).await?
                };
                results.push(verified(at.1, (start, end), (source_end - end).max(0), result));
            }
            Ok(results)
        })
    }

    async fn next_unmirrored(&mut self) -> Result<Vec<Verified>, Error> {
        let Some(topic) = self.unmirrored.pop() else { return Ok(Vec::new()) };
        let offsets = |which| layout::offsets_of(&self.source, topic.clone(), which);
        let (starts, ends) = (offsets((EARLIEST, false)).await?, offsets((LATEST, true)).await?);
        let verified = |(partition, (start, end)): (i32, (i64, i64))| Verified {
            topic: topic.0.to_string(),
            partition,
            range: (start, start),
            records: 0,
            uncopied: end - start,
            verdict: Verdict::NoMirror,
        };
        Ok((0..).zip(starts.into_iter().zip(ends)).map(verified).collect())
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

fn digest(record: &ConsumedRecord) -> u64 {
    let headers: Vec<_> = record.headers.iter().map(|it| (&it.key, &it.value)).collect();
    hash((record.offset, record.timestamp, &record.key, &record.value, headers))
}

/// Whether two logs agree in the last records before `end` that both still have.
pub(crate) async fn have_same_tail(
    clusters: [&Cluster; 2],
    at: &TopicPartition,
    (start, end): (i64, i64),
) -> Result<bool, Error> {
    let mut digests = HashMap::new();
    for cluster in clusters {
        let range = (start.max(end - TAIL_OFFSETS).min(end), end);
        let mut reader = Reader::new(cluster, at, range, Isolation::ReadUncommitted);
        while let Some(record) = reader.next().await? {
            let digest = digest(&record);
            if digests.insert(record.offset, digest).is_some_and(|other| other != digest) {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

async fn compare_records(mut ours: Reader, mut theirs: Reader) -> Result<(u64, Verdict), Error> {
    for count in 0.. {
        let pair = [ours.next().await?, theirs.next().await?];
        let Some(offset) = pair.iter().flatten().map(|record| record.offset).min() else {
            return Ok((count, Verdict::Equal));
        };
        if pair[0].as_ref().map(digest) != pair[1].as_ref().map(digest) {
            return Ok((count, Verdict::DiffersAt(offset)));
        }
    }
    Ok((0, Verdict::Equal))
}

/// Each cluster compacts at its own time, so only the last value of each key must be equal. A key
/// with a record at or after `end` says nothing: that record may have replaced the earlier ones.
async fn compare_keys(readers: [Reader; 2], end: i64) -> Result<(u64, Verdict), Error> {
    let (mut keys, mut count) = (HashMap::<u64, ([Option<u64>; 2], bool)>::new(), 0);
    for (side, mut reader) in readers.into_iter().enumerate() {
        while let Some(record) = reader.next().await? {
            let (values, is_later) = keys.entry(hash(&record.key)).or_default();
            values[side] = record.value.is_some().then(|| digest(&record));
            *is_later |= record.offset >= end;
            count += u64::from(side == 0 && record.offset < end);
        }
    }
    let differing = keys.values().filter(|([ours, theirs], is_later)| !is_later && ours != theirs);
    Ok((
        count,
        Some(differing.count()).filter(|it| *it > 0).map_or(Verdict::Equal, Verdict::KeysDiffer),
    ))
}
