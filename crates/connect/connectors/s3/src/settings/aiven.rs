//! The settings that Aiven's sinks share: formats and object names.

use connector::{Compat, Importance, Setting, SettingError, Settings};
use object_storage::cloud::{Location, Service};

use super::confluent::{AVRO_CODEC, avro_codec};
use super::{Config, LOGICAL_TYPES, Nulls, Output, Rotation, check_names, compression, word};
use crate::conditions::Conditions;
use crate::evolution::Compatibility;
use crate::format::{AvroOptions, Compression, Field, Format, Layout, ParquetCodec};
use crate::names::{Clock, Naming, Template};
use crate::time::Zone;
use crate::view::View;

const PART_BYTES: usize = 16 << 20;

/// The S3 sink has its own name for this setting.
pub(super) const PREFIX: Setting =
    Setting::string("file.name.prefix", "Prefix of all object names.").default("").group("Names");
const TIMEZONE: Setting =
    Setting::string("file.name.timestamp.timezone", "Time zone of {{timestamp}} in object names.")
        .default("UTC")
        .group("Names");
const TIME_SOURCE: Setting = Setting::string(
    "file.name.timestamp.source",
    "Source of {{timestamp}} in object names: the wall clock, or the record's timestamp.",
)
.default("EVENT")
.one_of(&["WALLCLOCK", "EVENT"])
.group("Names");
const TEMPLATE: Setting = Setting::string(
    "file.name.template",
    "Template for object keys, with {{topic}}, {{partition}}, {{start_offset}}, \
     {{timestamp:unit=yyyy}} or {{key}}.",
)
.or_nothing()
.group("Names");
const COMPRESSION: Setting =
    Setting::string("file.compression.type", "Compression type of objects.")
        .default("none")
        .one_of(&["none", "gzip", "snappy", "zstd"])
        .group("Objects");
const RECORDS: Setting =
    Setting::int("file.max.records", "Maximum number of records in an object. 0 means no limit.")
        .default("0")
        .between(0, i32::MAX as i64)
        .group("Objects");
const TYPE: Setting = Setting::string("format.output.type", "Output format of objects.")
    .default("csv")
    .one_of(&["csv", "json", "jsonl", "avro", "parquet"])
    .importance(Importance::High)
    .group("Objects");
const FIELDS: Setting = Setting::list(
    "format.output.fields",
    "Record fields to write: key, value, offset, timestamp and headers.",
)
.default("value")
.group("Objects");
const ENCODING: Setting = Setting::string(
    "format.output.fields.value.encoding",
    "Encoding of the record value in CSV output.",
)
.default("base64")
.one_of(&["none", "base64"])
.group("Objects");
const ENVELOPE: Setting = Setting::boolean(
    "format.output.envelope",
    "Whether JSON output wraps the value in an object even if it is the only output field.",
)
.default("true")
.group("Objects");

pub(crate) const SETTINGS: &[Setting] = &[
    TEMPLATE,
    TIMEZONE,
    TIME_SOURCE,
    LOGICAL_TYPES,
    COMPRESSION,
    RECORDS,
    TYPE,
    FIELDS,
    ENCODING,
    ENVELOPE,
    AVRO_CODEC,
];

pub(crate) const COMPAT: &[Compat] = &[
    Compat::family("ssl.*"),
    Compat::harmless("kafka.retry.backoff.ms"),
    Compat::rejected("file.max.bytes", "set file.max.records instead").unless(&["0"]),
    Compat::rejected("file.prefix.template", "put the prefix into file.name.template"),
    Compat::rejected("connect.parquet.*", "the Parquet writer has no options"),
];

pub(super) fn config(
    settings: &Settings,
    location: Location,
    prefix: &Setting,
) -> Result<Config, SettingError> {
    let compression = compression(settings, &COMPRESSION, -1)?;
    let format = format(settings, compression)?;
    let usual = "{{topic}}-{{partition}}-{{start_offset}}";
    let given = settings.text(&TEMPLATE)?.filter(|text| !text.is_empty());
    let text = format!("{}{}", settings.required(prefix)?, given.unwrap_or(usual));
    let clock = if word(settings, &TIME_SOURCE)? == "event" { Clock::Record } else { Clock::Wall };
    let template = Template::read(&text, Zone::read(settings, &TIMEZONE)?, clock);
    let naming = Naming::Template(template.map_err(|why| SettingError::new(TEMPLATE.name, why))?);
    check_names(&location, &naming, &TEMPLATE)?;
    let extension = match (given, &format, &location.service) {
        (Some(_), ..) => String::new(),
        (None, Format::Avro(_), Service::Gcs(_) | Service::Azure { .. }) => {
            format!(".avro{}", compression.extension())
        }
        (None, ..) => compression.extension().to_owned(),
    };
    let records = u64::try_from(settings.integer(&RECORDS)?).ok().filter(|records| *records > 0);
    Ok(Config {
        location,
        naming,
        outputs: vec![Output { view: View::Value, format, extension }],
        compatibility: Compatibility::None,
        rotation: Rotation { records, at_flush: true, ..Rotation::default() },
        nulls: Nulls::Write,
        part_bytes: PART_BYTES,
        conditions: Conditions::if_supported(),
        content_encoding: None,
    })
}

fn format(settings: &Settings, compression: Compression) -> Result<Format, SettingError> {
    let mut parts = Vec::new();
    for name in settings.list(&FIELDS)? {
        let wrong = || {
            SettingError::new(
                FIELDS.name,
                format!(
                    "contains the unknown field {name:?}; valid fields are key, value, offset, \
                     timestamp and headers"
                ),
            )
        };
        parts.push(Field::named(name).ok_or_else(wrong)?);
    }
    let kind = settings.required(&TYPE)?.to_ascii_lowercase();
    let bare = !settings.boolean(&ENVELOPE)? && parts == [Field::Value];
    let json = |is_array| Layout::Json {
        parts: (!bare).then(|| parts.clone()),
        is_array,
        base64_decimals: false,
    };
    Ok(match kind.as_str() {
        "json" => Format::Lines(json(true), compression),
        "jsonl" => Format::Lines(json(false), compression),
        "avro" | "parquet" if !bare => {
            let reason = format!(
                "is {kind}, which can write only the record value; set {}=value and {}=false",
                FIELDS.name, ENVELOPE.name
            );
            return Err(SettingError::new(TYPE.name, reason));
        }
        "avro" => {
            Format::Avro(AvroOptions { codec: avro_codec(settings)?, meta_data: true, compression })
        }
        "parquet" => Format::Parquet {
            has_logical_types: settings.boolean(&LOGICAL_TYPES)?,
            codec: match compression {
                Compression::Gzip(_) => ParquetCodec::Gzip,
                Compression::Zstd => ParquetCodec::Zstd,
                Compression::None | Compression::Snappy => ParquetCodec::Snappy,
            },
        },
        _ => {
            let base64 = settings.required(&ENCODING)?.eq_ignore_ascii_case("base64");
            Format::Lines(Layout::Csv { parts, base64 }, compression)
        }
    })
}
