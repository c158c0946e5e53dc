//! ExtractNewRecordState of Debezium: the row instead of the change.

use std::sync::Arc;

use connector::debezium::{Envelope, Operation, deletes_follow};
use connector::{
    Compat, Data, Field, Header, Kind, Record, Schema, SchemaMap, Setting, SettingError, Settings,
    Value,
};

use super::data::{SchemaCache, or_default, schema_like};
use crate::{Part, Transform, TransformError, TransformPlugin};

pub(super) const PLUGIN: TransformPlugin = TransformPlugin {
    class: "io.debezium.transforms.ExtractNewRecordState",
    has_parts: false,
    settings: &[
        DELETES,
        OLD_DELETES,
        OLD_TOMBSTONES,
        ROUTE,
        FIELDS,
        FIELDS_PREFIX,
        HEADERS,
        HEADERS_PREFIX,
        REPLACE_NULL,
    ],
    compat: &[
        Compat::rejected("drop.fields.header.name", "fields cannot be dropped by a header"),
        Compat::harmless("drop.fields.*"),
        Compat::rejected("add.source.fields", "use add.fields"),
        Compat::rejected("operation.header", "use add.headers=op").unless(&["false"]),
    ],
    make,
};

pub(super) const DELETES: Setting = Setting::string(
    "delete.tombstone.handling.mode",
    "How to handle delete events: drop, tombstone (one record with a null value), rewrite (the \
     old row with __deleted=true), rewrite-with-tombstone (both) or delete-to-tombstone.",
)
.default("tombstone")
.one_of(&["drop", "tombstone", "rewrite", "rewrite-with-tombstone", "delete-to-tombstone"]);
pub(super) const OLD_DELETES: Setting = Setting::string(
    "delete.handling.mode",
    "The older setting for delete events: drop, none (a tombstone) or rewrite. It applies unless \
     delete.tombstone.handling.mode is set.",
)
.or_nothing();
pub(super) const OLD_TOMBSTONES: Setting = Setting::string(
    "drop.tombstones",
    "The older setting for tombstones: true drops them, and false keeps them. It applies unless \
     delete.tombstone.handling.mode is set.",
)
.or_nothing();
const ROUTE: Setting =
    Setting::string("route.by.field", "Column whose value becomes the topic name.").default("");
pub(super) const FIELDS: Setting = Setting::list(
    "add.fields",
    "Change event metadata to add as fields, such as op, table, source.ts_ms or lsn:position.",
)
.default("");
pub(super) const FIELDS_PREFIX: Setting =
    Setting::string("add.fields.prefix", "Prefix of the added fields.").default("__");
pub(super) const HEADERS: Setting =
    Setting::list("add.headers", "Change event metadata to add as headers.").default("");
pub(super) const HEADERS_PREFIX: Setting =
    Setting::string("add.headers.prefix", "Prefix of the added headers.").default("__");
const REPLACE_NULL: Setting = Setting::boolean(
    "replace.null.with.default",
    "Whether to replace null fields with their schema's default value when a row is rewritten.",
)
.default("false");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deletes {
    Drop,
    Tombstone,
    Rewrite { with_tombstone: bool },
    ToTombstone,
}

struct Unwrap {
    deletes: Deletes,
    route: String,
    fields: Vec<Reference>,
    headers: Vec<Reference>,
    replace_null: bool,
    /// By the envelope, which has the types of the added fields, and then by the row.
    schemas: SchemaMap<SchemaCache>,
    /// The key of the last delete event, whose own tombstone is still to come.
    deleted_key: Option<Value>,
}

const TRUNCATED: &str = "a truncate event has no row, and no deletes follow it, so the target would \
    keep the table's rows. Remove them there; to drop such events, put a SqlTransform with \
    where=op <> 't' before ExtractNewRecordState";

/// A part of a change under a new name.
pub(super) struct Reference {
    parent: Option<String>,
    field: String,
    pub(super) name: Arc<str>,
}

