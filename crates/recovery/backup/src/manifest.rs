//! The stored format of a backup: version 1, or 2 if it has topics that are encrypted at rest, or 3
//! if it is not the whole cluster at one time, as older readers would assume, or 4 if it has Iceberg
//! tables, whose packs an older prune would delete. With a passphrase it is 5, and a part of it is
//! [sealed](crate::sealed).
//!
//! A manifest is two lines, each a CRC-32C in hexadecimal, a space and JSON: the [`Summary`], which
//! a listing reads alone, and the [`Contents`]. It names *chunks*: runs of record batches, exactly
//! as the log has them, inside immutable *packs* that many partitions and backups share.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use job_status::Units;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::arrivals::Span;
use crate::sealed::Sealed;

/// Raised by any change that an older reader must not ignore, or an older prune must not drop.
const FORMAT: u32 = 1;
const FORMAT_WITH_DATA_KEYS: u32 = 2;
const FORMAT_PARTIAL: u32 = 3;
const FORMAT_WITH_TABLES: u32 = 4;
pub(crate) const FORMAT_SEALED: u32 = 5;
const _: () = assert!(FORMAT_SEALED == broker_reports::ServicesReport::BACKUP_FORMAT);
/// No summary line is longer.
pub(crate) const SUMMARY_BYTES_MAX: u64 = 4_096;
/// About eight million chunks.
pub(crate) const MANIFEST_BYTES_MAX: u64 = 1 << 30;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Manifest {
    pub(crate) summary: Summary,
    pub(crate) contents: Contents,
}

/// What a listing shows of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub format: u32,
    /// Sorts by time.
    pub id: String,
    pub cluster_id: String,
    /// The time of the cut, in milliseconds since 1970.
    pub time_ms: i64,
    pub brokers: usize,
    pub topics: usize,
    pub partitions: usize,
    /// The bytes of all its records.
    pub bytes: u64,
    /// Those of them that no earlier backup had.
    pub new_bytes: u64,
    /// Whether secrets were left out for lack of a passphrase.
    pub lacks_secrets: bool,
    /// Distinguishes clusters that had the same cluster ID. Older releases left it empty.
    #[serde(default, skip_serializing_if = "is_default")]
    pub history: String,
    /// Which topics were selected, as text. Empty for all.
    #[serde(default, skip_serializing_if = "is_default")]
    pub selection: String,
    /// The number of selected topics that could not be read.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failed_topics: usize,
    /// Whether an earlier backup has records that the cluster has lost since.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_losses: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_scheduled: bool,
    /// Whether neither a broker's schedule nor a periodic job has taken it. Older releases left it false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_manual: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Contents {
    /// By user name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) user_ids: BTreeMap<String, String>,
    /// Since when each is disabled, in ms since the Unix epoch.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) disabled_users: BTreeMap<String, i64>,
    pub(crate) topics: Vec<Topic>,
    pub(crate) groups: Vec<Group>,
    pub(crate) configs: Vec<Configs>,
    pub(crate) acls: Vec<Acl>,
    pub(crate) quotas: Vec<Quota>,
    pub(crate) secrets: Option<Secrets>,
    /// What the cluster had and the backup has not, for people.
    pub(crate) omitted: Vec<String>,
    /// IDs that only this history of the cluster has, besides those of `topics`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) witnesses: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) failed: Vec<FailedTopic>,
    /// The topics whose end offsets went backwards, by the last backup that has the lost records.
    /// Those backups stay until they are deleted by their IDs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) losses: Losses,
    /// The log of `__consumer_offsets`, for a restore to an earlier time. Its packs may be missing,
    /// since the prune of an older release does not know of them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) commits: Option<Topic>,
    /// The queries, whose offsets, state and outputs are restored to one cut.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) units: Units,
    /// The topics that source connectors write.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) source_outputs: BTreeSet<String>,
    /// Some of the brokers as `host:port`, at which a restore looks for signs of life.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) addresses: Vec<String>,
    /// What only an activation takes over. Backups by a broker have it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) inheritance: Option<crate::inheritance::Stored>,
    /// Whether the cluster had an authorizer. Older releases did not store it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) has_authorizer: bool,
    /// Whether its authorizer is known to have denied what no ACL allowed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) denies_by_default: bool,
    /// While it is set, the fields that it has are empty.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) sealed: Option<Sealed>,
    /// Set if the cluster keeps its Iceberg tables in a broker's data directory.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) warehouse: Option<crate::warehouse::Warehouse>,
}

