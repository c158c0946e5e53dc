//! Debezium's CloudEventsConverter: change events as structured CloudEvents 1.0, in JSON or Avro.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use connector::debezium::{Adjustment, Envelope};
use connector::{
    Compat, Data, Field, Kind, Schema, SchemaMap, Setting, SettingError, Settings, Value,
};

use crate::registered::remember;
use crate::{Converter, ConverterPlugin, DateFormat, Error, SchemaResponse, Side, java_text};

pub(crate) const PLUGIN: ConverterPlugin = ConverterPlugin {
    class: "io.debezium.converters.CloudEventsConverter",
    settings: &[FORMAT, DATA_FORMAT, EXTENSIONS, SCHEMA_NAME, ADJUSTMENT],
    compat: &[
        Compat::rejected("avro.apicurio.*", "set avro.schema.registry.url instead"),
        Compat::family("avro.*"),
        Compat::family("json.*"),
        Compat::rejected("metadata.source", FROM_HEADERS).unless(&[
            "value,id:generate,type:generate",
            "value,id:generate,type:generate,dataSchemaName:generate",
            "value,id:generate,type:generate,traceparent:header,dataSchemaName:generate",
        ]),
        Compat::rejected("opentelemetry.tracing.attributes.enable", FROM_HEADERS)
            .unless(&["false"]),
        Compat::rejected("schema.data.name.source.header.enable", FROM_HEADERS).unless(&["false"]),
    ],
    make,
};

const FROM_HEADERS: &str = "attributes are taken from the change event, not from headers";
const FORMAT: Setting = Setting::string(
    "serializer.type",
    "Format of the event. Settings of its converter have the prefix `json.` or `avro.`.",
)
.default("json")
.one_of(&["json", "avro"]);
const DATA_FORMAT: Setting =
    Setting::string("data.serializer.type", "Format of the event's data attribute.")
        .default("json")
        .one_of(&["json", "avro"]);
const EXTENSIONS: Setting = Setting::boolean(
    "extension.attributes.enable",
    "Whether the operation, source and transaction are added as extension attributes.",
)
.default("true");
const SCHEMA_NAME: Setting =
    Setting::string("schema.cloudevents.name", "Name of the event's Avro schema.").or_nothing();
const ADJUSTMENT: Setting = Setting::string(
    "schema.name.adjustment.mode",
    "How to replace characters of that name that Avro does not allow.",
)
.default("avro")
.one_of(Adjustment::MODES);

const TRANSACTION_FIELDS: [&str; 3] = ["id", "total_order", "data_collection_order"];

struct CloudEvents {
    /// JSON events only.
    event_json: Option<Box<dyn Converter>>,
    data: DataFormat,
    has_extensions: bool,
    schema_name: Option<String>,
    adjustment: Adjustment,
    time: DateFormat,
    data_schemas: NamedSchemas,
    event_schemas: NamedSchemas,
}

/// Schemas by the change event's schema and by their name, which comes from the event's values.
#[derive(Default)]
struct NamedSchemas {
    all: SchemaMap<HashMap<String, Arc<Schema>>>,
}

impl NamedSchemas {
    fn get(
        &mut self,
        change: &Arc<Schema>,
        name: String,
        make: impl FnOnce(&str) -> Schema,
    ) -> Arc<Schema> {
        let by_name = self.all.get_or_insert(change, HashMap::new);
        by_name.get(&name).cloned().unwrap_or_else(|| {
            let schema = Arc::new(make(&name));
            remember(by_name, name, Arc::clone(&schema));
            schema
        })
    }
}

enum DataFormat {
    Json(Box<dyn Converter>),
    Avro { converter: Box<dyn Converter>, registry: String },
}

