//! EventRouter of Debezium: rows of an outbox table become events in topics of their own.

use std::sync::Arc;

use connector::debezium::{Adjustment, Envelope, Operation};
use connector::{
    Compat, Data, Field, Header, Kind, Record, Schema, Setting, SettingError, Settings, Value,
};

use super::data::schema_like;
use super::expand_json::Expansion;
use super::rewrite::Rewrite;
use crate::{Part, Transform, TransformError, TransformPlugin};

pub(super) const PLUGIN: TransformPlugin = TransformPlugin {
    class: "io.debezium.transforms.outbox.EventRouter",
    has_parts: false,
    settings: &[
        ID,
        KEY,
        PAYLOAD,
        TIMESTAMP,
        VERSION,
        ADDITIONAL,
        MISSING,
        ROUTE,
        REGEX,
        REPLACEMENT,
        TOMBSTONE,
        EXPAND,
        NULLS,
        ADJUSTMENT,
        UNEXPECTED,
    ],
    compat: &[Compat::harmless("table.field.event.type"), Compat::harmless("tracing.*")],
    make,
};

const ID: Setting =
    Setting::string("table.field.event.id", "Column with the event ID, which becomes a header.")
        .default("id");
const KEY: Setting =
    Setting::string("table.field.event.key", "Column that becomes the record key.")
        .default("aggregateid");
const PAYLOAD: Setting =
    Setting::string("table.field.event.payload", "Column that becomes the record value.")
        .default("payload");
const TIMESTAMP: Setting = Setting::string(
    "table.field.event.timestamp",
    "Column that becomes the record timestamp. Defaults to the time of the change event.",
)
.or_nothing();
const VERSION: Setting = Setting::string(
    "table.field.event.schema.version",
    "Column with the version of the value schema.",
)
.or_nothing();
const ADDITIONAL: Setting = Setting::list(
    "table.fields.additional.placement",
    "Additional columns and their placement: column:header, column:envelope:name or \
     column:partition.",
)
.default("");
const MISSING: Setting =
    Setting::string("table.field.additional.missing", "How to handle a missing additional column.")
        .default("error")
        .one_of(&["error", "ignore"]);
const ROUTE: Setting =
    Setting::string("route.by.field", "Column that selects the topic.").default("aggregatetype");
const REGEX: Setting = Setting::string(
    "route.topic.regex",
    "Regular expression that must match the whole value of route.by.field.",
)
.default("(?<routedByValue>.*)");
const REPLACEMENT: Setting = Setting::string(
    "route.topic.replacement",
    "Topic name, which may refer to the groups of route.topic.regex.",
)
.default("outbox.event.${routedByValue}");
const TOMBSTONE: Setting = Setting::boolean(
    "route.tombstone.on.empty.payload",
    "Whether an event with an empty payload becomes a tombstone.",
)
.default("false");
const EXPAND: Setting = Setting::boolean(
    "table.expand.json.payload",
    "Whether to expand a JSON payload into a struct. A payload that is not a JSON object, or has an \
     array of mixed types, stays a string.",
)
.default("false");
const NULLS: Setting = Setting::string(
    "table.json.payload.null.behavior",
    "Whether the nulls of an expanded payload are left out or become optional bytes fields.",
)
.default("ignore")
.one_of(&["ignore", "optional_bytes"]);
const ADJUSTMENT: Setting = Setting::string(
    "field.name.adjustment.mode",
    "How to replace characters that Avro does not allow in the field names of an expanded payload.",
)
.default("none")
.one_of(Adjustment::MODES);
const UNEXPECTED: Setting = Setting::string(
    "table.op.invalid.behavior",
    "How to handle an update of an outbox row: warn and error skip it; fatal fails the record.",
)
.default("warn")
.one_of(&["warn", "error", "fatal"]);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Target {
    Header,
    Envelope,
    Partition,
}

struct Additional {
    column: String,
    target: Target,
    name: Arc<str>,
}

struct EventRouter {
    id: String,
    key: String,
    payload: String,
    timestamp: Option<String>,
    version: Option<String>,
    additional: Vec<Additional>,
    ignores_missing: bool,
    route: String,
    rewrite: Rewrite,
    expansion: Option<Expansion>,
    tombstones: bool,
    updates_are_fatal: bool,
}

