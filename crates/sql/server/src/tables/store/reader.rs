//! Decodes a table's records for its store.
//!
//! A record is kept decoded only if every query would get the same row from it. One with an error in
//! some column, an unknown label, or a rule for readers is kept as it is, for each query to decode.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use client_core::Record;
use connector::debezium::has_placeholder;
use parking_lot::Mutex;
use schema_client::{CachedRules, Part, ReadRules, Records};
use sql::table::{Decoded, Decoder, KeyDecoder, LabelCheck, RecordRef, Shape, StoredShape};
use sql::{InputRecord, Source};
use sql_dataflow::Unreadable;
use sql_format::{Error, RegistrySchema, SchemaId, Schemas};

use super::checkpoint::UsedSchema;
use crate::error::Result;
use crate::queries::{DeferredSchemas, input_record};
use crate::server::Server;
use crate::tables::{Identity, Row};

/// No sort key begins with this.
pub(super) const UNREADABLE: &[u8] = b"\xff\xfe";
/// The rules of each are looked up for each query. The records of further schemas are not decoded.
const SCHEMAS_MAX: usize = 256;

pub(super) enum Reading {
    Nothing,
    /// It has no key.
    Keyless,
    Keyed(Identity, Content),
}

pub(super) enum Content {
    Deleted,
    Row(Row),
    /// It lacks the values that the update has not changed. The row is present if the others are known.
    Partial(Option<Row>),
    Raw,
}

pub(super) struct Reader {
    pub(super) source: Arc<Source>,
    pub(super) schemas: DeferredSchemas,
    pub(super) keeps_keys: bool,
    topic: Arc<str>,
    shape: Arc<Shape>,
    keys: KeyDecoder,
    rows: Option<(Decoder, LabelCheck)>,
    without_rules: Arc<WithoutRules>,
}

/// Fails for a record that has a rule for readers, and notes the schemas of the others.
struct WithoutRules {
    schemas: Arc<dyn Schemas>,
    rules: Arc<ReadRules>,
    used: Mutex<BTreeSet<UsedSchema>>,
}

impl Schemas for WithoutRules {
    fn by_id(&self, id: SchemaId) -> Result<RegistrySchema, Error> {
        self.schemas.by_id(id)
    }

    fn versions(&self, topic: &str, id: i32) -> Result<Arc<[RegistrySchema]>, Error> {
        self.schemas.versions(topic, id)
    }

    fn apply_rules(
        &self,
        topic: &str,
        part: Part,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<Option<Bytes>, Error> {
        let records = Records::like(topic, part, bytes, header);
        if part == Part::Key && records.id.is_none() {
            return Ok(None);
        }
        let kept = || Err(Error::Invalid("the record is stored as it is".to_owned()));
        let has_rules = || match self.rules.cached(records, None) {
            CachedRules::Current(rules) => Some(rules.is_some()),
            CachedRules::Outdated(rules) => rules.map(|_| true),
            CachedRules::Missing => None,
        };
        let mut known = has_rules();
        if known.is_none() {
            // This looks the rules up.
            let applied = self.schemas.apply_rules(topic, part, bytes, header);
            known = has_rules();
            if known != Some(true) && applied?.is_some() {
                return kept();
            }
        }
        let mut used = self.used.lock();
        if known == Some(true) || used.len() >= SCHEMAS_MAX {
            return kept();
        }
        used.insert(UsedSchema::of(records));
        Ok(None)
    }
}

impl Reader {
    pub(super) fn new(server: &Server, source: &Arc<Source>, stored: &StoredShape) -> Result<Self> {
        let schemas = DeferredSchemas::new(server, &server.own);
        let shape = Shape::of(source);
        let without_rules = Arc::new(WithoutRules {
            schemas: Arc::clone(schemas.get()),
            rules: Arc::clone(&server.read_rules),
            used: Mutex::default(),
        });
        let mut rows = None;
        if let Some(columns) = &stored.columns {
            let types = shape.columns.iter().map(|it| &it.ty);
            let enums = Vec::from_iter(types.filter(|it| it.labels().is_some()).cloned());
            let checked: Arc<dyn Schemas> = Arc::<WithoutRules>::clone(&without_rules);
            let decoder = Decoder::new(source, columns, &checked)?;
            rows = Some((decoder, LabelCheck::new(source, columns, &enums)));
        }
        Ok(Self {
            source: Arc::clone(source),
            keys: KeyDecoder::new(source, schemas.get())?,
            schemas,
            keeps_keys: stored.keeps_keys,
            topic: Arc::from(source.topic.as_str()),
            shape,
            rows,
            without_rules,
        })
    }

    /// Adds the schemas of the rows that it has decoded.
    pub(super) fn note_schemas(&self, all: &mut BTreeSet<UsedSchema>) {
        all.extend(self.without_rules.used.lock().iter());
    }

    /// `view` is the same as `record`. Fails only if Schema Registry is unavailable.
    pub(super) fn read(&self, record: &Record, view: &RecordRef<'_>) -> Result<Reading, Error> {
        let lacks_values = || self.shape.is_captured() && view.value.is_some_and(has_placeholder);
        let keyed = |key: &Row, content| Reading::Keyed(self.shape.identity(key), content);
        if let Some((decoder, labels)) = &self.rows {
            match decoder.decode(view) {
                Ok(None) => return Ok(Reading::Nothing),
                Ok(Some(Decoded { key, row: None })) => return Ok(keyed(&key, Content::Deleted)),
                Ok(Some(Decoded { key, row: Some(row) })) if labels.unknown(&row).is_none() => {
                    return Ok(keyed(&key, Content::Row(row)));
                }
                Err(error @ Error::Unavailable(_)) => return Err(error),
                // Only the decoder recognizes the placeholder in an array of integers.
                Err(_) if self.shape.is_captured() => {
                    if let Unreadable::Partial { key, row } = decoder.identify(view)? {
                        let is_known = labels.unknown(&row).is_none();
                        return Ok(keyed(&key, Content::Partial(is_known.then_some(row))));
                    }
                }
                Ok(Some(_)) | Err(_) => {}
            }
        }
        let whole = input_record(&self.topic, view.partition, record.clone());
        let Some(identity) = self.identity(&whole)? else { return Ok(Reading::Keyless) };
        let content = match view.value {
            None => Content::Deleted,
            Some(_) if lacks_values() => Content::Partial(None),
            Some(_) => Content::Raw,
        };
        Ok(Reading::Keyed(identity, content))
    }

    /// A key that cannot be read is identified by its bytes, so that a tombstone or TRUNCATE removes it.
    pub(super) fn identity(&self, record: &InputRecord) -> Result<Option<Identity>, Error> {
        match self.keys.decode_input(record) {
            Ok(key) => Ok(key.map(|key| self.shape.identity(&key))),
            Err(error @ Error::Unavailable(_)) => Err(error),
            Err(_) => Ok(record.key.as_deref().map(|key| [UNREADABLE, key].concat())),
        }
    }
}
