//! Change events as writes.

use bson::oid::ObjectId;
use bson::{Bson, Document, doc};
use connector::debezium::Operation;

use crate::document::{equals, from_json};
use crate::model::Model;
use crate::settings::Changes;

/// Finds the write for an event. `Err` says what is wrong with it.
pub(crate) fn model(
    kind: Changes,
    key: Option<Document>,
    event: Document,
) -> Result<Option<Model>, String> {
    match kind {
        Changes::Tables => table(key.unwrap_or_default(), &event),
        Changes::Documents => debezium(&key.unwrap_or_default(), &event),
        Changes::Streams => stream(&event),
    }
}

fn part<'a>(event: &'a Document, name: &str) -> Option<&'a Document> {
    event.get_document(name).ok().filter(|part| !part.is_empty())
}

/// The `_id` is the primary key; the other columns are fields.
fn table(key: Document, event: &Document) -> Result<Option<Model>, String> {
    let op = event.get_str("op").map_err(|_| "the change event has no field op".to_owned())?;
    let before = || {
        let row = part(event, "before").cloned();
        row.ok_or_else(|| {
            "the change event has neither a key nor a `before` row to identify the document"
                .to_owned()
        })
    };
    let filter = match (key.is_empty(), Operation::parse(op)) {
        (false, _) => doc! { "_id": key.clone() },
        (true, Operation::Create | Operation::Read) => doc! { "_id": ObjectId::new() },
        (true, _) => before()?,
    };
    match Operation::parse(op) {
        Operation::Delete => Ok(Some(Model::Delete(equals(filter)))),
        Operation::Create | Operation::Read | Operation::Update => {
            let after = part(event, "after").ok_or("the change event has no row in `after`")?;
            let mut update = Document::new();
            if let Some(id) = filter.get("_id") {
                update.insert("_id", id.clone());
            }
            let columns = after.iter().filter(|(name, _)| !key.contains_key(name));
            update.extend(columns.map(|(name, value)| (name.clone(), value.clone())));
            Ok(Some(Model::Update { filter: equals(filter), update }))
        }
        Operation::Truncate | Operation::Message => Ok(None),
        _ => Err(format!("the change event has the unknown operation {op:?}")),
    }
}

/// Documents stand in these events as texts of JSON.
fn debezium(key: &Document, event: &Document) -> Result<Option<Model>, String> {
    let op = event.get_str("op").map_err(|_| "the change event has no field op".to_owned())?;
    let id = match key.get("id").or_else(|| key.get("_id")) {
        Some(Bson::String(text)) => from_json(text).unwrap_or_else(|_| Bson::String(text.clone())),
        Some(id) => id.clone(),
        None => return Err("the record key has no field id".to_owned()),
    };
    let filter = equals(doc! { "_id": id });
    match Operation::parse(op) {
        Operation::Delete => Ok(Some(Model::Delete(filter))),
        Operation::Create | Operation::Read | Operation::Update => {
            let after = match event.get("after") {
                Some(Bson::String(text)) => from_json(text)?,
                Some(Bson::Document(after)) => Bson::Document(after.clone()),
                _ => return update(event, filter).map(Some),
            };
            match after {
                Bson::Document(update) => Ok(Some(Model::Update { filter, update })),
                _ => Err("the change event has no document in `after`".to_owned()),
            }
        }
        _ => Err(format!("the change event has the unknown operation {op:?}")),
    }
}

fn stream(event: &Document) -> Result<Option<Model>, String> {
    let operation = event.get_str("operationType");
    let operation =
        operation.map_err(|_| "the change event has no field operationType".to_owned())?;
    if !matches!(operation, "insert" | "replace" | "update" | "delete") {
        // Collections that are dropped or renamed stay.
        return Ok(None);
    }
    let key = part(event, "documentKey").ok_or("the change event has no field documentKey")?;
    let filter = equals(key.clone());
    match (operation, part(event, "fullDocument")) {
        ("delete", _) => Ok(Some(Model::Delete(filter))),
        (_, Some(document)) => Ok(Some(Model::Update { filter, update: document.clone() })),
        ("update", None) => update(event, filter).map(Some),
        _ => Err("the change event has no field fullDocument".to_owned()),
    }
}

/// Sets and removes single fields.
fn update(event: &Document, filter: Document) -> Result<Model, String> {
    let described = part(event, "updateDescription")
        .ok_or("the change event has no field updateDescription")?;
    let fields = match described.get("updatedFields") {
        Some(Bson::Document(fields)) => fields.clone(),
        Some(Bson::String(text)) => match from_json(text)? {
            Bson::Document(fields) => fields,
            _ => return Err("updatedFields is not a document".to_owned()),
        },
        _ => Document::new(),
    };
    let mut update = Document::new();
    if !fields.is_empty() {
        update.insert("$set", fields);
    }
    let removed = described.get_array("removedFields").map_or(&[][..], Vec::as_slice);
    let removed: Document = removed
        .iter()
        .filter_map(|name| Some((name.as_str()?.to_owned(), Bson::from(""))))
        .collect();
    if !removed.is_empty() {
        update.insert("$unset", removed);
    }
    match update.is_empty() {
        true => Err("the change event updates no fields".to_owned()),
        false => Ok(Model::Update { filter, update }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_have_their_key_as_id() {
        let event = doc! { "op": "u", "before": null, "after": { "id": 1, "name": "a" } };
        let expected = Model::Update {
            filter: doc! { "_id": { "$eq": { "id": 1 } } },
            update: doc! { "_id": { "id": 1 }, "name": "a" },
        };
        let found = model(Changes::Tables, Some(doc! { "id": 1 }), event);
        assert_eq!(found, Ok(Some(expected)));
        let event = doc! { "op": "d", "before": { "id": 1 }, "after": null };
        let found = model(Changes::Tables, Some(doc! { "id": 1 }), event);
        assert_eq!(found, Ok(Some(Model::Delete(doc! { "_id": { "$eq": { "id": 1 } } }))));
    }

    #[test]
    fn streams_set_and_remove_fields() {
        let event = doc! {
            "operationType": "update",
            "documentKey": { "_id": 1 },
            "updateDescription": { "updatedFields": { "a": 2 }, "removedFields": ["b"] },
        };
        let expected = Model::Update {
            filter: doc! { "_id": { "$eq": 1 } },
            update: doc! { "$set": { "a": 2 }, "$unset": { "b": "" } },
        };
        assert_eq!(model(Changes::Streams, None, event), Ok(Some(expected)));
        let dropped = doc! { "operationType": "drop" };
        assert_eq!(model(Changes::Streams, None, dropped), Ok(None));
        assert!(model(Changes::Streams, None, doc! { "operationType": "insert" }).is_err());
    }
}