fn make(settings: &Settings, _: Part) -> Result<Box<dyn Transform>, SettingError> {
    let text = |setting| settings.required(setting).map(|text| text.trim().to_owned());
    let optional = |setting| -> Result<Option<String>, SettingError> {
        Ok(settings.text(setting)?.map(|text| text.trim().to_owned()).filter(|t| !t.is_empty()))
    };
    let expansion = Expansion {
        keeps_nulls: !settings.required(&NULLS)?.eq_ignore_ascii_case("ignore"),
        adjustment: Adjustment::parse(settings.required(&ADJUSTMENT)?),
    };
    Ok(Box::new(EventRouter {
        id: text(&ID)?,
        key: text(&KEY)?,
        payload: text(&PAYLOAD)?,
        timestamp: optional(&TIMESTAMP)?,
        version: optional(&VERSION)?,
        additional: additional(settings)?,
        ignores_missing: settings.required(&MISSING)?.eq_ignore_ascii_case("ignore"),
        route: text(&ROUTE)?,
        rewrite: Rewrite::new(settings, &REGEX, &REPLACEMENT)?,
        expansion: settings.boolean(&EXPAND)?.then_some(expansion),
        tombstones: settings.boolean(&TOMBSTONE)?,
        updates_are_fatal: settings.required(&UNEXPECTED)?.eq_ignore_ascii_case("fatal"),
    }))
}

fn additional(settings: &Settings) -> Result<Vec<Additional>, SettingError> {
    let read = |text: &str| {
        let parts: Vec<&str> = text.split(':').map(str::trim).collect();
        let wrong = || {
            let reason = format!(
                "contains {text:?}, but must have the form column:header|envelope|partition:name"
            );
            SettingError::new(ADDITIONAL.name, reason)
        };
        let [column, target, name @ ..] = parts.as_slice() else { return Err(wrong()) };
        let target = match *target {
            "header" => Target::Header,
            "envelope" => Target::Envelope,
            "partition" => Target::Partition,
            _ => return Err(wrong()),
        };
        let name = name.first().copied().unwrap_or(column).into();
        Ok(Additional { column: (*column).to_owned(), target, name })
    };
    settings.list(&ADDITIONAL)?.into_iter().map(read).collect()
}

fn column(row: &Data, name: &str) -> Result<(Value, Arc<Schema>), TransformError> {
    let found = row.field(name).and_then(|(value, schema)| Some((value.clone(), schema?.clone())));
    found.ok_or_else(|| TransformError(format!("the outbox table has no column {name}")))
}

impl EventRouter {
    /// When the event happened, in milliseconds since 1970.
    fn time(&self, row: &Data, change: &Data) -> Result<Option<i64>, TransformError> {
        let read = change.field("ts_ms").and_then(|(value, _)| value.as_integer());
        let Some(name) = &self.timestamp else { return Ok(read) };
        let (value, schema) = column(row, name)?;
        let Some(number) = value.as_integer() else { return Ok(read) };
        match schema.name.as_deref() {
            Some("io.debezium.time.Timestamp" | connector::logical::TIMESTAMP) => Ok(Some(number)),
            Some("io.debezium.time.MicroTimestamp") => Ok(Some(number / 1_000)),
            Some("io.debezium.time.NanoTimestamp") => Ok(Some(number / 1_000_000)),
            _ => Err(TransformError(format!("column {name} is not a timestamp without time zone"))),
        }
    }

    /// Puts other columns into headers, the partition, or beside the payload.
    fn place(
        &self,
        row: &Data,
        record: &mut Record,
    ) -> Result<Vec<(Field, Value)>, TransformError> {
        let mut beside = Vec::new();
        for additional in &self.additional {
            let found = column(row, &additional.column);
            if found.is_err() && self.ignores_missing {
                continue;
            }
            let (value, schema) = found?;
            let name = Arc::clone(&additional.name);
            match additional.target {
                Target::Envelope => beside.push((Field { name, schema }, value)),
                Target::Header => {
                    record.headers.push(Header { name, data: Data::new(schema, value) });
                }
                Target::Partition => {
                    let number = value.as_integer().and_then(|number| number.try_into().ok());
                    if number.is_none() && !value.is_null() {
                        let column = &additional.column;
                        return Err(TransformError(format!(
                            "column {column} is not a partition number"
                        )));
                    }
                    record.partition = number;
                }
            }
        }
        Ok(beside)
    }
}