pub(crate) type Losses = BTreeMap<String, BTreeSet<String>>;

/// A selected topic that a backup could not read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedTopic {
    pub name: String,
    pub reason: String,
    /// The time of its newest copy, if there is one.
    pub copied_ms: Option<i64>,
    /// The backup with that copy, if this one cannot include it because the passphrase differs.
    pub kept_in: Option<String>,
}

impl std::fmt::Display for FailedTopic {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "topic {} was not backed up: {}", self.name, self.reason)?;
        match (&self.kept_in, self.copied_ms) {
            (Some(id), _) => write!(f, "; its last copy is in backup {id}"),
            (None, Some(ms)) => write!(f, "; the backup has its copy of {}", format_time(ms)),
            (None, None) => Ok(()),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Topic {
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) replication_factor: usize,
    pub(crate) configs: BTreeMap<String, String>,
    pub(crate) is_compacted: bool,
    /// After which records are deleted; negative for never.
    pub(crate) retention_ms: i64,
    pub(crate) delete_retention_ms: i64,
    /// Whether its chunks are encrypted with the passphrase.
    #[serde(rename = "is_secret")]
    pub(crate) is_encrypted: bool,
    /// Whether it is encrypted although it holds no secrets.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_ordinary: bool,
    /// Encrypts its chunks, after the passphrase has. Wrapped by the key that `configs` names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) data_key: Option<String>,
    /// Set if the topic could not be read: the time of the earlier backup that this copy is from.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) stale_ms: Option<i64>,
    /// The encoded origin of a topic that was restored or failed over.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) origin: String,
    pub(crate) partitions: Vec<Partition>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Partition {
    pub(crate) start: i64,
    pub(crate) end: i64,
    /// The leader epoch of the record before `end`, by which the next backup notices a truncation.
    pub(crate) last_epoch: Option<i32>,
    /// The size of `chunks` when they were last read from the log's start.
    pub(crate) full_bytes: u64,
    /// When `end` was the end of the log.
    pub(crate) time_ms: i64,
    /// When the log was last read from its start, or an earlier time. Older releases stored none.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) full_ms: i64,
    /// When the leader received the records since the previous backup.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) arrivals: Vec<Span>,
    pub(crate) chunks: Vec<Chunk>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Chunk {
    pub(crate) pack: u64,
    pub(crate) position: u32,
    pub(crate) size: u32,
    /// Of the stored bytes, which may be encrypted.
    pub(crate) crc: u32,
    /// The offset after its last batch.
    pub(crate) end: i64,
    pub(crate) max_timestamp: i64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_transactions: bool,
    /// Only in cuts, whose packs are apart from those of backups: see [`crate::cuts::series`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) series: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(crate) id: String,
    pub(crate) is_share_group: bool,
    pub(crate) offsets: Vec<GroupOffset>,
    /// It is an at-least-once query, and the cut has nothing that it wrote after these commits.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_settled: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct GroupOffset {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) metadata: String,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) deliveries: Deliveries,
}

/// A share group's [`client_core::Deliveries`]. A reader that ignores them repeats records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deliveries {
    ranges: Vec<(i64, i64, i8, i16)>,
    /// In Base64.
    checkpoint: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    progress: Option<i64>,
}

impl From<client_core::Deliveries> for Deliveries {
    fn from(
        client_core::Deliveries { ranges, checkpoint, progress }: client_core::Deliveries,
    ) -> Self {
        Self { ranges, checkpoint: checkpoint.map(|it| STANDARD.encode(it)), progress }
    }
}

impl From<Deliveries> for client_core::Deliveries {
    fn from(Deliveries { ranges, checkpoint, progress }: Deliveries) -> Self {
        Self {
            ranges,
            checkpoint: checkpoint.and_then(|it| STANDARD.decode(it).ok()).map(Bytes::from),
            progress,
        }
    }
}

/// The settings of all brokers, of a group, or of a client metrics subscription.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Configs {
    pub(crate) resource_type: i8,
    pub(crate) name: String,
    pub(crate) values: BTreeMap<String, String>,
}

