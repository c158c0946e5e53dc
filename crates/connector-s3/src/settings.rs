//! The settings of Confluent's and Aiven's sinks, and what they mean here.

use connector::{Importance, Setting, SettingError, Settings};
use connector_io::{TRUSTSTORE, TRUSTSTORE_PASSWORD, Url, tls_settings};
use convert::DateFormat;
use env::Files;

use crate::aiven;
use crate::credentials::{self, Variables};
use crate::format::{AvroCodec, Compression, Format, Layout, ParquetCodec};
use crate::names::{Clock, Naming, Partitioner};
use crate::sign::Credentials;
use crate::store::BucketLocation;
use crate::time::Zone;

/// Whose names and defaults hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flavor {
    Confluent,
    Aiven,
}

/// When objects end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rotation {
    /// After so many records of a partition.
    pub(crate) records: Option<u64>,
    /// When a record is so much younger than the first, in milliseconds.
    pub(crate) interval: Option<i64>,
    /// When so much time has passed; objects then differ after a restart.
    pub(crate) schedule: Option<i64>,
    /// Whenever offsets are committed.
    pub(crate) at_flush: bool,
}

/// What becomes of records without a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Nulls {
    Refuse,
    Ignore,
    Write,
}

/// What a task does, whatever the settings are called.
#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(crate) location: BucketLocation,
    pub(crate) credentials: Option<Credentials>,
    pub(crate) naming: Naming,
    pub(crate) format: Format,
    /// What the names of objects end with.
    pub(crate) extension: String,
    pub(crate) rotation: Rotation,
    pub(crate) nulls: Nulls,
    pub(crate) part_bytes: usize,
    /// Whether an object is only written if there is none of its name.
    pub(crate) conditional: bool,
    /// Headers of every object.
    pub(crate) headers: Vec<(String, String)>,
}

const BUCKET: Setting = Setting::string("s3.bucket.name", "Bucket to write to.")
    .not_empty()
    .importance(Importance::High)
    .group("S3");
const REGION: Setting =
    Setting::string("s3.region", "Region of the bucket.").or_nothing().group("S3");
const STORE_URL: Setting = Setting::string(
    "store.url",
    "Endpoint URL of an S3-compatible server, such as http://localhost:9000. Defaults to Amazon \
     S3.",
)
.or_nothing()
.group("S3");
const PATH_STYLE: Setting = Setting::boolean(
    "s3.path.style.access.enabled",
    "Whether to use path-style URLs instead of virtual-hosted-style URLs.",
)
.default("true")
.group("S3");
pub(crate) const KEY: Setting = Setting::string(
    "aws.access.key.id",
    "AWS access key ID. Defaults to the credentials in the AWS environment variables or in ~/.aws.",
)
.or_nothing()
.importance(Importance::High)
.group("S3");
pub(crate) const SECRET: Setting =
    Setting::password("aws.secret.access.key", "AWS secret access key.")
        .or_nothing()
        .importance(Importance::High)
        .group("S3");
pub(crate) const TRUST: Setting = TRUSTSTORE.group("S3");
pub(crate) const TRUST_PASSWORD: Setting = TRUSTSTORE_PASSWORD.group("S3");
const PART: Setting = Setting::long("s3.part.size", "Part size of multipart uploads, in bytes.")
    .default("26214400")
    .between(5_242_880, 1_073_741_824)
    .group("S3");
const SSE: Setting =
    Setting::string("s3.ssea.name", "Server-side encryption algorithm: AES256 or aws:kms.")
        .or_nothing()
        .group("S3");
const SSE_KEY: Setting =
    Setting::string("s3.sse.kms.key.id", "KMS key ID for aws:kms server-side encryption.")
        .or_nothing()
        .group("S3");
const ACL: Setting =
    Setting::string("s3.acl.canned", "Canned ACL of each object.").or_nothing().group("S3");
const CONDITIONAL: Setting = Setting::boolean(
    "enable.conditional.writes",
    "Whether to use conditional writes, which fail if another writer has created or changed the \
     object.",
)
.default("true")
.group("S3");
const FORMAT: Setting = Setting::class(
    "format.class",
    "Format class, in io.confluent.connect.s3.format: json.JsonFormat, avro.AvroFormat, \
     parquet.ParquetFormat or bytearray.ByteArrayFormat.",
)
.default("io.confluent.connect.s3.format.json.JsonFormat")
.importance(Importance::High)
.group("Objects");
const COMPRESSION: Setting =
    Setting::string("s3.compression.type", "Compression type of JSON and byte array objects.")
        .default("none")
        .one_of(&["none", "gzip", "zstd", "snappy"])
        .group("Objects");
const LEVEL: Setting =
    Setting::int("s3.compression.level", "Compression level for gzip. -1 uses the default level.")
        .default("-1")
        .between(-1, 9)
        .group("Objects");
const AVRO_CODEC: Setting = Setting::string("avro.codec", "Compression codec of Avro files.")
    .default("null")
    .one_of(&["null", "deflate", "snappy", "zstandard"])
    .group("Objects");
