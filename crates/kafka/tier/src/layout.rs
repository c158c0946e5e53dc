//! The keys of a segment's objects.

use bytes::Bytes;
use wire::{Reader, Uuid};

use crate::{PartitionId, RemoteSegment};

/// The directory that `LocalTieredStorage` creates below `rsm.config.dir`.
const APACHE_ROOT: &str = "kafka-tiered-storage";
/// The length of a UUID in Kafka's base64.
const UUID_LEN: usize = 22;

/// How segments are stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Layout {
    /// That of Aiven's plugin: three objects below `<prefix><topic>-<topic ID>/<partition>/`.
    Aiven { prefix: String },
    /// That of Apache Kafka's `LocalTieredStorage`: one file per index below
    /// `<topic>-<partition>-<topic ID>/`.
    Apache,
}

/// One of the objects of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    Log,
    Indexes,
    Manifest,
    OffsetIndex,
    TimeIndex,
    TxnIndex,
    ProducerSnapshot,
    LeaderEpochs,
}

impl ObjectKind {
    fn extension(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Indexes => "indexes",
            Self::Manifest => "rsm-manifest",
            Self::OffsetIndex => "index",
            Self::TimeIndex => "timeindex",
            Self::TxnIndex => "txnindex",
            Self::ProducerSnapshot => "snapshot",
            Self::LeaderEpochs => "leader_epoch_checkpoint",
        }
    }
}

impl Layout {
    /// The objects that a segment can have.
    pub fn kinds(&self) -> &'static [ObjectKind] {
        use ObjectKind as Kind;
        match self {
            Self::Aiven { .. } => &[Kind::Manifest, Kind::Indexes, Kind::Log],
            Self::Apache => &[
                Kind::OffsetIndex,
                Kind::TimeIndex,
                Kind::TxnIndex,
                Kind::ProducerSnapshot,
                Kind::LeaderEpochs,
                Kind::Log,
            ],
        }
    }

    pub fn key(&self, segment: &RemoteSegment, kind: ObjectKind) -> String {
        let RemoteSegment { topic, partition: (topic_id, index), start_offset, id, .. } = segment;
        let (name, extension) = (format!("{start_offset:020}-{id}"), kind.extension());
        let Self::Aiven { prefix } = self else {
            return format!("{APACHE_ROOT}/{topic}-{index}-{topic_id}/{name}.{extension}");
        };
        let [own_prefix, path] =
            segment.custom_metadata.clone().and_then(named).unwrap_or_default();
        let path = path.unwrap_or_else(|| format!("{topic}-{topic_id}/{index}/{name}"));
        format!("{}{path}.{extension}", own_prefix.as_ref().unwrap_or(prefix))
    }

    /// The directory that has all objects.
    pub fn directory(&self) -> &str {
        match self {
            Self::Aiven { prefix } => {
                prefix.rsplit_once('/').map_or("", |(directory, _)| directory)
            }
            Self::Apache => APACHE_ROOT,
        }
    }

    /// The directory with the objects of a partition.
    pub fn partition_directory(&self, topic: &str, (topic_id, index): PartitionId) -> String {
        match self {
            Self::Aiven { prefix } => format!("{prefix}{topic}-{topic_id}/{index}"),
            Self::Apache => format!("{APACHE_ROOT}/{topic}-{index}-{topic_id}"),
        }
    }

    /// The start offset in a key that [`parse`](Self::parse) accepts.
    pub fn start_offset(key: &str) -> Option<i64> {
        key.rsplit_once('/')?.1.get(..20)?.parse().ok()
    }

    /// What all keys of segments begin with.
    pub fn prefix(&self) -> &str {
        match self {
            Self::Aiven { prefix } => prefix,
            Self::Apache => "kafka-tiered-storage/",
        }
    }

    /// The keys of the [marker](crate::owner::Marker), the challenge and the dispute. They are named
    /// after the ID of the metadata topic, so that clusters that share a prefix do not meet.
    /// `LocalTieredStorage` reads all of its directory, so they are beside it.
    pub fn owner_keys(&self, metadata_topic: Uuid) -> [String; 3] {
        let prefix = if *self == Self::Apache { "" } else { self.prefix() };
        ["json", "challenge", "dispute"]
            .map(|it| format!("{prefix}ottla-owners/{metadata_topic}.{it}"))
    }

    /// The partition and segment of an object; `None` for a key that is not of this layout.
    pub fn parse(&self, key: &str) -> Option<(PartitionId, Uuid)> {
        let (directory, name) = key.rsplit_once('/')?;
        let (stem, extension) = name.rsplit_once('.')?;
        self.kinds().iter().find(|kind| kind.extension() == extension)?;
        let (offset, id) = split_uuid(stem)?;
        offset.parse::<u64>().ok().filter(|_| offset.len() == 20)?;
        let (topic, topic_id, index) = match self {
            Self::Aiven { prefix } => {
                let (topic, index) = directory.strip_prefix(prefix.as_str())?.split_once('/')?;
                let (topic, topic_id) = split_uuid(topic)?;
                (topic, topic_id, index)
            }
            Self::Apache => {
                let directory = directory.strip_prefix(APACHE_ROOT)?.strip_prefix('/')?;
                let (rest, topic_id) = split_uuid(directory)?;
                let (topic, index) = rest.rsplit_once('-')?;
                (topic, topic_id, index)
            }
        };
        (!topic.contains('/')).then_some(((topic_id, index.parse().ok()?), id))
    }
}

/// Splits `<text>-<UUID>`. The UUID can contain hyphens itself.
fn split_uuid(text: &str) -> Option<(&str, Uuid)> {
    let (front, uuid) = text.split_at_checked(text.len().checked_sub(UUID_LEN)?)?;
    Some((front.strip_suffix('-')?, uuid.parse().ok()?))
}

/// The prefix and the path in the custom metadata of Aiven's plugin: tagged fields 1 and 2.
fn named(custom_metadata: Bytes) -> Option<[Option<String>; 2]> {
    let (mut reader, mut names) = (Reader::new(custom_metadata), [None, None]);
    for _ in 0..reader.uvarint().ok()? {
        let (tag, size) = (reader.uvarint().ok()?, reader.uvarint().ok()? as usize);
        let mut rest = reader.rest();
        let field = (size <= rest.len()).then(|| rest.split_to(size))?;
        if let 1..=2 = tag {
            names[tag as usize - 1] = Some(Reader::new(field).str(true).ok()?.to_string());
        }
        reader = Reader::new(rest);
    }
    Some(names)
}
