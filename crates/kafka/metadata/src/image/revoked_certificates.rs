//! The certificates that a deleted user has left.
//!
//! A certificate outlives its user, and would log in as the next user of that name. So whoever deletes
//! the user stores a time, and that name's certificates whose validity began earlier are revoked.

use system_topics::hidden::REVOKED_CERTIFICATES_PREFIX;
use wire::Str;
use wire::stored::metadata::{ConfigRecord, MetadataRecord};

use super::ResourceType;
use crate::shared_tree::SharedTree;

/// By user name: the earliest `notBefore` of a valid certificate, in seconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RevokedCertificates(SharedTree<Str, i64>);

impl RevokedCertificates {
    /// Whether a user's certificate with this `notBefore` is revoked.
    pub fn contains(&self, user: &str, not_before: i64) -> bool {
        self.0.get(user).is_some_and(|earliest| not_before < *earliest)
    }

    /// The user whose time a record sets or removes.
    pub(crate) fn user_of(record: &ConfigRecord) -> Option<&str> {
        let is_of_cluster =
            record.resource_type == ResourceType::Broker.code() && record.resource_name.is_empty();
        record.name.strip_prefix(REVOKED_CERTIFICATES_PREFIX).filter(|_| is_of_cluster)
    }

    /// A value that is no time revokes all of the user's certificates.
    pub(crate) fn replay(&mut self, user: &str, value: Option<&str>) {
        match value {
            Some(value) => {
                self.0.insert(Str::copy_from(user), value.trim().parse().unwrap_or(i64::MAX))
            }
            None => self.0.remove(user),
        };
    }

    pub(crate) fn to_records(&self) -> impl Iterator<Item = MetadataRecord> {
        self.0.iter().map(|(user, earliest)| {
            MetadataRecord::Config(ConfigRecord {
                resource_type: ResourceType::Broker.code(),
                name: Str::from(format!("{REVOKED_CERTIFICATES_PREFIX}{user}")),
                value: Some(Str::from(earliest.to_string())),
                ..ConfigRecord::default()
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Image;

    #[test]
    fn a_snapshot_keeps_the_time() {
        let record = MetadataRecord::Config(ConfigRecord {
            resource_type: ResourceType::Broker.code(),
            name: "user.certificates.since.CN=a.b".into(),
            value: Some("7".into()),
            ..ConfigRecord::default()
        });
        let mut image = Image::default();
        image.replay(0, &record).expect("a record");
        let revoked = &image.scram.revoked_certificates;
        assert!(revoked.contains("CN=a.b", 6));
        assert!(!revoked.contains("CN=a.b", 7) && !revoked.contains("CN=a", 6));
        assert!(image.configs.is_empty() && image.to_records().contains(&record));
    }
}