fn make(settings: &Settings, side: Side) -> Result<Box<dyn Converter>, SettingError> {
    let is_json =
        |setting| settings.required(setting).map(|text| text.eq_ignore_ascii_case("json"));
    let data = match (is_json(&FORMAT)?, is_json(&DATA_FORMAT)?) {
        (true, true) => DataFormat::Json(crate::json::PLUGIN.delegate(settings, "json.", side)?),
        (false, true) => {
            return Err(SettingError::new(DATA_FORMAT.name, "must be avro in an Avro event"));
        }
        (_, false) => {
            let name = "avro.schema.registry.url";
            let missing = || SettingError::new(name, "is required for the dataschema attribute");
            let registry = without_login(settings.given(name).ok_or_else(missing)?);
            let converter = crate::avro::PLUGIN.delegate(settings, "avro.", Side::Value)?;
            DataFormat::Avro { converter, registry }
        }
    };
    let plain = Settings::from_iter([("schemas.enable", "false")]);
    let time = DateFormat::new("yyyy-MM-dd'T'HH:mm:ss.SSSXXX");
    Ok(Box::new(CloudEvents {
        event_json: is_json(&FORMAT)?
            .then(|| (crate::json::PLUGIN.make)(&plain, side))
            .transpose()?,
        data,
        has_extensions: settings.boolean(&EXTENSIONS)?,
        schema_name: settings.text(&SCHEMA_NAME)?.map(str::to_owned),
        adjustment: Adjustment::parse(settings.required(&ADJUSTMENT)?),
        time: time.map_err(|error| SettingError::new(FORMAT.name, error.to_string()))?,
        data_schemas: NamedSchemas::default(),
        event_schemas: NamedSchemas::default(),
    }))
}

/// The URL is published in every event.
fn without_login(url: &str) -> String {
    match url.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?.1)))
    {
        Some((scheme, host)) => format!("{scheme}://{host}"),
        None => url.to_owned(),
    }
}

/// An attribute's name, type, whether it is optional, and its value.
type Attribute = (String, Kind, bool, Value);

fn text(name: &str, value: impl Into<Arc<str>>) -> Attribute {
    (name.to_owned(), Kind::String, false, Value::text(value))
}

/// CloudEvents has no 64-bit integers, and names are alphanumeric.
fn extension(name: &str, kind: &Kind, optional: bool, value: &Value) -> Attribute {
    let name = "iodebezium".chars().chain(name.chars().filter(char::is_ascii_alphanumeric));
    let (kind, value) = match (kind, value.as_integer()) {
        (Kind::Int64, number) => (Kind::String, number.map(|n| Value::text(n.to_string()))),
        (Kind::Int8 | Kind::Int16 | Kind::Int32, n) => {
            (Kind::Int32, n.map(|n| Value::Int32(n as i32)))
        }
        (kind, _) => (kind.clone(), Some(value.clone())),
    };
    (name.collect(), kind, optional, value.unwrap_or(Value::Null))
}

fn shown(source: &Data, name: &str) -> String {
    java_text(&Data::plain(source.field(name).map_or(Value::Null, |(value, _)| value.clone())))
}

impl CloudEvents {
    /// The `data` attribute: the rows before and after.
    fn data(&mut self, schema: &Arc<Schema>, change: &Data, connector: &str) -> Data {
        let is_data =
            |field: &&Field| matches!(&*field.name, "before" | "after" | "updateDescription");
        let name = format!("io.debezium.connector.{connector}.Data");
        let own = self.data_schemas.get(schema, name, |name| {
            let fields = schema.fields().iter().filter(is_data).cloned().collect();
            Schema::new(Kind::Struct(fields)).named(name)
        });
        let value =
            |field: &Field| change.field(&field.name).map_or(Value::Null, |it| it.0.clone());
        let values = own.fields().iter().map(value).collect();
        Data::new(own, Value::Struct(values))
    }

    fn context(&self, source: &Data, connector: &str) -> Result<Vec<Attribute>, Error> {
        let position: &[(&str, &str)] = match connector {
            "postgresql" => &[("lsn", "lsn"), ("txId", "txId"), ("sequence", "sequence")],
            "mysql" | "mariadb" => &[("file", "file"), ("pos", "pos")],
            "mongodb" => &[("ts", "ts_ms"), ("ord", "ord")],
            _ => return Err(Error::Data(format!("events of {connector} are not supported"))),
        };
        let name = shown(source, "name");
        let position =
            position.iter().map(|(label, field)| format!(";{label}:{}", shown(source, field)));
        let time = source.field("ts_ms").and_then(|(value, _)| value.as_integer());
        let format = if matches!(self.data, DataFormat::Json(_)) { "json" } else { "avro" };
        Ok(vec![
            text("id", format!("name:{name}{}", position.collect::<String>())),
            text("source", format!("/debezium/{connector}/{name}")),
            text("specversion", "1.0"),
            text("type", format!("io.debezium.connector.{connector}.DataChangeEvent")),
            text(
                "time",
                self.time.show(time.ok_or_else(|| Error::data("source.ts_ms is missing"))?),
            ),
            text("datacontenttype", format!("application/{format}")),
        ])
    }

