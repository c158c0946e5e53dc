//! `change.data.capture.handler`: change events as writes.

use bson::oid::ObjectId;
use bson::{Bson, Document, doc};
use connector::debezium::{Operation, UNAVAILABLE, deletes_follow, is_placeholder};
use connector::{Refused, SettingError, Settings};

use super::config::unknown_class;
use super::document::equals;
use super::model::{Input, Model, Side};
use super::settings::CHANGES;
use crate::json;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Handler {
    /// Debezium's events of tables.
    Tables,
    /// Debezium's events of MongoDB.
    Documents,
    /// The events of MongoDB's source.
    ChangeStream,
}

impl Handler {
    pub(super) fn read(settings: &Settings) -> Result<Option<Self>, SettingError> {
        let class = settings.required(&CHANGES)?;
        Ok(Some(match class.strip_prefix("com.mongodb.kafka.connect.sink.cdc.") {
            None if class.is_empty() => return Ok(None),
            Some("mongodb.ChangeStreamHandler") => Handler::ChangeStream,
            Some("debezium.mongodb.MongoDbHandler" | "debezium.mongodb.ChangeStreamHandler") => {
                Handler::Documents
            }
            Some(name) if name.starts_with("debezium.rdbms.") => Handler::Tables,
            _ => return Err(unknown_class(&CHANGES, class)),
        }))
    }

    pub(super) fn models(self, mut input: Input<'_>) -> Result<Vec<Model>, Refused> {
        let Some(event) = input.value.take() else { return Ok(Vec::new()) };
        if deletes_follow(&input.record.record) {
            return Ok(Vec::new());
        }
        let mut key =
            || Ok::<_, Refused>(input.document(Side::Key)?.map(std::mem::take).unwrap_or_default());
        let models = match self {
            Handler::Tables => table(&key()?, &event),
            Handler::Documents => debezium(&key()?, &event),
            Handler::ChangeStream => change_stream(&event),
        };
        models.map_err(|reason| Refused(format!("the change event {reason}")))
    }
}

fn part<'a>(event: &'a Document, name: &str) -> Option<&'a Document> {
    event.get_document(name).ok().filter(|part| !part.is_empty())
}

/// A part that may be a document or its JSON.
fn embedded(event: &Document, name: &str) -> Result<Option<Document>, String> {
    match event.get(name) {
        None | Some(Bson::Null) => Ok(None),
        Some(Bson::Document(document)) => Ok(Some(document.clone())),
        Some(Bson::String(text)) => json::parse_document(text)
            .map(Some)
            .map_err(|reason| format!("has a field {name} that {reason}")),
        Some(_) => Err(format!("has a field {name} that is not a document")),
    }
}

/// The `_id` is the primary key; the other columns are fields.
fn table(key: &Document, event: &Document) -> Result<Vec<Model>, String> {
    let op = event.get_str("op").map_err(|_| "has no field op")?;
    let operation = Operation::parse(op);
    let filter = match operation {
        Operation::Message => return Ok(Vec::new()),
        Operation::Truncate => {
            return Err("truncates a table, which is not applied to a collection".into());
        }
        Operation::Unknown => return Err(format!("has the unknown operation {op:?}")),
        _ if !key.is_empty() => doc! { "_id": key },
        Operation::Create | Operation::Read => doc! { "_id": ObjectId::new() },
        _ => part(event, "before").ok_or("has neither a key nor a `before` row")?.clone(),
    };
    if operation == Operation::Delete {
        return Ok(vec![Model::Delete(equals(filter))]);
    }
    let after = part(event, "after").ok_or("has no row in `after`")?;
    let columns = after.iter().filter(|(name, _)| !key.contains_key(name));
    let columns = columns.map(|(name, value)| (name.clone(), value.clone()));
    if operation == Operation::Update && after.values().any(is_unavailable) {
        // A new document shows the placeholder, rather than silently lacking the field.
        let (unknown, known): (Document, Document) =
            columns.partition(|(_, value)| is_unavailable(value));
        let update = doc! { "$set": known, "$setOnInsert": unknown };
        return Ok(vec![Model::Update { filter: equals(filter), update, upsert: true }]);
    }
    let id = filter.get("_id").map(|id| ("_id".to_owned(), id.clone()));
    let document = id.into_iter().chain(columns).collect();
    Ok(vec![Model::Replace { filter: equals(filter), document }])
}

fn is_unavailable(value: &Bson) -> bool {
    match value {
        Bson::String(text) => is_placeholder(text),
        Bson::Document(map) => map.len() == 1 && map.contains_key(UNAVAILABLE),
        Bson::Binary(binary) => binary.bytes == UNAVAILABLE.as_bytes(),
        Bson::Array(values) => {
            let byte = |value: &Bson| {
                u8::try_from(value.as_i64().or_else(|| value.as_i32().map(i64::from))?).ok()
            };
            matches!(&values[..], [only] if is_unavailable(only))
                || values.iter().map(byte).eq(UNAVAILABLE.bytes().map(Some))
        }
        _ => false,
    }
}

