//! One version of a subject.

use std::sync::{Arc, OnceLock};

use schema::Identity;

use crate::stored::{Kind, Metadata, Reference, RuleSet, SchemaValue};
use crate::subject::Subject;

/// One version of a subject. The text is shared by all that have the same id.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) subject: Arc<str>,
    pub(crate) version: i32,
    pub(crate) id: i32,
    pub(crate) kind: Kind,
    pub(crate) references: Box<[Reference]>,
    pub(crate) metadata: Option<Box<Metadata>>,
    pub(crate) rule_set: Option<Box<RuleSet>>,
    pub(crate) schema: Arc<str>,
    pub(crate) identity: Identity,
    /// That of the parsed schema, from the first search that has read it. So a search reads each
    /// version once, and a start none.
    pub(crate) fingerprint: OnceLock<u64>,
    /// Deleted, but not for ever.
    pub(crate) is_deleted: bool,
    /// When it was written, in ms since 1970.
    pub(crate) timestamp: i64,
}

impl Version {
    pub(super) fn new(
        value: SchemaValue,
        subject: Arc<str>,
        text: Option<Arc<str>>,
        identity: Identity,
        timestamp: i64,
    ) -> Self {
        Self {
            subject,
            version: value.version,
            id: value.id,
            kind: value.schema_type,
            references: value.references.into(),
            metadata: value.metadata.map(Box::new),
            rule_set: value.rule_set.map(Box::new),
            schema: text.unwrap_or_else(|| value.schema.into()),
            identity,
            fingerprint: OnceLock::new(),
            is_deleted: value.deleted,
            timestamp,
        }
    }

    pub(crate) fn context(&self) -> &str {
        Subject::read(&self.subject).context
    }

    /// How it is stored.
    pub(crate) fn value(&self) -> SchemaValue {
        SchemaValue {
            subject: self.subject.to_string(),
            version: self.version,
            id: self.id,
            md5: None,
            schema_type: self.kind,
            references: self.references.to_vec(),
            metadata: self.metadata.as_deref().cloned(),
            rule_set: self.rule_set.as_deref().cloned(),
            schema: self.schema.to_string(),
            deleted: self.is_deleted,
        }
    }
}
