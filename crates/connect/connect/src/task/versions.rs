//! Gives a registered schema the version that it has in its subject, by which a sink with
//! `schema.compatibility` tells older records from newer ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use connector::{Data, Schema, SchemaMap, Settings};
use schema::framing::SchemaId;

/// More than a converter keeps. Beyond that, all are forgotten.
const COUNT_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct SubjectVersions {
    by_id: BTreeMap<SchemaId, Versions>,
    /// The number of insertions, which bounds the entries of both maps.
    count: usize,
    /// By version, the copies of a converter's schemas that have it.
    copies: BTreeMap<i32, SchemaMap<Arc<Schema>>>,
}

/// The versions of one registered schema.
#[derive(Default)]
struct Versions {
    by_topic: BTreeMap<String, i32>,
    /// If the subject does not follow from the topic.
    in_any_topic: Option<i32>,
}

impl SubjectVersions {
    /// `None` if the connector does not compare versions. With `FORWARD`, a subject's versions would
    /// make existing sinks drop the new fields that they have stored so far.
    pub(super) fn for_connector(settings: &Settings) -> Option<Self> {
        let mode = settings.given("schema.compatibility")?;
        ["backward", "full"]
            .iter()
            .any(|it| mode.trim().eq_ignore_ascii_case(it))
            .then(Self::default)
    }

    /// Without a `topic`, the version applies to all.
    pub(super) fn insert(&mut self, topic: Option<&str>, id: SchemaId, version: i32) {
        if self.count >= COUNT_MAX {
            *self = Self::default();
        }
        self.count += 1;
        let versions = self.by_id.entry(id).or_default();
        match topic {
            Some(topic) => _ = versions.by_topic.insert(topic.to_owned(), version),
            None => versions.in_any_topic = Some(version),
        }
    }

    /// A `connect.version` in the schema takes precedence.
    pub(super) fn apply(&mut self, topic: &str, id: SchemaId, data: &mut Data) {
        let Some(schema) = data.schema.as_mut().filter(|it| it.version.is_none()) else { return };
        let Some(known) = self.by_id.get(&id) else { return };
        let Some(version) = known.by_topic.get(topic).copied().or(known.in_any_topic) else {
            return;
        };
        let copy = || Arc::new(Schema::clone(schema).version(version));
        *schema = Arc::clone(self.copies.entry(version).or_default().get_or_insert(schema, copy));
    }
}

#[cfg(test)]
mod tests {
    use connector::{Kind, Value};

    use super::*;

    #[test]
    fn a_schema_that_is_allocated_for_each_record_gets_one_copy() {
        let mut versions = SubjectVersions::default();
        versions.insert(Some("t"), SchemaId::Id(7), 2);
        let mut copies = Vec::from_iter((0..100).map(|_| {
            let mut data = Data::new(Schema::new(Kind::Int32).into(), Value::Int32(1));
            versions.apply("t", SchemaId::Id(7), &mut data);
            data.schema.unwrap()
        }));
        copies.dedup_by(|one, other| Arc::ptr_eq(one, other));
        assert_eq!(Vec::from_iter(copies.iter().map(|it| it.version)), [Some(2)]);
    }

    #[test]
    fn a_subject_that_is_not_named_after_the_topic_has_its_version_in_all_topics() {
        let mut versions = SubjectVersions::default();
        versions.insert(None, SchemaId::Id(7), 2);
        for topic in ["a", "b"] {
            let mut data = Data::new(Schema::new(Kind::Int32).into(), Value::Int32(1));
            versions.apply(topic, SchemaId::Id(7), &mut data);
            assert_eq!(data.schema.unwrap().version, Some(2));
        }
    }

    #[test]
    fn forward_keeps_the_new_fields_of_registered_schemas() {
        let settings = Settings::from_iter([("schema.compatibility", "FORWARD")]);
        assert!(SubjectVersions::for_connector(&settings).is_none());
    }
}