fn make(settings: &Settings, _: Part) -> Result<Box<dyn Transform>, SettingError> {
    Ok(Box::new(Unwrap {
        deletes: deletes(settings)?,
        route: settings.required(&ROUTE)?.trim().to_owned(),
        fields: references(settings, &FIELDS, &FIELDS_PREFIX)?,
        headers: references(settings, &HEADERS, &HEADERS_PREFIX)?,
        replace_null: settings.boolean(&REPLACE_NULL)?,
        schemas: SchemaMap::default(),
        deleted_key: None,
    }))
}

/// Unlike [`Setting::one_of`], this accepts blanks and an empty value, which stored configs may have.
fn old_word(
    settings: &Settings,
    setting: &Setting,
    words: &[&str],
) -> Result<Option<String>, SettingError> {
    match settings.given(setting.name).map(|it| it.trim().to_ascii_lowercase()) {
        Some(word) if !word.is_empty() && !words.contains(&word.as_str()) => {
            Err(SettingError::new(setting.name, format!("must be one of {}", words.join(", "))))
        }
        word => Ok(word),
    }
}

/// Reads the mode, or the two settings that Debezium had before it.
pub(super) fn deletes(settings: &Settings) -> Result<Deletes, SettingError> {
    let old = old_word(settings, &OLD_DELETES, &["drop", "none", "rewrite"])?;
    let drops = old_word(settings, &OLD_TOMBSTONES, &["true", "false"])?;
    let (keeps, is_old) = (drops.as_deref() == Some("false"), old.is_some() || drops.is_some());
    if settings.given(DELETES.name).is_none() && is_old {
        return Ok(match (old.as_deref().unwrap_or("drop"), keeps) {
            ("rewrite", with_tombstone) => Deletes::Rewrite { with_tombstone },
            ("drop", false) => Deletes::Drop,
            _ => Deletes::ToTombstone,
        });
    }
    Ok(match settings.required(&DELETES)?.to_ascii_lowercase().as_str() {
        "drop" => Deletes::Drop,
        "rewrite" => Deletes::Rewrite { with_tombstone: false },
        "rewrite-with-tombstone" => Deletes::Rewrite { with_tombstone: true },
        "delete-to-tombstone" => Deletes::ToTombstone,
        _ => Deletes::Tombstone,
    })
}

impl Reference {
    /// Reads `op`, `source.lsn` or `lsn:position`.
    fn read(prefix: &str, text: &str) -> Self {
        let (path, new) =
            text.split_once(':').map_or((text, None), |(path, new)| (path, Some(new)));
        let (parent, field) = match path.split_once('.') {
            Some((parent, field)) => (Some(parent.to_owned()), field),
            None => {
                let parent = match path {
                    "op" | "ts_ms" | "ts_us" | "ts_ns" => None,
                    "id" | "total_order" | "data_collection_order" => Some("transaction"),
                    _ => Some("source"),
                };
                (parent.map(str::to_owned), path)
            }
        };
        let name = new.map_or_else(|| path.replace('.', "_"), str::to_owned);
        Reference { parent, field: field.to_owned(), name: format!("{prefix}{name}").into() }
    }

    /// Finds the part; `None` if changes have none of that name.
    pub(super) fn find(&self, change: &Data) -> Option<(Schema, Value)> {
        let own =
            || change.field(&self.field).map(|(value, schema)| (value.clone(), schema.cloned()));
        let found = match &self.parent {
            None => own(),
            Some(parent) => {
                let (value, schema) = change.field(parent)?;
                let schema = schema?;
                match schema.field(&self.field) {
                    None => own(),
                    Some((at, field)) => {
                        let value = match value {
                            Value::Struct(values) => values.get(at).cloned().unwrap_or(Value::Null),
                            _ => Value::Null,
                        };
                        Some((value, Some(Arc::clone(&field.schema))))
                    }
                }
            }
        };
        let (value, schema) = found?;
        let schema = schema?;
        Some((schema_like(&schema, schema.kind.clone()).optional(), value))
    }
}

pub(super) fn references(
    settings: &Settings,
    list: &Setting,
    prefix: &Setting,
) -> Result<Vec<Reference>, SettingError> {
    let prefix = settings.required(prefix)?;
    Ok(settings.list(list)?.into_iter().map(|text| Reference::read(prefix, text)).collect())
}

