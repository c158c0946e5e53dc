//! The protocol of renaming and repartitioning a topic.
//!
//! A client drives both, with [`Action`]s for the controller:
//!
//! 1. For a repartition, `Copy` creates the topic into which the client copies the records.
//! 2. `Seal` stops writes and offset commits. The seal expires, so a client may crash at any time.
//! 3. The client polls each broker's [`Status`] until all know of the seal, and every record is stable.
//! 4. `Rename` or `Replace` is one atomic change of the metadata. It fails unless the seal has held.
//!
//! All values are words of text. A reader ignores the `KEY=VALUE` words that it does not know.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::Uuid;

/// In CreateTopics, the only configuration of the only topic: a [`Request`]. The topic's name is the
/// new name, or that of the copy. Apache Kafka and older releases reject it.
pub const CONFIG: &str = "ottla.topic.change";
/// The controller removes a seal after this time.
pub const SEAL_MS: i64 = 30_000;
/// For this long after a repartition, a key is rejected in the wrong partition. Clients refresh their
/// metadata every 5 or 10 minutes.
pub const KEY_GUARD_MS: i64 = 900_000;
/// The most [`LastBatches`] of a topic. Their text must fit into the value of a setting.
pub const LAST_BATCHES_MAX: usize = 2_000;

pub mod tag {
    //! Tagged fields, numbered like those of [`crate::extension::tag`].

    /// DescribeCluster: a topic ID in a request, and the broker's [`Status`](super::Status) of that topic
    /// in the response. A big-endian `u32` after the ID asks for the
    /// [`LastBatches`](super::LastBatches) of that many partitions. A further byte of 1 asks for the
    /// [`HiddenGroups`](super::HiddenGroups), and one of 2 for each
    /// [`RunningProducer`](super::RunningProducer).
    pub const STATUS: u32 = 10_290;
    /// A partition of Produce: the log end offset at which the batch must be appended, as a big-endian
    /// `i64`. The copy of a repartition takes only such batches, and no other topic takes them.
    pub const EXPECTED_END: u32 = 10_291;
    /// CreatePartitions, empty: the topic follows the partitions of a source, so its keys do not move.
    pub const FOLLOWS_SOURCE: u32 = 10_292;
}

/// The hash with which producers have chosen the partitions of keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyHash {
    Murmur2,
    Crc32,
    Fnv1a,
}

impl KeyHash {
    pub const ALL: [Self; 3] = [Self::Murmur2, Self::Crc32, Self::Fnv1a];

    pub fn name(self) -> &'static str {
        match self {
            Self::Murmur2 => "murmur2",
            Self::Crc32 => "crc32",
            Self::Fnv1a => "fnv1a",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Request {
    pub topic_id: Uuid,
    pub action: Action,
}

/// The client chooses the `token` of its seal at random. A later seal takes the topic over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Copy {
        partitions: i32,
    },
    Seal {
        token: u64,
    },
    Unseal {
        token: u64,
    },
    Rename {
        token: u64,
    },
    /// Gives the topic's name and settings to the topic that the request names, and deletes it.
    Replace(Replace),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replace {
    pub token: u64,
    pub replacement: Uuid,
    /// How many partitions of the topic the client has copied.
    pub partitions: i32,
    /// The sum of the replacement's end offsets.
    pub end_offsets: i64,
    pub hash: Option<KeyHash>,
}

/// What the metadata says about the changes of one topic. The default says nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicMark {
    pub copy: Option<CopyOf>,
    pub seal: Option<Seal>,
    /// The first leader epoch under the topic's present name, if it has had another.
    pub renamed_epoch: Option<i32>,
    pub replaced: Option<Replaced>,
}

/// The topic is the unfinished copy of a repartition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyOf {
    pub source: Uuid,
    pub created_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seal {
    pub token: u64,
    pub until_ms: i64,
}

/// The topic has taken the place of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replaced {
    pub topic_id: Uuid,
    pub time_ms: i64,
    /// Of this topic at that time, as is `end_offsets`.
    pub partitions: i32,
    /// The sum over all partitions.
    pub end_offsets: i64,
    pub hash: Option<KeyHash>,
}

/// A topic as one broker sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub mark: TopicMark,
    /// The index and end offset of each sealed partition that the broker leads, if all its records are
    /// replicated and none is in an open transaction.
    pub drained: Vec<(i32, i64)>,
    /// Those of the drained partitions, if they were asked for.
    pub last_batches: LastBatches,
    /// If they were asked for.
    pub hidden_groups: HiddenGroups,
    /// `None` unless they were asked for, and the broker can tell.
    pub producers: Option<Vec<RunningProducer>>,
}