const PARQUET_CODEC: Setting =
    Setting::string("parquet.codec", "Compression codec of Parquet files.")
        .default("snappy")
        .one_of(&["none", "uncompressed", "snappy", "zstd"])
        .group("Objects");
const BYTES_EXTENSION: Setting =
    Setting::string("format.bytearray.extension", "File extension of byte array objects.")
        .default(".bin")
        .group("Objects");
const BYTES_SEPARATOR: Setting = Setting::string(
    "format.bytearray.separator",
    "Separator written after each record of a byte array object.",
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
    "Wall-clock interval after which objects are committed, in milliseconds. -1 disables it. When \
     enabled, a restart can write a record to two objects.",
)
.default("-1")
.between(-1, i64::MAX)
.group("Objects");
const COMPATIBILITY: Setting = Setting::string(
    "schema.compatibility",
    "Schema compatibility rule. Each object has one schema; a record with another schema starts a \
     new object.",
)
.default("NONE")
.one_of(&["NONE"])
.group("Objects");
const NULLS: Setting = Setting::string(
    "behavior.on.null.values",
    "How to handle tombstones: fail, ignore, or write them as null (JSON only).",
)
.default("fail")
.one_of(&["fail", "ignore", "write"])
.group("Objects");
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
    Setting::string("locale", "Accepted for compatibility: month names are always in English.")
        .or_nothing()
        .group("Names");
const TIMEZONE: Setting = Setting::string("timezone", "Time zone for time-based partitioning.")
    .default("UTC")
    .group("Names");
const EXTRACTOR: Setting = Setting::string(
    "timestamp.extractor",
    "Source of the timestamp for time-based partitioning: Wallclock, Record or RecordField.",
)
.default("Wallclock")
.group("Names");
const TIME_FIELD: Setting = Setting::string(
    "timestamp.field",
    "Field that holds the timestamp, for the RecordField extractor.",
)
.default("timestamp")
.group("Names");

