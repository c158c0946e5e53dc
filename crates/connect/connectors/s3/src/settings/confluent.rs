//! The settings that Confluent's sinks share: formats, object names and rotation.

use connector::{Compat, Importance, Setting, SettingError, Settings};
use convert::DateFormat;
use object_storage::cloud::Location;

use super::{Config, LOGICAL_TYPES, Nulls, Output, Rotation, check_names, optional, word};
use crate::conditions::Conditions;
use crate::evolution::Compatibility;
use crate::format::{AvroCodec, AvroOptions, Compression, Format, Layout, ParquetCodec};
use crate::names::{Clock, Naming, Partitioner};
use crate::time::Zone;
use crate::view::View;

/// Each store has its own name for this setting.
pub(super) const fn compression_type(name: &'static str) -> Setting {
    Setting::string(name, "Compression type of JSON and byte array objects.")
        .default("none")
        .one_of(&["none", "gzip", "zstd", "snappy"])
        .group("Objects")
}

/// Each store has its own name for this setting.
pub(super) const fn compression_level(name: &'static str) -> Setting {
    Setting::int(name, "Compression level for gzip. -1 uses the default level.")
        .default("-1")
        .between(-1, 9)
        .group("Objects")
}

const FORMAT: Setting = Setting::class(
    "format.class",
    "Format class, in io.confluent.connect.s3.format: json.JsonFormat, avro.AvroFormat, \
     parquet.ParquetFormat or bytearray.ByteArrayFormat.",
)
.default("io.confluent.connect.s3.format.json.JsonFormat")
.importance(Importance::High)
.group("Objects");
const KEYS: Setting =
    Setting::boolean("store.kafka.keys", "Whether to write record keys to objects of their own.")
        .default("false")
        .group("Objects");
const KEYS_FORMAT: Setting = Setting::class("keys.format.class", "Format class of key objects.")
    .default("io.confluent.connect.s3.format.avro.AvroFormat")
    .group("Objects");
const HEADERS: Setting = Setting::boolean(
    "store.kafka.headers",
    "Whether to write record headers to objects of their own.",
)
.default("false")
.group("Objects");
const HEADERS_FORMAT: Setting =
    Setting::class("headers.format.class", "Format class of header objects.")
        .default("io.confluent.connect.s3.format.avro.AvroFormat")
        .group("Objects");
const DECIMALS: Setting = Setting::string(
    "json.decimal.format",
    "How JSON objects hold decimals: NUMERIC as numbers, BASE64 as encoded bytes.",
)
.default("NUMERIC")
.one_of(&["NUMERIC", "BASE64"])
.group("Objects");
const META_DATA: Setting = Setting::boolean(
    "connect.meta.data",
    "Whether Avro files keep the name, version and parameters of the Connect schema.",
)
.default("true")
.group("Objects");
pub(super) const AVRO_CODEC: Setting =
    Setting::string("avro.codec", "Compression codec of Avro files.")
        .default("null")
        .one_of(&["null", "deflate", "snappy", "zstandard"])
        .group("Objects");
const PARQUET_CODEC: Setting =
    Setting::string("parquet.codec", "Compression codec of Parquet files.")
        .default("snappy")
        .one_of(&["none", "uncompressed", "snappy", "gzip", "lz4", "zstd"])
        .group("Objects");
const BYTES_EXTENSION: Setting =
    Setting::string("format.bytearray.extension", "File extension of byte array objects.")
        .default(".bin")
        .group("Objects");
const BYTES_SEPARATOR: Setting = Setting::string(
    "format.bytearray.separator",
    r"Separator after each record of a byte array object. \n, \r, \t and \uXXXX are escapes.",
)
.default("\n")
.group("Objects");
const SIZE: Setting = Setting::int(
    "flush.size",
    "Number of records of a partition after which its objects are committed.",
)
.between(1, i32::MAX as i64)
.importance(Importance::High)
.group("Objects");
const INTERVAL: Setting = Setting::long(
    "rotate.interval.ms",
    "Maximum span of record timestamps in an object, in milliseconds. -1 means no limit.",
)
.default("-1")
.between(-1, i64::MAX)
.group("Objects");
const SCHEDULE: Setting = Setting::long(
    "rotate.schedule.interval.ms",
    "Wall-clock interval after which objects are committed, in milliseconds. -1 disables it.",
)
.default("600000")
.between(-1, i64::MAX)
.group("Objects");
const ON_CHANGE: Setting = Setting::boolean(
    "rotate.file.on.partition.change",
    "Whether, with rotate.interval.ms, a record for another directory commits the open objects.",
)
.default("true")
.group("Objects");
const OPEN_MAX: Setting = Setting::int(
    "partitioner.max.open.files",
    "Maximum number of directories that a partition writes to at a time. -1 means 500.",
)
.default("-1")
.between(-1, i32::MAX as i64)
.group("Objects");
const COMPATIBILITY: Setting = Setting::string(
    "schema.compatibility",
    "Which records are projected to the schema of the open object instead of starting a new one: \
     those of older versions (BACKWARD, FULL), of newer versions (FORWARD), or none.",
)
.default("NONE")
.one_of(&["NONE", "BACKWARD", "FORWARD", "FULL"])
.group("Objects");
const NULLS: Setting = Setting::string(
    "behavior.on.null.values",
    "How to handle tombstones: fail, ignore or write. With store.kafka.keys, write stores their \
     keys in a directory of their own; without it, as null (JSON only).",
)
.default("fail")
.one_of(&["fail", "ignore", "write"])
.group("Objects");
const TOMBSTONES: Setting =
    Setting::string("tombstone.encoded.partition", "Directory for the keys of tombstones.")
        .default("tombstone")
        .not_empty()
        .group("Names");