/// A client that is connected, and has lately written to a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunningProducer {
    pub client_id: String,
    pub host: String,
    /// It has written a record with a key.
    pub has_keys: bool,
    /// It has written with `acks=0`, so it repeats nothing that is rejected.
    pub skips_acks: bool,
}

/// A broker's groups that have a place in a topic, and that the client may not describe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HiddenGroups {
    /// Of all types.
    pub count: usize,
    /// How many of them are share groups.
    pub share_groups: usize,
    /// The partitions of `__consumer_offsets` that the broker does not coordinate. If all brokers skip
    /// one, its groups are unknown.
    pub skipped_shards: BTreeSet<i32>,
}

/// The fingerprints of the last batches that idempotent producers have written to a replaced topic.
///
/// A producer that has missed the acknowledgement of one sends it again, to the same partition of the
/// new topic, which has its records but no producer state. So the client adds the fingerprints to its
/// [`Action::Replace`], and the metadata keeps them for [`KEY_GUARD_MS`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LastBatches(pub BTreeSet<u64>);

/// The values of one word, separated by commas.
struct Fields<'a>(std::str::Split<'a, char>);

impl<'a> Fields<'a> {
    fn of(text: &'a str, key: &str) -> Option<Self> {
        let mut words = text.split(' ').filter_map(|word| word.split_once('='));
        words.find(|it| it.0 == key).map(|it| Self(it.1.split(',')))
    }

    fn value<T: FromStr>(&mut self) -> Option<T> {
        self.0.next()?.parse().ok()
    }

    fn hash(&mut self) -> Option<KeyHash> {
        KeyHash::from_name(self.0.next()?)
    }
}

fn hash_name(hash: Option<KeyHash>) -> &'static str {
    hash.map_or("none", KeyHash::name)
}

impl Request {
    pub fn parse(text: &str) -> Option<Self> {
        let topic_id = Fields::of(text, "topic")?.value()?;
        let action = if let Some(mut it) = Fields::of(text, "copy") {
            Action::Copy { partitions: it.value()? }
        } else if let Some(mut it) = Fields::of(text, "seal") {
            Action::Seal { token: it.value()? }
        } else if let Some(mut it) = Fields::of(text, "unseal") {
            Action::Unseal { token: it.value()? }
        } else if let Some(mut it) = Fields::of(text, "rename") {
            Action::Rename { token: it.value()? }
        } else {
            let mut it = Fields::of(text, "replace")?;
            Action::Replace(Replace {
                token: it.value()?,
                replacement: it.value()?,
                partitions: it.value()?,
                end_offsets: it.value()?,
                hash: it.hash(),
            })
        };
        Some(Self { topic_id, action })
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "topic={} ", self.topic_id)?;
        match self.action {
            Action::Copy { partitions } => write!(f, "copy={partitions}"),
            Action::Seal { token } => write!(f, "seal={token}"),
            Action::Unseal { token } => write!(f, "unseal={token}"),
            Action::Rename { token } => write!(f, "rename={token}"),
            Action::Replace(Replace { token, replacement, partitions, end_offsets, hash }) => {
                let hash = hash_name(hash);
                write!(f, "replace={token},{replacement},{partitions},{end_offsets},{hash}")
            }
        }
    }
}

impl TopicMark {
    pub fn parse(text: &str) -> Self {
        let copy =
            |mut it: Fields<'_>| Some(CopyOf { source: it.value()?, created_ms: it.value()? });
        let seal = |mut it: Fields<'_>| Some(Seal { token: it.value()?, until_ms: it.value()? });
        let replaced = |mut it: Fields<'_>| {
            Some(Replaced {
                topic_id: it.value()?,
                time_ms: it.value()?,
                partitions: it.value()?,
                end_offsets: it.value()?,
                hash: it.hash(),
            })
        };
        Self {
            copy: Fields::of(text, "copy").and_then(copy),
            seal: Fields::of(text, "seal").and_then(seal),
            renamed_epoch: Fields::of(text, "renamed").and_then(|mut it| it.value()),
            replaced: Fields::of(text, "replaced").and_then(replaced),
        }
    }

    pub fn encode(&self) -> String {
        let mut words = Vec::new();
        words.extend(self.copy.map(|it| format!("copy={},{}", it.source, it.created_ms)));
        words.extend(self.seal.map(|it| format!("seal={},{}", it.token, it.until_ms)));
        words.extend(self.renamed_epoch.map(|epoch| format!("renamed={epoch}")));
        if let Some(Replaced { topic_id, time_ms, partitions, end_offsets, hash }) = self.replaced {
            let hash = hash_name(hash);
            words.push(format!("replaced={topic_id},{time_ms},{partitions},{end_offsets},{hash}"));
        }
        words.join(" ")
    }

    pub fn is_sealed_by(&self, token: u64) -> bool {
        self.seal.is_some_and(|it| it.token == token)
    }
}

