//! What a record asks of a collection.

use bson::oid::ObjectId;
use bson::spec::BinarySubtype;
use bson::{Binary, Bson, DateTime, Document, doc};
use connector::{Refused, SinkRecord};

use crate::changes;
use crate::document::{document, equals, flat};
use crate::settings::{Config, IdFrom, Projection, Write};

/// A write of one document.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Model {
    Insert(Document),
    /// Replaces a document, or sets fields; inserts one if there is none.
    Update {
        filter: Document,
        update: Document,
    },
    Delete(Document),
}

/// What strategies take from outside.
pub(crate) struct Generators {
    pub(crate) now: DateTime,
    pub(crate) uuid: [u8; 16],
}

/// Finds the write for a record; `None` if it asks for nothing.
pub(crate) fn model(
    config: &Config,
    record: &SinkRecord,
    chance: &Generators,
) -> Result<Option<Model>, Refused> {
    let value = document(&record.record.value, "value")?;
    if let Some(kind) = config.changes {
        let Some(event) = value else { return Ok(None) };
        let key = document(&record.record.key, "key")?;
        return changes::model(kind, key, event).map_err(Refused);
    }
    let Some(mut value) = value else {
        if !config.delete {
            return Ok(None);
        }
        let id = id(config, record, &Document::new(), chance)?;
        return Ok(Some(Model::Delete(equals(doc! { "_id": id }))));
    };
    project(&mut value, &config.fields);
    if config.replaces_id || !value.contains_key("_id") {
        let id = id(config, record, &value, chance)?;
        value.insert("_id", id);
    }
    if config.without_nulls {
        value = value.into_iter().filter(|(_, value)| *value != Bson::Null).collect();
    }
    write(config, value, chance.now).map(Some)
}

fn project(document: &mut Document, projection: &Projection) {
    let keeps = |name: &String| match projection {
        Projection::All => true,
        // An `_id` stays unless it is named.
        Projection::Only(names) => name == "_id" || names.contains(name),
        Projection::Without(names) => !names.contains(name),
    };
    if *projection != Projection::All {
        let old = std::mem::take(document);
        *document = old.into_iter().filter(|(name, _)| keeps(name)).collect();
    }
}

fn id(
    config: &Config,
    record: &SinkRecord,
    value: &Document,
    chance: &Generators,
) -> Result<Bson, Refused> {
    let key = || {
        let key = document(&record.record.key, "key")?;
        key.ok_or_else(|| Refused("the record has no key to build the _id from".to_owned()))
    };
    let provided = |document: &Document, what: &str| {
        let id = document.get("_id").filter(|id| **id != Bson::Null).cloned();
        id.ok_or_else(|| Refused(format!("the {what} has no field _id")))
    };
    let partial = |mut document: Document| {
        let names = match &config.id_fields {
            Projection::Only(names) | Projection::Without(names) => names.as_slice(),
            Projection::All => &[],
        };
        if !names.iter().any(|name| name == "_id") {
            document.remove("_id");
        }
        project(&mut document, &config.id_fields);
        Bson::Document(document)
    };
    Ok(match config.id {
        IdFrom::ObjectId => Bson::ObjectId(ObjectId::new()),
        IdFrom::Uuid => {
            Bson::Binary(Binary { subtype: BinarySubtype::Uuid, bytes: chance.uuid.to_vec() })
        }
        IdFrom::Place => Bson::String(format!(
            "{}#{}#{}",
            record.origin.topic, record.origin.partition, record.offset
        )),
        IdFrom::FullKey => Bson::Document(key()?),
        IdFrom::PartialKey => partial(key()?),
        IdFrom::PartialValue => partial(value.clone()),
        IdFrom::InKey => provided(&key()?, "key")?,
        IdFrom::InValue => provided(value, "value")?,
    })
}

fn write(config: &Config, mut value: Document, now: DateTime) -> Result<Model, Refused> {
    let by_fields = matches!(config.write, Write::ReplaceByFields | Write::UpdateByFields);
    let filter = match (by_fields, config.write) {
        (_, Write::Insert) => return Ok(Model::Insert(value)),
        (false, _) => equals(doc! { "_id": value.get("_id").cloned().unwrap_or(Bson::Null) }),
        (true, _) => match value.remove("_id") {
            Some(Bson::Document(fields)) => {
                let partial = matches!(config.id, IdFrom::PartialKey | IdFrom::PartialValue);
                equals(if partial { flat(fields) } else { fields })
            }
            _ => {
                let reason = "the _id is not a document with fields to filter by; choose another \
                              document.id.strategy, and set \
                              document.id.strategy.overwrite.existing=true";
                return Err(Refused(reason.to_owned()));
            }
        },
    };
    let update = match config.write {
        Write::Update | Write::UpdateByFields => {
            value.remove("_id");
            value.insert("_modifiedTS", now);
            doc! { "$set": value, "$setOnInsert": { "_insertedTS": now } }
        }
        _ => value,
    };
    Ok(Model::Update { filter, update })
}