pub(super) fn add_headers(headers: &[Reference], record: &mut Record) {
    for reference in headers {
        let found = match (record.value.value.is_null(), reference.field.as_str()) {
            (true, "op") => Some((Schema::new(Kind::String), Value::text("d"))),
            (true, _) => None,
            (false, _) => reference.find(&record.value),
        };
        if let Some((schema, value)) = found {
            let data = Data::new(Arc::new(schema), value);
            record.headers.push(Header { name: Arc::clone(&reference.name), data });
        }
    }
}

impl Unwrap {
    /// Makes the row with the fields that are added to it.
    fn row(
        &mut self,
        change: &Data,
        part: &str,
        deleted: Option<bool>,
    ) -> Result<Data, TransformError> {
        let wrong = || TransformError(format!("the change event has no struct {part}"));
        let (row, schema) = change.field(part).ok_or_else(wrong)?;
        let (Value::Struct(values), Some(schema)) = (row, schema) else { return Err(wrong()) };
        let replace = self.replace_null && deleted.is_some();
        let fields = schema.fields().iter().zip(values);
        let mut values: Vec<Value> =
            fields.map(|(field, value)| or_default(field, value.clone(), replace)).collect();
        let mut added: Vec<(Arc<str>, Schema)> = Vec::new();
        if let Some(deleted) = deleted {
            added.push(("__deleted".into(), Schema::new(Kind::String).optional()));
            values.push(Value::text(if deleted { "true" } else { "false" }));
        }
        for reference in &self.fields {
            if let Some((schema, value)) = reference.find(change) {
                added.push((Arc::clone(&reference.name), schema));
                values.push(value);
            }
        }
        let make = |schema: &Schema| {
            let own = schema.fields().iter().cloned();
            let added =
                added.into_iter().map(|(name, schema)| Field { name, schema: schema.into() });
            Ok(schema_like(schema, Kind::Struct(own.chain(added).collect())))
        };
        let envelope = change.schema.as_ref().ok_or_else(wrong)?;
        let rows = self.schemas.get_or_insert(envelope, SchemaCache::default);
        Ok(Data::new(rows.get(schema, make)?, Value::Struct(values)))
    }

    /// A tombstone repeats the delete event before it, unless compaction has removed that event before
    /// a sink has read it.
    fn keeps_tombstone(&mut self, record: &Record, is_of_sink: bool) -> bool {
        let is_repeated = self.deleted_key.take_if(|key| *key == record.key.value).is_some();
        match self.deletes {
            Deletes::Drop => false,
            Deletes::Rewrite { with_tombstone } => with_tombstone,
            Deletes::Tombstone | Deletes::ToTombstone => {
                is_of_sink && !is_repeated && self.route.is_empty()
            }
        }
    }

    /// Routes by a column of the row, so that a tombstone follows the row that it deletes.
    fn route(&self, record: &mut Record, row: Option<Data>) -> Result<(), TransformError> {
        let found = row.as_ref().and_then(|row| row.field(&self.route));
        match found.map(|(value, _)| value) {
            Some(Value::String(topic)) if !topic.trim().is_empty() => record.topic = topic.clone(),
            Some(Value::String(_) | Value::Null) => {}
            _ => return Err(TransformError(format!("there is no string column {}", self.route))),
        }
        Ok(())
    }
}

