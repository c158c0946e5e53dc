//! Whose ACLs for all topics apply to the topics that hold secrets.
//!
//! In a new cluster nobody's do. Apache Kafka and 0.3.0 could give a worker its configs that way, so
//! the first active controller of this release lists the principals of those ACLs in
//! [`SECRET_READERS`]. Until then all of them count. An administrator confirms by removing the list,
//! which stores an empty one.

use std::collections::BTreeSet;

use config::StaticConfig;
use system_topics::{PROTECT_SECRETS, SECRET_READERS};
use wire::Str;
use wire::acl::{ALL, ALLOW, LITERAL, READ, TOPIC, WRITE};
use wire::stored::metadata::{ConfigRecord, MetadataRecord};

use crate::image::{Acl, Image, ResourceType};

const SEPARATOR: &str = ";";
/// Stands for a list that a setting cannot hold.
const EVERYBODY: &str = "*";
const VALUE_BYTES_MAX: usize = i16::MAX as usize;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SecretReaders {
    #[default]
    All,
    /// The principals as ACLs store them.
    Only(BTreeSet<String>),
}

impl SecretReaders {
    pub const NONE: Self = Self::Only(BTreeSet::new());
    /// The broker settings that they follow from.
    pub const SETTINGS: [&str; 2] = [SECRET_READERS, PROTECT_SECRETS];

    /// `value_of` looks up a broker setting, without its default.
    pub fn read<'a>(value_of: impl Fn(&str) -> Option<&'a str>) -> Self {
        match value_of(SECRET_READERS).map(str::trim) {
            None if is_true(value_of(PROTECT_SECRETS)) => Self::NONE,
            None | Some(EVERYBODY) => Self::All,
            Some(list) => {
                let principals = list.split(SEPARATOR).map(str::trim).filter(|it| !it.is_empty());
                Self::Only(principals.map(str::to_owned).collect())
            }
        }
    }

    /// As the node with this ID and static configuration sees them.
    pub fn of_node(image: &Image, node_id: &str, settings: &StaticConfig) -> Self {
        let value_of = |name: &str| {
            let dynamic = stored(image, node_id, name).or_else(|| stored(image, "", name));
            dynamic.or_else(|| settings.get(name))
        };
        // The controller that made the list could not see what only this node had set.
        let is_own = stored(image, "", PROTECT_SECRETS).is_none();
        if is_own && is_true(value_of(PROTECT_SECRETS)) { Self::NONE } else { Self::read(value_of) }
    }

    pub fn includes(&self, acl: &Acl) -> bool {
        match self {
            Self::All => true,
            Self::Only(principals) => principals.contains(acl.principal.as_str()),
        }
    }

    /// Returns the record that limits them to those who have such an ACL now, unless the cluster has
    /// a list.
    pub(crate) fn first_list(&self, image: &Image) -> Option<MetadataRecord> {
        if stored(image, "", SECRET_READERS).is_some() {
            return None;
        }
        let acls = image.acls.acls.iter().map(|(_, acl)| &**acl);
        let kept = acls.filter(|acl| allows_all_records(acl) && self.includes(acl));
        let principals: BTreeSet<&str> = kept.map(|acl| acl.principal.as_str()).collect();
        let has_separator = principals.iter().any(|it| it.contains(SEPARATOR));
        let list = Vec::from_iter(principals).join(SEPARATOR);
        let fits = !has_separator && list.len() <= VALUE_BYTES_MAX;
        Some(MetadataRecord::Config(ConfigRecord {
            resource_type: ResourceType::Broker.code(),
            name: Str::from_static(SECRET_READERS),
            value: Some(if fits { Str::from(list) } else { Str::from_static(EVERYBODY) }),
            ..ConfigRecord::default()
        }))
    }

    /// Turns a removal of the cluster's list into an empty list, since no list means everybody.
    pub(crate) fn keep_list(record: &mut ConfigRecord) {
        if record.resource_type == ResourceType::Broker.code()
            && record.resource_name.is_empty()
            && record.name.as_str() == SECRET_READERS
        {
            record.value.get_or_insert_default();
        }
    }
}

/// Returns an empty value too, unlike `ConfigsImage::of_cluster`.
fn stored<'a>(image: &'a Image, node_id: &str, name: &str) -> Option<&'a str> {
    image.configs.value(ResourceType::Broker, node_id, name).map(Str::as_str)
}

fn is_true(value: Option<&str>) -> bool {
    value.is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
}

fn allows_all_records(acl: &Acl) -> bool {
    acl.resource_type == TOPIC
        && acl.pattern_type == LITERAL
        && acl.resource_name.as_str() == "*"
        && acl.permission_type == ALLOW
        && [ALL, READ, WRITE].contains(&acl.operation)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use wire::Uuid;

    use super::*;

    fn first_list(settings: &[(&str, &str)], acls: &[(&'static str, i8, &'static str)]) -> String {
        let mut image = Image::default();
        for (number, (principal, operation, topic)) in (1..).zip(acls) {
            let acl = Acl {
                resource_type: TOPIC,
                resource_name: Str::from_static(topic),
                pattern_type: LITERAL,
                principal: Str::from_static(principal),
                host: Str::from_static("*"),
                operation: *operation,
                permission_type: ALLOW,
            };
            Arc::make_mut(&mut image.acls).acls.insert(Uuid([number; 16]), Arc::new(acl));
        }
        let readers = SecretReaders::read(|name| Some(settings.iter().find(|it| it.0 == name)?.1));
        match readers.first_list(&image) {
            Some(MetadataRecord::Config(record)) => record.value.unwrap().to_string(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn an_empty_list_is_a_list() {
        let mut image = Image::default();
        let record = SecretReaders::All.first_list(&image).unwrap();
        image.replay(0, &record).unwrap();
        assert_eq!(SecretReaders::of_node(&image, "1", &StaticConfig::new()), SecretReaders::NONE);
        assert_eq!(SecretReaders::All.first_list(&image), None);
    }

    #[test]
    fn an_upgrade_lists_those_who_read_secrets_before_it() {
        let acls = [
            ("User:CN=worker,O=acme", 3, "*"),
            ("Group:ops", 2, "*"),
            ("User:describes", 8, "*"),
            ("User:ann", 3, "orders"),
        ];
        assert_eq!(first_list(&[], &acls), "Group:ops;User:CN=worker,O=acme");
        assert_eq!(first_list(&[(PROTECT_SECRETS, "true")], &acls), "");
        assert_eq!(first_list(&[], &[]), "");
        assert_eq!(first_list(&[], &[("User:a;b", 3, "*")]), EVERYBODY);
    }
}