const TOPICS_DIR: Setting = Setting::string("topics.dir", "Top-level directory of all objects.")
    .default("topics")
    .group("Names");
const DIRECTORY: Setting =
    Setting::string("directory.delim", "Directory delimiter in object keys.")
        .default("/")
        .group("Names");
const FILE: Setting =
    Setting::string("file.delim", "Delimiter between topic, partition and offset in file names.")
        .default("+")
        .group("Names");
const WIDTH: Setting = Setting::int(
    "filename.offset.zero.pad.width",
    "Width to which offsets in file names are zero-padded.",
)
.default("10")
.between(0, 20)
.group("Names");
const PARTITIONER: Setting = Setting::class(
    "partitioner.class",
    "Partitioner class, in io.confluent.connect.storage.partitioner: DefaultPartitioner, \
     FieldPartitioner, TimeBasedPartitioner, DailyPartitioner or HourlyPartitioner.",
)
.default("io.confluent.connect.storage.partitioner.DefaultPartitioner")
.group("Names");
const FIELDS: Setting =
    Setting::list("partition.field.name", "Fields to partition by, for FieldPartitioner.")
        .or_nothing()
        .group("Names");
const PATH: Setting = Setting::string(
    "path.format",
    "Directory pattern for TimeBasedPartitioner, such as 'year'=YYYY/'month'=MM/'day'=dd.",
)
.or_nothing()
.group("Names");
const DURATION: Setting = Setting::long(
    "partition.duration.ms",
    "Duration of a partition for TimeBasedPartitioner, in milliseconds.",
)
.default("-1")
.between(-1, i64::MAX)
.group("Names");
const LOCALE: Setting =
    Setting::string("locale", "Locale of path.format. Names of months and days require English.")
        .or_nothing()
        .group("Names");
const TIMEZONE: Setting = Setting::string("timezone", "Time zone for time-based partitioning.")
    .default("UTC")
    .group("Names");
const EXTRACTOR: Setting = Setting::string(
    "timestamp.extractor",
    "Source of the timestamp for time-based partitioning: Wallclock, Record or RecordField.",
)
.default("Record")
.group("Names");
const TIME_FIELD: Setting = Setting::string(
    "timestamp.field",
    "Field that holds the timestamp, for the RecordField extractor.",
)
.default("timestamp")
.group("Names");

pub(crate) const SETTINGS: &[Setting] = &[
    FORMAT,
    KEYS,
    KEYS_FORMAT,
    HEADERS,
    HEADERS_FORMAT,
    DECIMALS,
    META_DATA,
    AVRO_CODEC,
    PARQUET_CODEC,
    LOGICAL_TYPES,
    BYTES_EXTENSION,
    BYTES_SEPARATOR,
    SIZE,
    INTERVAL,
    SCHEDULE,
    ON_CHANGE,
    OPEN_MAX,
    COMPATIBILITY,
    NULLS,
    TOMBSTONES,
    TOPICS_DIR,
    DIRECTORY,
    FILE,
    WIDTH,
    PARTITIONER,
    FIELDS,
    PATH,
    DURATION,
    LOCALE,
    TIMEZONE,
    EXTRACTOR,
    TIME_FIELD,
];

