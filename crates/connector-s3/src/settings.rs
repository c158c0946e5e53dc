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
use crate::store::Place;
use crate::time::Zone;

/// Whose names and defaults hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flavour {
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
pub(crate) struct Plan {
    pub(crate) place: Place,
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

const BUCKET: Setting = Setting::string("s3.bucket.name", "The bucket to write to.")
    .not_empty()
    .importance(Importance::High)
    .group("S3");
const REGION: Setting =
    Setting::string("s3.region", "The bucket's region.").or_nothing().group("S3");
const STORE_URL: Setting = Setting::string(
    "store.url",
    "The address of the server, such as http://localhost:9000; Amazon's if empty.",
)
.or_nothing()
.group("S3");
const PATH_STYLE: Setting = Setting::boolean(
    "s3.path.style.access.enabled",
    "Whether the bucket stands in the path rather than in the host's name.",
)
.default("true")
.group("S3");
pub(crate) const KEY: Setting = Setting::string(
    "aws.access.key.id",
    "The access key. Without it, the variables AWS_… and the files in ~/.aws are used.",
)
.or_nothing()
.importance(Importance::High)
.group("S3");
pub(crate) const SECRET: Setting =
    Setting::password("aws.secret.access.key", "The secret access key.")
        .or_nothing()
        .importance(Importance::High)
        .group("S3");
pub(crate) const TRUST: Setting = TRUSTSTORE.group("S3");
pub(crate) const TRUST_PASSWORD: Setting = TRUSTSTORE_PASSWORD.group("S3");
const PART: Setting = Setting::long("s3.part.size", "The bytes of a part of a large object.")
    .default("26214400")
    .between(5_242_880, 1_073_741_824)
    .group("S3");
const SSE: Setting =
    Setting::string("s3.ssea.name", "Encryption by the server: AES256 or aws:kms.")
        .or_nothing()
        .group("S3");
const SSE_KEY: Setting =
    Setting::string("s3.sse.kms.key.id", "The key of aws:kms.").or_nothing().group("S3");
const ACL: Setting = Setting::string("s3.acl.canned", "The canned access list of every object.")
    .or_nothing()
    .group("S3");
const CONDITIONAL: Setting = Setting::boolean(
    "enable.conditional.writes",
    "Whether a write asks the server to refuse it if another has written the object meanwhile.",
)
.default("true")
.group("S3");
const FORMAT: Setting = Setting::class(
    "format.class",
    "io.confluent.connect.s3.format.… json.JsonFormat, avro.AvroFormat, parquet.ParquetFormat or \
     bytearray.ByteArrayFormat.",
)
.default("io.confluent.connect.s3.format.json.JsonFormat")
.importance(Importance::High)
.group("Objects");
const COMPRESSION: Setting =
    Setting::string("s3.compression.type", "Compression of whole objects of JSON and of bytes.")
        .default("none")
        .one_of(&["none", "gzip", "zstd", "snappy"])
        .group("Objects");
const LEVEL: Setting = Setting::int("s3.compression.level", "The level of gzip; -1 for the usual.")
    .default("-1")
    .between(-1, 9)
    .group("Objects");
const AVRO_CODEC: Setting = Setting::string("avro.codec", "Compression within files of Avro.")
    .default("null")
    .one_of(&["null", "deflate", "snappy", "zstandard"])
    .group("Objects");
const PARQUET_CODEC: Setting = Setting::string("parquet.codec", "Compression within Parquet.")
    .default("snappy")
    .one_of(&["none", "uncompressed", "snappy", "zstd"])
    .group("Objects");
const BYTES_EXTENSION: Setting =
    Setting::string("format.bytearray.extension", "What the names of objects of bytes end with.")
        .default(".bin")
        .group("Objects");
const BYTES_SEPARATOR: Setting =
    Setting::string("format.bytearray.separator", "What follows each record's bytes.")
        .default("\n")
        .group("Objects");
const SIZE: Setting =
    Setting::int("flush.size", "The number of records of a partition after which its objects end.")
        .between(1, i32::MAX as i64)
        .importance(Importance::High)
        .group("Objects");
const INTERVAL: Setting = Setting::long(
    "rotate.interval.ms",
    "The time between the first and the last record of an object, by their timestamps; -1 for no \
     limit.",
)
.default("-1")
.between(-1, i64::MAX)
.group("Objects");
const SCHEDULE: Setting = Setting::long(
    "rotate.schedule.interval.ms",
    "The time after which objects end in any case; -1 for never. With it, records can be in two \
     objects after a restart.",
)
.default("-1")
.between(-1, i64::MAX)
.group("Objects");
const COMPATIBILITY: Setting = Setting::string(
    "schema.compatibility",
    "An object has records of one schema; a record with another begins a new one.",
)
.default("NONE")
.one_of(&["NONE"])
.group("Objects");
const NULLS: Setting = Setting::string(
    "behavior.on.null.values",
    "What becomes of records without a value: fail, ignore, or write as null (JSON alone).",
)
.default("fail")
.one_of(&["fail", "ignore", "write"])
.group("Objects");
const TOPICS_DIR: Setting =
    Setting::string("topics.dir", "The folder of all objects.").default("topics").group("Names");
const DIRECTORY: Setting =
    Setting::string("directory.delim", "What stands between folders.").default("/").group("Names");
const FILE: Setting =
    Setting::string("file.delim", "What stands between topic, partition and offset.")
        .default("+")
        .group("Names");
const WIDTH: Setting =
    Setting::int("filename.offset.zero.pad.width", "The digits of offsets in names.")
        .default("10")
        .between(0, 20)
        .group("Names");
const PARTITIONER: Setting = Setting::class(
    "partitioner.class",
    "io.confluent.connect.storage.partitioner.… DefaultPartitioner, FieldPartitioner, \
     TimeBasedPartitioner, DailyPartitioner or HourlyPartitioner.",
)
.default("io.confluent.connect.storage.partitioner.DefaultPartitioner")
.group("Names");
const FIELDS: Setting =
    Setting::list("partition.field.name", "Fields whose values are folders, for FieldPartitioner.")
        .or_nothing()
        .group("Names");
const PATH: Setting = Setting::string(
    "path.format",
    "The folders of a time, for TimeBasedPartitioner, such as 'year'=YYYY/'month'=MM/'day'=dd.",
)
.or_nothing()
.group("Names");
const DURATION: Setting = Setting::long(
    "partition.duration.ms",
    "The time that shares a folder, for TimeBasedPartitioner.",
)
.default("-1")
.between(-1, i64::MAX)
.group("Names");
const LOCALE: Setting =
    Setting::string("locale", "Names of months are English.").or_nothing().group("Names");
const TIMEZONE: Setting =
    Setting::string("timezone", "The zone of the time in names.").default("UTC").group("Names");
const EXTRACTOR: Setting =
    Setting::string("timestamp.extractor", "The time in names: Wallclock, Record or RecordField.")
        .default("Wallclock")
        .group("Names");
const TIME_FIELD: Setting =
    Setting::string("timestamp.field", "The field with the time, for RecordField.")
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

impl Plan {
    /// Reads the settings; `variable` has what the process was started with.
    ///
    /// # Errors
    /// The first that is wrong, alone or beside others.
    pub(crate) fn read(
        flavour: Flavour,
        settings: &Settings,
        files: &Files,
        variable: Variables<'_>,
    ) -> Result<Self, SettingError> {
        for name in UNKNOWN {
            let given = settings.given(name).map(str::trim);
            if given.is_some_and(|value| !matches!(value, "" | "false" | "wallclock")) {
                return Err(SettingError::new(*name, "is not supported yet: leave it out"));
            }
        }
        let credentials = match (settings.text(&KEY)?, settings.text(&SECRET)?) {
            (Some(key), Some(secret)) if !key.is_empty() => {
                Some(Credentials { key: key.to_owned(), secret: secret.to_owned(), session: None })
            }
            (Some(key), None) if !key.is_empty() => {
                return Err(SettingError::new(SECRET.name, "is missing beside the access key"));
            }
            _ => credentials::find(files, variable),
        };
        let known = credentials::region(files, variable);
        match flavour {
            Flavour::Confluent => Self::confluent(settings, credentials, known),
            Flavour::Aiven => aiven::plan(settings, credentials, known),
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
        Ok(Plan {
            place: place(settings, url, bucket, region, settings.boolean(&PATH_STYLE)?)?,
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

pub(crate) fn place(
    settings: &Settings,
    url: Option<(&'static str, &str)>,
    bucket: &str,
    region: String,
    in_path: bool,
) -> Result<Place, SettingError> {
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
    Ok(Place {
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
        _ => return Err(SettingError::new(FORMAT.name, format!("is {class:?}, no known format"))),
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
                "is not Wallclock, Record or RecordField",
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
                true => {
                    Err(SettingError::new(FIELDS.name, "is missing, and FieldPartitioner needs it"))
                }
                false => Ok(Partitioner::Fields(fields.into_iter().map(str::to_owned).collect())),
            }
        }
        "DailyPartitioner" => time("'year'=yyyy/'month'=MM/'day'=dd", 24 * HOUR),
        "HourlyPartitioner" => time("'year'=yyyy/'month'=MM/'day'=dd/'hour'=HH", HOUR),
        "TimeBasedPartitioner" => {
            let missing = |setting: &Setting| {
                SettingError::new(setting.name, "is missing, and TimeBasedPartitioner needs it")
            };
            let path = settings.text(&PATH)?.ok_or_else(|| missing(&PATH))?;
            let duration = settings.integer(&DURATION)?;
            if duration <= 0 {
                return Err(missing(&DURATION));
            }
            time(path, duration)
        }
        _ => Err(SettingError::new(PARTITIONER.name, format!("is {class:?}, which is not known"))),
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