impl LastBatches {
    /// The fingerprints have no separator.
    const HEX_DIGITS: usize = 16;

    pub fn parse(text: &str) -> Self {
        let digits = Fields::of(text, "batches").and_then(|mut it| it.0.next()).unwrap_or_default();
        let mut fingerprints = BTreeSet::new();
        for start in (0..digits.len()).step_by(Self::HEX_DIGITS).take(LAST_BATCHES_MAX) {
            let one = digits.get(start..start + Self::HEX_DIGITS);
            fingerprints.extend(one.and_then(|it| u64::from_str_radix(it, 16).ok()));
        }
        Self(fingerprints)
    }
}

impl fmt::Display for LastBatches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("batches=")?;
        self.0.iter().take(LAST_BATCHES_MAX).try_for_each(|it| write!(f, "{it:016x}"))
    }
}

impl HiddenGroups {
    fn parse(text: &str) -> Option<Self> {
        let mut fields = Fields::of(text, "hidden")?;
        let count = fields.value()?;
        let share_groups = fields.value().unwrap_or(0);
        let mut skipped_shards = BTreeSet::new();
        while let Some(shard) = fields.value() {
            skipped_shards.insert(shard);
        }
        Some(Self { count, share_groups, skipped_shards })
    }
}

impl fmt::Display for HiddenGroups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "hidden={},{}", self.count, self.share_groups)?;
        self.skipped_shards.iter().try_for_each(|shard| write!(f, ",{shard}"))
    }
}

impl RunningProducer {
    fn parse_all(text: &str) -> Option<Vec<Self>> {
        let mut fields = Fields::of(text, "producers")?;
        let next = || {
            Some(Self {
                has_keys: fields.value()?,
                skips_acks: fields.value()?,
                host: fields.value()?,
                client_id: fields.value()?,
            })
        };
        Some(std::iter::from_fn(next).collect())
    }

    /// The client chooses its ID, so separators in it are replaced.
    fn encode(&self) -> String {
        let client_id = self.client_id.replace([' ', ','], "_");
        format!("{},{},{},{client_id}", self.has_keys, self.skips_acks, self.host)
    }
}

impl Status {
    pub fn parse(text: &str) -> Self {
        let mut drained = Vec::new();
        if let Some(mut fields) = Fields::of(text, "drained") {
            while let (Some(index), Some(end)) = (fields.value(), fields.value()) {
                drained.push((index, end));
            }
        }
        Self {
            mark: TopicMark::parse(text),
            drained,
            last_batches: LastBatches::parse(text),
            hidden_groups: HiddenGroups::parse(text).unwrap_or_default(),
            producers: RunningProducer::parse_all(text),
        }
    }

    pub fn encode(&self) -> String {
        let drained: Vec<String> =
            self.drained.iter().map(|(index, end)| format!("{index},{end}")).collect();
        let Self { mark, last_batches, hidden_groups, .. } = self;
        let drained = drained.join(",");
        let mut text =
            format!("{} drained={drained} {last_batches} {hidden_groups}", mark.encode());
        if let Some(producers) = &self.producers {
            text.push_str(" producers=");
            text.push_str(&Vec::from_iter(producers.iter().map(RunningProducer::encode)).join(","));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_producers_differ_from_unknown_ones_and_a_client_id_adds_no_words() {
        let producer = |client_id: &str| RunningProducer {
            client_id: client_id.to_owned(),
            host: "::1".to_owned(),
            has_keys: true,
            skips_acks: false,
        };
        let sent = |producers| Status::parse(&Status { producers, ..Status::default() }.encode());
        assert_eq!(sent(None).producers, None);
        assert_eq!(sent(Some(Vec::new())).producers, Some(Vec::new()));
        let status = sent(Some(vec![producer("a seal=1,2"), producer("")]));
        assert_eq!(status.producers, Some(vec![producer("a_seal=1_2"), producer("")]));
        assert_eq!(status.mark, TopicMark::default());
    }
}
