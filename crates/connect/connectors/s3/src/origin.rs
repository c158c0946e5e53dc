//! Where an object's records are from. Its name does not tell: a transform can route two topics to
//! one name, and a topic that is created again or restored gives out the same offsets.

use connector::{SinkRecord, TopicPartition};
use md5::{Digest, Md5};
use object_storage::cloud::Head;
use object_store::{Attribute, Attributes};

/// Azure allows no hyphen in the name, and some proxies no underscore.
const METADATA: Attribute = Attribute::Metadata(std::borrow::Cow::Borrowed("kafkaorigin"));
/// Stores round an object's time down to a second.
const TIME_PRECISION_MS: i64 = 1000;

/// The first record of an object.
pub(crate) struct Origin {
    /// `TOPIC/TOPIC_ID/PARTITION/OFFSET/TIMESTAMP`
    text: String,
    timestamp: i64,
}

impl Origin {
    pub(crate) fn of(record: &SinkRecord) -> Self {
        let TopicPartition { topic, partition, topic_id } = &record.origin;
        let id = topic_id.map(|id| id.to_string()).unwrap_or_default();
        let timestamp = record.record.timestamp.unwrap_or(-1);
        Origin {
            text: format!("{topic}/{id}/{partition}/{}/{timestamp}", record.offset),
            timestamp,
        }
    }

    /// Returns what follows the offset in a name that only this origin gets.
    pub(crate) fn suffix(&self) -> String {
        format!("-{}", hex::encode(&Md5::digest(&self.text)[..6]))
    }

    pub(crate) fn add_to(&self, attributes: &mut Attributes) {
        attributes.insert(METADATA, self.text.clone().into());
    }

    /// Returns whether an object has exactly this body, from another copy of this partition: the one
    /// before a restore or a failover.
    pub(crate) fn is_stored_as(&self, head: &Head, body: &[u8]) -> bool {
        let Head::Found { attributes, e_tag: Some(tag), .. } = head else { return false };
        attributes.get(&METADATA).is_some_and(|it| without_id(it) == without_id(&self.text))
            && tag.trim_matches('"') == hex::encode(Md5::digest(body))
    }

    /// Returns whether an object begins with another record. One without the metadata, as other
    /// connectors write them, does if it is older than this record.
    pub(crate) fn differs_from(&self, head: &Head) -> bool {
        let Head::Found { attributes, modified_ms, .. } = head else { return false };
        match attributes.get(&METADATA) {
            Some(stored) => **stored != *self.text,
            None => modified_ms.saturating_add(TIME_PRECISION_MS) <= self.timestamp,
        }
    }
}

fn without_id(origin: &str) -> Option<(&str, &str)> {
    let (topic, rest) = origin.split_once('/')?;
    Some((topic, rest.split_once('/')?.1))
}