pub(crate) const COMPAT: &[Compat] = &[
    Compat::family("ssl.*"),
    Compat::rejected("hive.integration", "no Hive tables are created").unless(&["false"]),
    Compat::rejected("report.null.values.to.dlq", "set behavior.on.null.values=fail instead")
        .unless(&["false"]),
    Compat::rejected("allow.optional.map.keys", "maps keep their schema").unless(&["false"]),
    // Enums and unions are written as the connector's converter delivers them.
    Compat::harmless("enhanced.avro.schema.support"),
    Compat::harmless("confluent.license*"),
    Compat::harmless("confluent.topic*"),
    Compat::harmless("max.write.duration.ms"),
    Compat::harmless("retry.backoff.ms"),
    Compat::harmless("schema.cache.size"),
    Compat::harmless("schema.generator.class"),
    Compat::harmless("schemas.cache.config"),
    Compat::harmless("shutdown.timeout.ms"),
    Compat::harmless("storage.class"),
];

pub(super) fn config(
    settings: &Settings,
    location: Location,
    compression: Compression,
    part_bytes: usize,
) -> Result<Config, SettingError> {
    let limit = |setting: &Setting| -> Result<Option<i64>, SettingError> {
        Ok(Some(settings.integer(setting)?).filter(|limit| *limit > 0))
    };
    let naming = Naming::Folders {
        top: settings.required(&TOPICS_DIR)?.to_owned(),
        delimiter: settings.required(&DIRECTORY)?.to_owned(),
        between: settings.required(&FILE)?.to_owned(),
        width: usize::try_from(settings.integer(&WIDTH)?).unwrap_or(10),
        by: partitioner(settings)?,
    };
    check_names(&location, &naming, &TOPICS_DIR)?;
    Ok(Config {
        location,
        naming,
        outputs: outputs(settings, compression)?,
        compatibility: match word(settings, &COMPATIBILITY)?.as_str() {
            "backward" | "full" => Compatibility::Backward,
            "forward" => Compatibility::Forward,
            _ => Compatibility::None,
        },
        rotation: Rotation {
            records: u64::try_from(settings.integer(&SIZE)?).ok(),
            interval: limit(&INTERVAL)?,
            on_directory_change: settings.boolean(&ON_CHANGE)?,
            schedule: limit(&SCHEDULE)?,
            open_max: limit(&OPEN_MAX)?.and_then(|most| most.try_into().ok()),
            at_flush: false,
        },
        nulls: match word(settings, &NULLS)?.as_str() {
            "ignore" => Nulls::Ignore,
            "write" if settings.boolean(&KEYS)? => {
                Nulls::Separate(settings.required(&TOMBSTONES)?.to_owned())
            }
            "write" => Nulls::Write,
            _ => Nulls::Refuse,
        },
        part_bytes,
        conditions: Conditions::if_supported(),
        content_encoding: None,
    })
}

fn outputs(settings: &Settings, compression: Compression) -> Result<Vec<Output>, SettingError> {
    let mut outputs = Vec::new();
    for (view, class, is_stored) in [
        (View::Value, &FORMAT, true),
        (View::Key, &KEYS_FORMAT, settings.boolean(&KEYS)?),
        (View::Headers, &HEADERS_FORMAT, settings.boolean(&HEADERS)?),
    ] {
        if !is_stored {
            continue;
        }
        let format = format(settings, class, compression)?;
        if view == View::Headers && matches!(format, Format::Lines(Layout::Bytes { .. }, _)) {
            return Err(SettingError::new(class.name, "must be the JSON, Avro or Parquet format"));
        }
        let extension = format!("{}{}", view.extension(), format.extension());
        outputs.push(Output { view, format, extension });
    }
    Ok(outputs)
}

pub(super) fn avro_codec(settings: &Settings) -> Result<AvroCodec, SettingError> {
    Ok(match word(settings, &AVRO_CODEC)?.as_str() {
        "deflate" => AvroCodec::Deflate,
        "snappy" => AvroCodec::Snappy,
        "zstandard" => AvroCodec::Zstandard,
        _ => AvroCodec::Null,
    })
}

fn format(
    settings: &Settings,
    setting: &Setting,
    compression: Compression,
) -> Result<Format, SettingError> {
    let class = settings.required(setting)?;
    Ok(match class.rsplit('.').next().unwrap_or(class) {
        "JsonFormat" => {
            let base64_decimals = word(settings, &DECIMALS)? == "base64";
            Format::Lines(
                Layout::Json { parts: None, is_array: false, base64_decimals },
                compression,
            )
        }
        "ByteArrayFormat" => {
            let layout = Layout::Bytes {
                separator: unescape(settings.required(&BYTES_SEPARATOR)?),
                extension: settings.required(&BYTES_EXTENSION)?.to_owned(),
            };
            Format::Lines(layout, compression)
        }
        "AvroFormat" => Format::Avro(AvroOptions {
            codec: avro_codec(settings)?,
            meta_data: settings.boolean(&META_DATA)?,
            compression: Compression::None,
        }),
        "ParquetFormat" => Format::Parquet {
            has_logical_types: settings.boolean(&LOGICAL_TYPES)?,
            codec: match word(settings, &PARQUET_CODEC)?.as_str() {
                "snappy" => ParquetCodec::Snappy,
                "gzip" => ParquetCodec::Gzip,
                "lz4" => ParquetCodec::Lz4,
                "zstd" => ParquetCodec::Zstd,
                _ => ParquetCodec::None,
            },
        },
        _ => {
            let reason = format!("has the unknown format class {class:?}");
            return Err(SettingError::new(setting.name, reason));
        }
    })
}