/// The settings under Confluent's names.
pub(crate) const CONFLUENT: &[Setting] = &[
    BUCKET,
    REGION,
    STORE_URL,
    PATH_STYLE,
    KEY,
    SECRET,
    TRUST,
    TRUST_PASSWORD,
    PART,
    SSE,
    SSE_KEY,
    ACL,
    CONDITIONAL,
    FORMAT,
    COMPRESSION,
    LEVEL,
    AVRO_CODEC,
    PARQUET_CODEC,
    BYTES_EXTENSION,
    BYTES_SEPARATOR,
    SIZE,
    INTERVAL,
    SCHEDULE,
    COMPATIBILITY,
    NULLS,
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

/// Settings that would change what is written, and that these connectors do not have.
const UNKNOWN: &[&str] = &[
    "store.kafka.keys",
    "store.kafka.headers",
    "s3.credentials.provider.class",
    "s3.object.tagging",
    "s3.proxy.url",
    "aws.sts.role.arn",
    "aws.credentials.provider",
    "file.name.timestamp.source",
];

impl Config {
    /// Reads the settings; `variable` has what the process was started with.
    ///
    /// # Errors
    /// The first that is wrong, alone or beside others.
    pub(crate) fn read(
        flavor: Flavor,
        settings: &Settings,
        files: &Files,
        variable: Variables<'_>,
    ) -> Result<Self, SettingError> {
        for name in UNKNOWN {
            let given = settings.given(name).map(str::trim);
            if given.is_some_and(|value| !matches!(value, "" | "false" | "wallclock")) {
                return Err(SettingError::new(*name, "is not supported; remove it"));
            }
        }
        let credentials = match (settings.text(&KEY)?, settings.text(&SECRET)?) {
            (Some(key), Some(secret)) if !key.is_empty() => {
                Some(Credentials { key: key.to_owned(), secret: secret.to_owned(), session: None })
            }
            (Some(key), None) if !key.is_empty() => {
                return Err(SettingError::new(
                    SECRET.name,
                    "is required when the access key ID is set",
                ));
            }
            _ => credentials::find(files, variable),
        };
        let known = credentials::region(files, variable);
        match flavor {
            Flavor::Confluent => Self::confluent(settings, credentials, known),
            Flavor::Aiven => aiven::config(settings, credentials, known),
        }
    }

    fn confluent(
        settings: &Settings,
        credentials: Option<Credentials>,
        region: Option<String>,
    ) -> Result<Self, SettingError> {
        let region = settings.text(&REGION)?.map(str::to_owned).or(region);
        let region = region.unwrap_or_else(|| "us-west-2".to_owned());
        let bucket = settings.required(&BUCKET)?.trim();
        let url = settings.text(&STORE_URL)?.map(|url| (STORE_URL.name, url));
        let format = format(settings)?;
        let limit = |setting: &Setting| -> Result<Option<i64>, SettingError> {
            Ok(Some(settings.integer(setting)?).filter(|ms| *ms > 0))
        };
        settings.text(&COMPATIBILITY)?;
        Ok(Config {
            location: location(settings, url, bucket, region, settings.boolean(&PATH_STYLE)?)?,
            credentials,
            naming: Naming::Folders {
                top: settings.required(&TOPICS_DIR)?.to_owned(),
                delimiter: settings.required(&DIRECTORY)?.to_owned(),
                between: settings.required(&FILE)?.to_owned(),
                width: usize::try_from(settings.integer(&WIDTH)?).unwrap_or(10),
                by: partitioner(settings)?,
            },
            extension: format.extension(),
            format,
            rotation: Rotation {
                records: u64::try_from(settings.integer(&SIZE)?).ok(),
                interval: limit(&INTERVAL)?,
                schedule: limit(&SCHEDULE)?,
                at_flush: false,
            },
            nulls: match settings.required(&NULLS)?.to_ascii_lowercase().as_str() {
                "ignore" => Nulls::Ignore,
                "write" => Nulls::Write,
                _ => Nulls::Refuse,
            },
            part_bytes: usize::try_from(settings.integer(&PART)?).unwrap_or(usize::MAX),
            conditional: settings.boolean(&CONDITIONAL)?,
            headers: headers(settings, &[&SSE, &SSE_KEY, &ACL])?,
        })
    }
}

pub(crate) fn headers(
    settings: &Settings,
    known: &[&Setting],
) -> Result<Vec<(String, String)>, SettingError> {
    let mut headers = Vec::new();
    for setting in known {
        let header = match setting.name {
            "s3.sse.kms.key.id" => "x-amz-server-side-encryption-aws-kms-key-id",
            "s3.acl.canned" => "x-amz-acl",
            _ => "x-amz-server-side-encryption",
        };
        if let Some(value) = settings.text(setting)?.filter(|value| !value.is_empty()) {
            headers.push((header.to_owned(), value.to_owned()));
        }
    }
    Ok(headers)
}

pub(crate) fn location(
    settings: &Settings,
    url: Option<(&'static str, &str)>,
    bucket: &str,
    region: String,
    in_path: bool,
) -> Result<BucketLocation, SettingError> {
    let ending = if region.starts_with("cn-") { ".cn" } else { "" };
    let given = url.map(|(name, url)| (name, url.trim())).filter(|(_, url)| !url.is_empty());
    let url = match given {
        None => format!("https://s3.{region}.amazonaws.com{ending}"),
        Some((_, url)) if url.contains("://") => url.to_owned(),
        Some((_, url)) => format!("https://{url}"),
    };
    let name = given.map_or("s3.region", |(name, _)| name);
    let read = Url::read(&url).map_err(|error| SettingError::new(name, error.to_string()))?;
    let bucket_path = format!("/{}", connector_io::encode(bucket, b""));
    let base = read.path.trim_end_matches('/');
    Ok(BucketLocation {
        tls: read.is_secure().then(|| tls_settings(settings, "")),
        port: read.port.unwrap_or_else(|| if read.is_secure() { 443 } else { 80 }),
        host: if in_path { read.host } else { format!("{bucket}.{}", read.host) },
        base: if in_path { format!("{base}{bucket_path}") } else { base.to_owned() },
        bucket: bucket.to_owned(),
        region,
    })
}

pub(crate) fn compression(name: &str, level: i64) -> Compression {
    match name.to_ascii_lowercase().as_str() {
        "gzip" => Compression::Gzip(u32::try_from(level).unwrap_or(6)),
        "zstd" => Compression::Zstd,
        "snappy" => Compression::Snappy,
        _ => Compression::None,
    }
}

fn format(settings: &Settings) -> Result<Format, SettingError> {
    let compression = compression(settings.required(&COMPRESSION)?, settings.integer(&LEVEL)?);
    let class = settings.required(&FORMAT)?;
    Ok(match class.rsplit('.').next().unwrap_or(class) {
        "JsonFormat" => {
            let layout = Layout::Json { parts: None, is_array: false, extension: ".json" };
            Format::Lines(layout, compression)
        }
        "ByteArrayFormat" => {
            let layout = Layout::Bytes {
                separator: settings.required(&BYTES_SEPARATOR)?.to_owned(),
                extension: settings.required(&BYTES_EXTENSION)?.to_owned(),
            };
            Format::Lines(layout, compression)
        }
        "AvroFormat" => Format::Avro(match settings.required(&AVRO_CODEC)? {
            "deflate" => AvroCodec::Deflate,
            "snappy" => AvroCodec::Snappy,
            "zstandard" => AvroCodec::Zstandard,
            _ => AvroCodec::Null,
        }),
        "ParquetFormat" => Format::Parquet(match settings.required(&PARQUET_CODEC)? {
            "snappy" => ParquetCodec::Snappy,
            "zstd" => ParquetCodec::Zstd,
            _ => ParquetCodec::None,
        }),
        _ => {
            return Err(SettingError::new(
                FORMAT.name,
                format!("has the unknown format class {class:?}"),
            ));
        }
    })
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
            match fields.is_empty() {
                true => Err(SettingError::new(FIELDS.name, "is required by FieldPartitioner")),
                false => Ok(Partitioner::Fields(fields.into_iter().map(str::to_owned).collect())),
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