/// With the numbers of Kafka's protocol.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Acl {
    pub(crate) resource_type: i8,
    pub(crate) name: String,
    pub(crate) pattern_type: i8,
    pub(crate) principal: String,
    pub(crate) host: String,
    pub(crate) operation: i8,
    pub(crate) permission: i8,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Quota {
    pub(crate) entity: Vec<(String, Option<String>)>,
    pub(crate) values: Vec<(String, f64)>,
}

/// How the key follows from the passphrase, and the SCRAM credentials that it encrypts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Secrets {
    pub(crate) iterations: u32,
    /// In Base64, like `credentials`.
    pub(crate) salt: String,
    pub(crate) credentials: String,
}

impl Partition {
    /// A partition that is about to be read from its start.
    pub(crate) fn empty(start: i64, time_ms: i64) -> Self {
        Partition { start, end: start, time_ms, full_ms: time_ms, ..Partition::default() }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.chunks.iter().map(|chunk| u64::from(chunk.size)).sum()
    }
}

impl Topic {
    /// A backup has such a topic only if it is encrypted.
    pub(crate) fn holds_secrets(&self) -> bool {
        self.is_encrypted && !self.is_ordinary
    }

    /// The topic without its partitions.
    pub(crate) fn header(&self) -> Self {
        Topic {
            name: self.name.clone(),
            id: self.id.clone(),
            configs: self.configs.clone(),
            data_key: self.data_key.clone(),
            origin: self.origin.clone(),
            partitions: Vec::new(),
            ..*self
        }
    }

    pub(crate) fn chunks(&self) -> impl Iterator<Item = &Chunk> {
        self.partitions.iter().flat_map(|partition| &partition.chunks)
    }
}

impl Contents {
    /// The topics and the offset commits.
    pub(crate) fn logs(&self) -> impl Iterator<Item = &Topic> {
        self.topics.iter().chain(&self.commits)
    }

    pub(crate) fn logs_mut(&mut self) -> impl Iterator<Item = &mut Topic> {
        self.topics.iter_mut().chain(&mut self.commits)
    }

    /// Those of the topics and the Iceberg tables.
    pub(crate) fn chunks(&self) -> impl Iterator<Item = &Chunk> {
        self.topics.iter().flat_map(Topic::chunks).chain(self.table_chunks())
    }

    pub(crate) fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.iter().find(|topic| topic.name == name)
    }
}

impl Manifest {
    /// Fills in what of the summary follows from the contents.
    pub(crate) fn summarize(&mut self) {
        let Manifest { summary, contents } = self;
        let has_data_keys = contents.topics.iter().any(|topic| topic.data_key.is_some());
        summary.has_losses = !contents.losses.is_empty();
        summary.format = if summary.is_sealed() {
            FORMAT_SEALED
        } else if !contents.tables().is_empty() {
            FORMAT_WITH_TABLES
        } else if summary.has_losses || !summary.selection.is_empty() || !contents.failed.is_empty()
        {
            FORMAT_PARTIAL
        } else if has_data_keys {
            FORMAT_WITH_DATA_KEYS
        } else {
            FORMAT
        };
        summary.failed_topics = contents.failed.len();
        summary.topics = contents.topics.len();
        summary.partitions = contents.topics.iter().map(|topic| topic.partitions.len()).sum();
        summary.bytes = contents.chunks().map(|chunk| u64::from(chunk.size)).sum();
    }

    /// Completes the summary, and returns the stored bytes.
    pub(crate) fn encode(&mut self) -> Bytes {
        self.summarize();
        lines([serde_json::to_vec(&self.summary), serde_json::to_vec(&self.contents)])
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let summary = Summary::decode(bytes)?;
        Manifest { summary, contents: parse(line(bytes, 1)?)? }.checked()
    }