impl Transform for Unwrap {
    fn apply(
        &mut self,
        mut record: Record,
        offset: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        if record.value.value.is_null() {
            add_headers(&self.headers, &mut record);
            let kept = self.keeps_tombstone(&record, offset.is_some());
            return Ok(kept.then_some(record));
        }
        let Some(event) = Envelope::by_schema_name(&record.value) else {
            return Ok(Some(record));
        };
        let has_after = event.has_after();
        let has_before = event.has_before();
        let operation = event.operation();
        let is_delete = !has_after && (has_before || operation == Some(Operation::Delete));
        if operation == Some(Operation::Truncate)
            && self.deletes != Deletes::Drop
            && !deletes_follow(&record)
        {
            return Err(TransformError::new(TRUNCATED));
        }
        if is_delete {
            self.deleted_key = Some(record.key.value.clone());
        }
        if !self.route.is_empty() && (has_after || has_before) {
            let row = event.after().or_else(|| event.before());
            self.route(&mut record, row)?;
        }
        add_headers(&self.headers, &mut record);
        let change = std::mem::replace(&mut record.value, Data::NULL);
        let rewrites = matches!(self.deletes, Deletes::Rewrite { .. });
        match (has_after, is_delete, self.deletes) {
            (true, ..) => record.value = self.row(&change, "after", rewrites.then_some(false))?,
            (false, false, _) | (false, true, Deletes::Drop) => return Ok(None),
            (false, true, Deletes::Rewrite { .. }) => {
                record.value = self.row(&change, "before", Some(true))?;
            }
            (false, true, Deletes::ToTombstone) => return Ok(Some(record)),
            (false, true, Deletes::Tombstone) => {
                let schema = change.field("after").and_then(|(_, schema)| schema.cloned());
                record.value = Data { schema, value: Value::Null };
                return Ok(Some(record));
            }
        }
        Ok(Some(record))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(schema: &Schema, id: Option<i32>) -> Value {
        assert_eq!(schema.fields().len(), 1);
        id.map_or(Value::Null, |id| Value::Struct(vec![Value::Int32(id)]))
    }

    fn change(operation: &str, before: Option<i32>, after: Option<i32>) -> Record {
        let of_row =
            Schema::of_fields([("id", Schema::new(Kind::Int32))]).named("t.Value").optional();
        let source = Schema::of_fields([("lsn", Schema::new(Kind::Int64))]);
        let value = vec![
            row(&of_row, before),
            row(&of_row, after),
            Value::Struct(vec![Value::Int64(7)]),
            Value::text(operation),
        ];
        let schema = Schema::of_fields([
            ("before", of_row.clone()),
            ("after", of_row),
            ("source", source),
            ("op", Schema::new(Kind::String)),
        ]);
        Record {
            topic: "t".into(),
            partition: None,
            key: Data::NULL,
            value: Data::new(schema.named("t.Envelope").into(), Value::Struct(value)),
            headers: Vec::new(),
            timestamp: None,
        }
    }

    fn unwrap(settings: &[(&str, &str)], record: Record) -> Option<Record> {
        let settings = settings.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        let settings = Settings::from(settings.collect::<std::collections::BTreeMap<_, _>>());
        let mut transform = make(&settings, Part::Whole).expect("settings");
        transform.apply(record, None).expect("a change")
    }

    #[test]
    fn a_row_gets_the_fields_that_are_asked_for() {
        let settings = [("add.fields", "op,source.lsn:at"), ("add.headers", "lsn")];
        let record = unwrap(&settings, change("c", None, Some(1))).expect("kept");
        let names = record.value.schema.as_ref().expect("a schema").fields().iter();
        let names: Vec<&str> = names.map(|field| &*field.name).collect();
        assert_eq!(names, ["id", "__op", "__at"]);
        let values = vec![Value::Int32(1), Value::text("c"), Value::Int64(7)];
        assert_eq!(record.value.value, Value::Struct(values));
        assert_eq!(
            (&*record.headers[0].name, &record.headers[0].data.value),
            ("__lsn", &Value::Int64(7))
        );
    }

    #[test]
    fn an_added_field_follows_its_type_although_the_row_has_the_same_schema() {
        let mut transform =
            make(&Settings::from_iter([("add.fields", "lsn")]), Part::Whole).unwrap();
        let row = Arc::new(Schema::of_fields([("id", Schema::new(Kind::Int32))]).optional());
        for (kind, lsn) in [(Kind::Int64, Value::Int64(7)), (Kind::String, Value::text("0/7"))] {
            let source = Arc::new(Schema::of_fields([("lsn", Schema::new(kind.clone()))]));
            let fields = [("before", &row), ("after", &row), ("source", &source)];
            let fields =
                fields.map(|(name, it)| Field { name: name.into(), schema: Arc::clone(it) });
            let schema = Schema::new(Kind::Struct(fields.into())).named("t.Envelope");
            let after = Value::Struct(vec![Value::Int32(1)]);
            let parts = vec![Value::Null, after, Value::Struct(vec![lsn])];
            let value = Data::new(schema.into(), Value::Struct(parts));
            let record = transform.apply(Record { value, ..change("c", None, None) }, None);
            let schema = record.unwrap().unwrap().value.schema.unwrap();
            assert_eq!(schema.fields()[1].schema.kind, kind);
        }
    }

    #[test]
    fn a_tombstone_is_routed_like_its_row() {
        let row = Schema::of_fields([("to", Schema::new(Kind::String))]).optional();
        let schema = Schema::of_fields([("before", row.clone()), ("after", row)]);
        let value = Value::Struct(vec![Value::Struct(vec![Value::text("eu")]), Value::Null]);
        let value = Data::new(schema.named("t.Envelope").into(), value);
        let routed =
            unwrap(&[("route.by.field", "to")], Record { value, ..change("d", None, None) });
        let routed = routed.expect("kept");
        assert_eq!((&*routed.topic, routed.value.value), ("eu", Value::Null));
    }

    #[test]
    fn deletions_follow_their_mode() {
        let delete = || change("d", Some(1), None);
        let mode = |mode| [("delete.tombstone.handling.mode", mode)];
        assert!(unwrap(&mode("drop"), delete()).is_none());
        assert!(unwrap(&[], delete()).expect("kept").value.value.is_null());
        let rewritten = unwrap(&mode("rewrite"), delete()).expect("kept").value.value;
        assert_eq!(rewritten, Value::Struct(vec![Value::Int32(1), Value::text("true")]));
        let tombstone = Record { value: Data::NULL, ..delete() };
        assert!(unwrap(&[], tombstone.clone()).is_none());
        assert!(unwrap(&mode("rewrite-with-tombstone"), tombstone).is_some());
    }

    #[test]
    fn a_truncate_is_dropped_only_if_no_row_is_left_behind() {
        let mut transform = make(&Settings::default(), Part::Whole).unwrap();
        let mut truncate = change("t", None, None);
        assert_eq!(transform.apply(truncate.clone(), None).unwrap_err().0, TRUNCATED);
        assert!(unwrap(&[(DELETES.name, "drop")], truncate.clone()).is_none());
        let name = connector::debezium::DELETES_FOLLOW.into();
        truncate.headers.push(Header { name, data: Data::NULL });
        assert_eq!(transform.apply(truncate, None), Ok(None));
    }

    #[test]
    fn a_sink_gets_each_delete_once() {
        let mut transform = make(&Settings::default(), Part::Whole).unwrap();
        let mut is_kept = |record| transform.apply(record, Some(0)).unwrap().is_some();
        let tombstone = Record { value: Data::NULL, ..change("d", None, None) };
        assert!(is_kept(change("d", None, None)));
        assert!(!is_kept(tombstone.clone()));
        assert!(is_kept(tombstone), "compaction has removed its delete event");
    }

    #[test]
    fn the_config_of_starrocks_marks_upserts_and_deletes() {
        let made =
            (crate::transforms::add_op_field::PLUGIN.make)(&Settings::default(), Part::Whole);
        let mut add_op = made.expect("no settings");
        let old = [("drop.tombstones", "true "), ("delete.handling.mode", "rewrite")];
        for (event, op) in [
            (change("u", Some(1), Some(1)), Some(0)),
            (change("d", Some(1), None), Some(1)),
            (change("r", None, Some(1)), None),
        ] {
            let marked = add_op.apply(event, None).expect("a change").expect("kept");
            let row = unwrap(&old, marked).expect("kept").value;
            assert_eq!(row.field("__op").and_then(|(value, _)| value.as_integer()), op);
        }
        assert!(deletes(&Settings::from_iter([("drop.tombstones", "no")])).is_err());
    }
}