    fn extensions(change: &Data, source: &Data) -> Vec<Attribute> {
        let mut attributes = vec![text("iodebeziumop", shown(change, "op"))];
        if let (Some(schema), Value::Struct(values)) = (&source.schema, &source.value) {
            attributes.extend(schema.fields().iter().zip(values).map(|(field, value)| {
                let value = crate::or_default(field, value.clone(), true);
                extension(&field.name, &field.schema.kind, field.schema.optional, &value)
            }));
        }
        let transaction = change.field("transaction");
        let transaction = transaction.map(|(v, s)| Data { schema: s.cloned(), value: v.clone() });
        attributes.extend(TRANSACTION_FIELDS.map(|name| {
            let value = transaction.as_ref().and_then(|block| block.field(name));
            let kind = if name == "id" { Kind::String } else { Kind::Int64 };
            extension(&format!("tx{name}"), &kind, true, value.map_or(&Value::Null, |it| it.0))
        }));
        attributes
    }

    fn event(&mut self, change: &Arc<Schema>, source: &Data, attributes: Vec<Attribute>) -> Data {
        let name = self.schema_name.clone().unwrap_or_else(|| {
            format!("{}.{}.CloudEvents.Envelope", shown(source, "name"), shown(source, "db"))
        });
        let schema = self.event_schemas.get(change, name, |name| {
            let fields = attributes.iter().map(|(name, kind, optional, _)| {
                (name.as_str(), Schema { optional: *optional, ..Schema::new(kind.clone()) })
            });
            Schema::of_fields(fields).named(self.adjustment.schema_name(name))
        });
        Data::new(schema, Value::Struct(attributes.into_iter().map(|it| it.3).collect()))
    }
}

impl Converter for CloudEvents {
    fn write(&mut self, topic: &str, change: &Data) -> Result<Option<Bytes>, Error> {
        // As in Debezium, heartbeats and schema changes get a null value.
        let (Some(envelope), Some(schema)) = (Envelope::by_schema_name(change), &change.schema)
        else {
            return Ok(None);
        };
        let source = envelope.source().ok_or_else(|| Error::data("the event has no source"))?;
        let connector = shown(&source, "connector");
        let data = self.data(schema, change, &connector);
        let mut attributes = self.context(&source, &connector)?;
        let mut json = Bytes::new();
        let mut binary = None;
        match &mut self.data {
            DataFormat::Json(converter) => {
                json = converter.write(topic, &data)?.unwrap_or_default()
            }
            DataFormat::Avro { converter, registry } => {
                let suffix = if self.event_json.is_some() { "" } else { "-data" };
                let bytes =
                    converter.write(&format!("{topic}{suffix}"), &data)?.unwrap_or_default();
                let id =
                    bytes.iter().skip(1).take(4).fold(0, |id, byte| id << 8 | u32::from(*byte));
                attributes.push(text("dataschema", format!("{registry}/schemas/ids/{id}")));
                binary = Some(("data".to_owned(), Kind::Bytes, false, Value::Bytes(bytes)));
            }
        }
        if self.has_extensions {
            attributes.extend(Self::extensions(change, &source));
        }
        attributes.extend(binary);
        let event = self.event(schema, &source, attributes);
        match (&mut self.event_json, &mut self.data) {
            (Some(converter), DataFormat::Json(_)) => {
                let head = converter.write(topic, &event)?.unwrap_or_default();
                let head = head.strip_suffix(b"}").unwrap_or_default();
                Ok(Some([head, b",\"data\":", &json, b"}"].concat().into()))
            }
            (Some(converter), _)
            | (None, DataFormat::Json(converter) | DataFormat::Avro { converter, .. }) => {
                converter.write(topic, &event)
            }
        }
    }

    fn read(&mut self, _: &str, _: Option<&Bytes>) -> Result<Data, Error> {
        Err(Error::data(
            "CloudEventsConverter only writes; read with JsonConverter or AvroConverter",
        ))
    }

    fn learn(&mut self, response: SchemaResponse) -> Result<(), Error> {
        match &mut self.data {
            DataFormat::Json(_) => Ok(()),
            DataFormat::Avro { converter, .. } => converter.learn(response),
        }
    }

    fn can_read(&self) -> bool {
        false
    }
}