/// Replaces Java's escape sequences. Any other backslash stays.
fn unescape(mut text: &str) -> String {
    let mut plain = String::new();
    while let Some((before, after)) = text.split_once('\\') {
        let unicode = || {
            let digits =
                after.get(1..5).filter(|it| it.bytes().all(|it| it.is_ascii_hexdigit()))?;
            char::from_u32(u32::from_str_radix(digits, 16).ok()?)
        };
        let (character, length) = match after.bytes().next() {
            Some(b'n') => ('\n', 1),
            Some(b'r') => ('\r', 1),
            Some(b't') => ('\t', 1),
            Some(b'\\') => ('\\', 1),
            Some(b'u') => unicode().map_or(('\\', 0), |character| (character, 5)),
            _ => ('\\', 0),
        };
        plain.push_str(before);
        plain.push(character);
        text = &after[length..];
    }
    plain + text
}

fn partitioner(settings: &Settings) -> Result<Partitioner, SettingError> {
    let class = settings.required(&PARTITIONER)?;
    let extractor = settings.required(&EXTRACTOR)?;
    let clock = match extractor.rsplit(['.', '$']).next().unwrap_or(extractor) {
        "Wallclock" | "WallclockTimestampExtractor" => Clock::Wall,
        "Record" | "RecordTimestampExtractor" => Clock::Record,
        "RecordField" | "RecordFieldTimestampExtractor" => {
            Clock::Field(settings.required(&TIME_FIELD)?.to_owned())
        }
        _ => {
            return Err(SettingError::new(
                EXTRACTOR.name,
                "must be Wallclock, Record or RecordField",
            ));
        }
    };
    let time = |pattern: &str, duration_ms: i64| -> Result<Partitioner, SettingError> {
        let wrong = |reason: String| SettingError::new(PATH.name, reason);
        let locale = optional(settings, &LOCALE)?.unwrap_or("en").to_ascii_lowercase();
        let mut letters = pattern.split('\'').step_by(2);
        if !(locale.starts_with("en") || locale == "us")
            && letters.any(|letters| letters.contains("MMM") || letters.contains(['E', 'a']))
        {
            let reason = "must be English, because path.format has names of months or days";
            return Err(SettingError::new(LOCALE.name, reason));
        }
        // A year is `Y` for people who know Joda, and `y` in Java's own formats.
        let format = DateFormat::new(&years(pattern)).map_err(|error| wrong(error.to_string()))?;
        Ok(Partitioner::Time {
            format,
            duration_ms,
            zone: Zone::read(settings, &TIMEZONE)?,
            clock: clock.clone(),
        })
    };
    const HOUR: i64 = 3_600_000;
    match class.rsplit('.').next().unwrap_or(class) {
        "DefaultPartitioner" => Ok(Partitioner::Partition),
        "FieldPartitioner" => {
            let fields = settings.list(&FIELDS)?;
            if fields.is_empty() {
                Err(SettingError::new(FIELDS.name, "is required by FieldPartitioner"))
            } else {
                Ok(Partitioner::Fields(fields.into_iter().map(str::to_owned).collect()))
            }
        }
        "DailyPartitioner" => time("'year'=yyyy/'month'=MM/'day'=dd", 24 * HOUR),
        "HourlyPartitioner" => time("'year'=yyyy/'month'=MM/'day'=dd/'hour'=HH", HOUR),
        "TimeBasedPartitioner" => {
            let missing = |setting: &Setting| {
                SettingError::new(setting.name, "is required by TimeBasedPartitioner")
            };
            let path = settings.text(&PATH)?.ok_or_else(|| missing(&PATH))?;
            let duration = settings.integer(&DURATION)?;
            if duration <= 0 {
                return Err(missing(&DURATION));
            }
            time(path, duration)
        }
        _ => Err(SettingError::new(PARTITIONER.name, format!("has the unknown class {class:?}"))),
    }
}

fn years(pattern: &str) -> String {
    let mut quoted = false;
    let letter = |letter: char| {
        quoted ^= letter == '\'';
        if letter == 'Y' && !quoted { 'y' } else { letter }
    };
    pattern.chars().map(letter).collect()
}