    pub(crate) fn checked(self) -> Result<Self, DecodeError> {
        let is_ordered = |it: &Partition| {
            (0..=it.end).contains(&it.start)
                && it.chunks.is_sorted_by(|a, b| a.end < b.end)
                && it.chunks.last().is_none_or(|last| last.end <= it.end)
        };
        if self.contents.logs().flat_map(|topic| &topic.partitions).all(is_ordered) {
            Ok(self)
        } else {
            Err(DecodeError::Corrupt("its offsets are out of order".to_owned()))
        }
    }
}

impl Summary {
    pub(crate) fn is_sealed(&self) -> bool {
        self.format == FORMAT_SEALED
    }

    /// Whether this backup selected all topics that the other selection does.
    pub(crate) fn covers(&self, selection: &str) -> bool {
        self.selection.is_empty() || self.selection == selection
    }

    /// Reads it from the start of a manifest.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        #[derive(Deserialize)]
        struct Version {
            format: u32,
        }
        let json = line(bytes, 0)?;
        match parse::<Version>(json)?.format {
            FORMAT..=FORMAT_SEALED => parse(json),
            other => Err(DecodeError::Version(other)),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DecodeError {
    Corrupt(String),
    Version(u32),
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

pub(crate) fn lines(both: [serde_json::Result<Vec<u8>>; 2]) -> Bytes {
    let mut bytes = Vec::new();
    // Neither has a map whose keys are not strings, so neither fails.
    for json in both {
        let json = json.unwrap_or_default();
        bytes.extend(format!("{:08x} ", records::crc32c(&json)).bytes().chain(json));
        bytes.push(b'\n');
    }
    bytes.into()
}

pub(crate) fn line(bytes: &[u8], index: usize) -> Result<&[u8], DecodeError> {
    let line = bytes.split(|byte| *byte == b'\n').nth(index).unwrap_or_default();
    let (crc, json) = line.split_at_checked(9).unwrap_or_default();
    if format!("{:08x} ", records::crc32c(json)).as_bytes() == crc {
        Ok(json)
    } else {
        Err(DecodeError::Corrupt("its checksum does not match".to_owned()))
    }
}

pub(crate) fn parse<T: DeserializeOwned>(json: &[u8]) -> Result<T, DecodeError> {
    serde_json::from_slice(json).map_err(|error| DecodeError::Corrupt(error.to_string()))
}

/// The ID of the backup or cut of this time.
pub(crate) fn id_at(time_ms: i64) -> String {
    format_time(time_ms).replace(['-', ':'], "")
}

/// Formats milliseconds since 1970 like `2026-01-31T12:30:00.000Z`.
pub fn format_time(ms: i64) -> String {
    let (year, month, day) = calendar::date(ms.div_euclid(86_400_000));
    let ms = ms.rem_euclid(86_400_000);
    let (hour, minute, second) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1_000 % 60);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", ms % 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What version 1 wrote. It must stay readable.
    const VERSION_1: &str = include_str!("../tests/manifest-1.txt");

    #[test]
    fn version_1_is_read_and_written_unchanged() {
        let mut manifest = Manifest::decode(VERSION_1.as_bytes()).unwrap();
        assert_eq!(manifest.contents.topics[0].partitions[0].chunks[0].end, 12);
        assert_eq!(manifest.encode(), VERSION_1);
    }

    #[test]
    fn any_damage_is_noticed() {
        let bytes = VERSION_1.trim_end().as_bytes();
        for position in 0..bytes.len() {
            let mut damaged = bytes.to_vec();
            damaged[position] ^= 1 << (position % 8);
            assert!(Manifest::decode(&damaged).is_err(), "flipped at {position}");
            assert!(Manifest::decode(&bytes[..position]).is_err(), "cut at {position}");
        }
    }

    #[test]
    fn a_later_format_is_not_taken_for_damage() {
        let json = br#"{"format":99,"other":true}"#;
        let line = [format!("{:08x} ", records::crc32c(json)).as_bytes(), json].concat();
        assert_eq!(Summary::decode(&line), Err(DecodeError::Version(99)));
    }
}
