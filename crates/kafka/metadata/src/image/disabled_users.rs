//! The users that an administrator has disabled.
//!
//! A mark is a cluster-wide broker setting, which Apache Kafka and older releases keep and ignore. It
//! applies to a name, as an ACL does, because most users exist only in another system.

use system_topics::hidden::DISABLED_USER_PREFIX;
use wire::Str;
use wire::stored::metadata::{ConfigRecord, MetadataRecord};

use super::ResourceType;
use crate::shared_tree::SharedTree;

/// Since when each user is disabled, in ms since the Unix epoch, by stored name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DisabledUsers(SharedTree<Str, i64>);

impl DisabledUsers {
    /// `None` if the user is enabled.
    pub fn since_ms(&self, user: &str) -> Option<i64> {
        self.0.get(user).copied()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Str, i64)> {
        self.0.iter().map(|(user, since_ms)| (user, *since_ms))
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// The users whose marks differ in a later image.
    pub fn changed<'a>(&'a self, after: &'a Self) -> impl Iterator<Item = &'a Str> {
        self.0.differences(&after.0).map(|it| it.key)
    }

    /// The user whom a record disables or enables.
    pub fn user_of(record: &ConfigRecord) -> Option<&str> {
        let is_of_cluster =
            record.resource_type == ResourceType::Broker.code() && record.resource_name.is_empty();
        record.name.strip_prefix(DISABLED_USER_PREFIX).filter(|_| is_of_cluster)
    }

    /// Without a time, the record enables the user.
    pub(crate) fn record(user: &str, since_ms: Option<i64>) -> MetadataRecord {
        MetadataRecord::Config(ConfigRecord {
            resource_type: ResourceType::Broker.code(),
            name: Str::from(format!("{DISABLED_USER_PREFIX}{user}")),
            value: since_ms.map(|it| Str::from(it.to_string())),
            ..ConfigRecord::default()
        })
    }

    /// A controller that does not know the setting accepts any value, which disables the user too.
    pub(crate) fn replay(&mut self, user: &str, value: Option<&str>) {
        match value {
            Some(value) => self.0.insert(Str::copy_from(user), value.trim().parse().unwrap_or(0)),
            None => self.0.remove(user),
        };
    }

    pub(crate) fn to_records(&self) -> impl Iterator<Item = MetadataRecord> {
        self.iter().map(|(user, since_ms)| Self::record(user, Some(since_ms)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Image;

    #[test]
    fn a_snapshot_keeps_the_mark_and_an_older_image_has_none() {
        let mut image = Image::default();
        assert_eq!(image.scram.disabled.since_ms("acme/a.b"), None);
        let record = DisabledUsers::record("acme/a.b", Some(7));
        image.replay(0, &record).expect("a record");
        assert_eq!(image.scram.disabled.since_ms("acme/a.b"), Some(7));
        assert!(image.configs.is_empty() && image.to_records().contains(&record));
        image.replay(1, &DisabledUsers::record("acme/a.b", None)).expect("a record");
        assert_eq!(image.scram.disabled.count(), 0);
    }
}