impl Transform for EventRouter {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        if record.value.value.is_null() {
            return Ok(None);
        }
        let Some(event) = Envelope::by_schema_name(&record.value) else {
            return Ok(Some(record));
        };
        match event.operation() {
            Some(Operation::Update) if self.updates_are_fatal => {
                let text = "an outbox row was updated, but the outbox table must be insert-only";
                return Err(TransformError(text.to_owned()));
            }
            Some(Operation::Create | Operation::Read) => {}
            _ => return Ok(None),
        }
        let change = std::mem::replace(&mut record.value, Data::NULL);
        let (after, schema) = column(&change, "after")?;
        let row = Data::new(schema, after);
        record.timestamp = self.time(&row, &change)?;
        let (id, schema) = column(&row, &self.id)?;
        record.headers.push(Header { name: "id".into(), data: Data::new(schema, id) });
        let payload = column(&row, &self.payload)?;
        let expanded = self.expansion.and_then(|it| it.expand(&self.payload, payload.0.as_text()?));
        let (payload, payload_schema) = expanded.unwrap_or(payload);
        let beside = self.place(&row, &mut record)?;
        let (topic, _) = column(&row, &self.route)?;
        let wrong = || TransformError(format!("column {} is not a string", self.route));
        let topic = topic.as_text().ok_or_else(wrong)?.to_owned();
        let (key, schema) = column(&row, &self.key)?;
        record.key = Data::new(schema, key);
        let is_empty = payload.is_null() || payload.as_text().is_some_and(|t| t.trim().is_empty());
        record.value = if is_empty && self.tombstones {
            Data::NULL
        } else if beside.is_empty() {
            Data::new(payload_schema, payload)
        } else {
            let (fields, values): (Vec<Field>, Vec<Value>) = beside.into_iter().unzip();
            let first = Field { name: "payload".into(), schema: payload_schema };
            let fields = std::iter::once(first).chain(fields).collect();
            let of_row = row.schema.as_ref().and_then(|schema| schema.name.as_deref());
            let name = match of_row.and_then(|name| name.rsplit_once('.')) {
                Some((start, end)) => format!("{start}.{topic}.{end}"),
                None => topic.clone(),
            };
            let mut schema =
                schema_like(&Schema::new(Kind::Struct(Vec::new())), Kind::Struct(fields));
            schema.name = Some(name.into());
            let version = self.version.as_ref().and_then(|name| column(&row, name).ok());
            schema.version =
                version.and_then(|(version, _)| version.as_integer()).map(|v| v as i32);
            let values = std::iter::once(payload).chain(values).collect();
            Data::new(schema.into(), Value::Struct(values))
        };
        let routed = self.rewrite.apply(&topic)?;
        record.topic = routed.unwrap_or(topic).into();
        Ok(Some(record))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inserted(operation: &str) -> Record {
        with_payload(operation, "{}")
    }

    fn with_payload(operation: &str, payload: &str) -> Record {
        let text = || Schema::new(Kind::String);
        let columns = ["id", "aggregatetype", "aggregateid", "type", "payload"];
        let row = Schema::of_fields(columns.map(|name| (name, text()))).named("p.outbox.Value");
        let values = ["1", "order", "42", "Created", payload].map(Value::text).to_vec();
        let schema = Schema::of_fields([
            ("after", row.optional()),
            ("op", text()),
            ("ts_ms", Schema::new(Kind::Int64)),
        ]);
        let value = vec![Value::Struct(values), Value::text(operation), Value::Int64(5)];
        Record {
            topic: "p.outbox".into(),
            partition: None,
            key: Data::NULL,
            value: Data::new(schema.named("p.outbox.Envelope").into(), Value::Struct(value)),
            headers: Vec::new(),
            timestamp: None,
        }
    }

    fn route(settings: &[(&str, &str)], record: Record) -> Option<Record> {
        let settings = settings.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        let settings = Settings::from(settings.collect::<std::collections::BTreeMap<_, _>>());
        make(&settings, Part::Whole).expect("settings").apply(record, None).expect("an event")
    }

    #[test]
    fn a_row_becomes_an_event() {
        let event = route(&[], inserted("c")).expect("kept");
        assert_eq!(&*event.topic, "outbox.event.order");
        assert_eq!(
            (&event.key.value, &event.value.value),
            (&Value::text("42"), &Value::text("{}"))
        );
        assert_eq!((event.timestamp, &*event.headers[0].name), (Some(5), "id"));
        assert!(route(&[], inserted("u")).is_none());
        assert!(route(&[], inserted("d")).is_none());
    }

    #[test]
    fn a_json_payload_is_expanded_if_it_has_a_schema() {
        let expanded = |payload| {
            let event = route(&[("table.expand.json.payload", "true")], with_payload("c", payload));
            crate::java_text(&event.expect("kept").value)
        };
        assert_eq!(
            expanded(r#"{"a":null,"b":[{"n":1},{"n":5000000000,"t":true}],"c":[],"d":1.5}"#),
            "Struct{b=[Struct{n=1}, Struct{n=5000000000,t=true}],d=1.5}"
        );
        for kept in [r#"{"a":[1,"x"]}"#, "[1]", "{", r#"{"a":99999999999999999999}"#] {
            assert_eq!(expanded(kept), kept);
        }
    }

    #[test]
    fn other_columns_go_where_they_belong() {
        let settings =
            [("table.fields.additional.placement", "type:envelope:kind,id:header:event")];
        let event = route(&settings, inserted("c")).expect("kept");
        assert_eq!(
            event.value.value,
            Value::Struct(vec![Value::text("{}"), Value::text("Created")])
        );
        let schema = event.value.schema.expect("a schema");
        assert_eq!(schema.name.as_deref(), Some("p.outbox.order.Value"));
        assert_eq!(&*event.headers[1].name, "event");
    }
}