fn debezium(key: &Document, event: &Document) -> Result<Vec<Model>, String> {
    let op = event.get_str("op").map_err(|_| "has no field op")?;
    let id =
        match key.get("id").or_else(|| key.get("_id")).ok_or("has a key without the field id")? {
            Bson::String(text) => json::parse(text).unwrap_or_else(|_| Bson::String(text.clone())),
            id => id.clone(),
        };
    let filter = equals(doc! { "_id": id });
    match (Operation::parse(op), embedded(event, "after")?) {
        (Operation::Delete, _) => Ok(vec![Model::Delete(filter)]),
        (Operation::Create | Operation::Read | Operation::Update, Some(document)) => {
            Ok(vec![Model::Replace { filter, document }])
        }
        (Operation::Update, None) => updates(event, &filter),
        _ => Err(format!("has the operation {op:?} and no document in `after`")),
    }
}

fn change_stream(event: &Document) -> Result<Vec<Model>, String> {
    let operation = event.get_str("operationType").map_err(|_| "has no field operationType")?;
    if !matches!(operation, "insert" | "replace" | "update" | "delete") {
        // As with MongoDB's connector, collections that are dropped or renamed stay.
        return Ok(Vec::new());
    }
    let key = embedded(event, "documentKey")?.filter(|key| !key.is_empty());
    let filter = equals(key.ok_or("has no field documentKey")?);
    match (operation, embedded(event, "fullDocument")?) {
        ("delete", _) => Ok(vec![Model::Delete(filter)]),
        (_, Some(document)) => Ok(vec![Model::Replace { filter, document }]),
        ("update", None) => updates(event, &filter),
        _ => Err("has no field fullDocument".to_owned()),
    }
}

/// Truncates arrays, then sets and removes fields: one update could not do both to the same array.
fn updates(event: &Document, filter: &Document) -> Result<Vec<Model>, String> {
    let description = part(event, "updateDescription").ok_or("has no field updateDescription")?;
    let list = |name| description.get_array(name).map_or(&[][..], Vec::as_slice);
    let mut truncated = Document::new();
    for array in list("truncatedArrays").iter().filter_map(Bson::as_document) {
        let size = array.get("newSize").or_else(|| array.get("size"));
        let (field, size) =
            array.get_str("field").ok().zip(size).ok_or("has invalid truncatedArrays")?;
        truncated.insert(field, doc! { "$each": [], "$slice": size });
    }
    let removed = list("removedFields").iter().filter_map(Bson::as_str);
    let removed: Document = removed.map(|name| (name.to_owned(), Bson::from(""))).collect();
    let updated = embedded(description, "updatedFields")?.unwrap_or_default();
    let update = |operators: Vec<(&str, Document)>| {
        let used = operators.into_iter().filter(|(_, fields)| !fields.is_empty());
        let update: Document =
            used.map(|(name, fields)| (name.to_owned(), fields.into())).collect();
        // An upsert would create a document that has only the changed fields.
        (!update.is_empty()).then(|| Model::Update {
            filter: filter.clone(),
            update,
            upsert: false,
        })
    };
    let steps = [vec![("$push", truncated)], vec![("$set", updated), ("$unset", removed)]];
    Ok(steps.into_iter().filter_map(update).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_have_their_key_as_id() {
        let (key, filter) = (doc! { "id": 1 }, doc! { "_id": { "$eq": { "id": 1 } } });
        let event = doc! { "op": "u", "before": null, "after": { "id": 1, "name": "a" } };
        let document = doc! { "_id": { "id": 1 }, "name": "a" };
        assert_eq!(
            table(&key, &event),
            Ok(vec![Model::Replace { filter: filter.clone(), document }])
        );
        let event = doc! { "op": "d", "before": { "id": 1 }, "after": null };
        assert_eq!(table(&key, &event), Ok(vec![Model::Delete(filter)]));
        assert!(table(&key, &doc! { "op": "t" }).is_err());
    }

    #[test]
    fn an_unchanged_toasted_column_keeps_its_value() {
        let event = doc! { "op": "u", "after": { "id": 1, "name": "a", "text": UNAVAILABLE } };
        let (filter, update) = (
            doc! { "_id": { "$eq": { "id": 1 } } },
            doc! { "$set": { "name": "a" }, "$setOnInsert": { "text": UNAVAILABLE } },
        );
        assert_eq!(
            table(&doc! { "id": 1 }, &event),
            Ok(vec![Model::Update { filter, update, upsert: true }])
        );
    }

    #[test]
    fn updates_truncate_set_and_remove() {
        let event = doc! {
            "operationType": "update",
            "documentKey": { "_id": 1 },
            "updateDescription": {
                "updatedFields": { "a.0": 2 },
                "removedFields": ["b"],
                "truncatedArrays": [{ "field": "a", "newSize": 1 }],
            },
        };
        let update =
            |update| Model::Update { filter: doc! { "_id": { "$eq": 1 } }, update, upsert: false };
        let expected = vec![
            update(doc! { "$push": { "a": { "$each": [], "$slice": 1 } } }),
            update(doc! { "$set": { "a.0": 2 }, "$unset": { "b": "" } }),
        ];
        assert_eq!(change_stream(&event), Ok(expected));
        assert_eq!(change_stream(&doc! { "operationType": "drop" }), Ok(Vec::new()));
        assert!(change_stream(&doc! { "operationType": "insert" }).is_err());
    }
}
