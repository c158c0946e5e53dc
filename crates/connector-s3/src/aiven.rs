//! The settings of Aiven's sink.

use connector::{Importance, Setting, SettingError, Settings};

use crate::format::{AvroCodec, Compression, Field, Format, Layout, ParquetCodec};
use crate::names::{Naming, Template};
use crate::settings::{
    Config, KEY, Nulls, Rotation, SECRET, TRUST, TRUST_PASSWORD, compression, headers, location,
};
use crate::sign::Credentials;

const A_BUCKET: Setting = Setting::string("aws.s3.bucket.name", "Bucket to write to.")
    .not_empty()
    .importance(Importance::High)
    .group("S3");
const A_ENDPOINT: Setting = Setting::string(
    "aws.s3.endpoint",
    "Endpoint URL of an S3-compatible server, such as http://localhost:9000. Defaults to Amazon \
     S3.",
)
.or_nothing()
.group("S3");
const A_REGION: Setting =
    Setting::string("aws.s3.region", "Region of the bucket.").or_nothing().group("S3");
const A_PREFIX: Setting =
    Setting::string("aws.s3.prefix", "Prefix of all object keys.").default("").group("Names");
const A_PART: Setting =
    Setting::int("aws.s3.part.size.bytes", "Part size of multipart uploads, in bytes.")
        .default("5242880")
        .between(5_242_880, i32::MAX as i64)
        .group("S3");
const A_SSE: Setting =
    Setting::string("aws.s3.sse.algorithm", "Server-side encryption algorithm: AES256 or aws:kms.")
        .or_nothing()
        .group("S3");
const A_TEMPLATE: Setting = Setting::string(
    "file.name.template",
    "Template for object keys, with {{topic}}, {{partition}}, {{start_offset}}, \
     {{timestamp:unit=yyyy}} or {{key}}.",
)
.or_nothing()
.group("Names");
const A_COMPRESSION: Setting =
    Setting::string("file.compression.type", "Compression type of objects.")
        .default("none")
        .one_of(&["none", "gzip", "snappy", "zstd"])
        .group("Objects");
const A_RECORDS: Setting =
    Setting::int("file.max.records", "Maximum number of records in an object. 0 means no limit.")
        .default("0")
        .between(0, i32::MAX as i64)
        .group("Objects");
const A_TYPE: Setting = Setting::string("format.output.type", "Output format of objects.")
    .default("csv")
    .one_of(&["csv", "json", "jsonl", "avro", "parquet"])
    .importance(Importance::High)
    .group("Objects");
const A_FIELDS: Setting = Setting::list(
    "format.output.fields",
    "Record fields to write: key, value, offset, timestamp and headers.",
)
.default("value")
.group("Objects");
const A_ENCODING: Setting = Setting::string(
    "format.output.fields.value.encoding",
    "Encoding of the record value in CSV output.",
)
.default("base64")
.one_of(&["none", "base64"])
.group("Objects");
const A_ENVELOPE: Setting = Setting::boolean(
    "format.output.envelope",
    "Whether JSON output wraps the value in an object even if it is the only output field.",
)
.default("true")
.group("Objects");

/// The settings under Aiven's names.
pub(crate) const AIVEN: &[Setting] = &[
    A_BUCKET,
    A_ENDPOINT,
    A_REGION,
    KEY,
    SECRET,
    TRUST,
    TRUST_PASSWORD,
    A_PREFIX,
    A_PART,
    A_SSE,
    A_TEMPLATE,
    A_COMPRESSION,
    A_RECORDS,
    A_TYPE,
    A_FIELDS,
    A_ENCODING,
    A_ENVELOPE,
];

/// Reads the settings.
pub(crate) fn config(
    settings: &Settings,
    credentials: Option<Credentials>,
    region: Option<String>,
) -> Result<Config, SettingError> {
    let region = settings.text(&A_REGION)?.map(str::to_owned).or(region);
    let region = region.unwrap_or_else(|| "us-east-1".to_owned());
    let bucket = settings.required(&A_BUCKET)?.trim();
    let url = settings.text(&A_ENDPOINT)?.map(|url| (A_ENDPOINT.name, url));
    let compression = compression(settings.required(&A_COMPRESSION)?, -1);
    let format = aiven_format(settings, compression)?;
    let usual = "{{topic}}-{{partition}}-{{start_offset}}";
    let template = settings.text(&A_TEMPLATE)?.filter(|text| !text.is_empty());
    let text = format!("{}{}", settings.required(&A_PREFIX)?, template.unwrap_or(usual));
    let template_read = Template::read(&text);
    let records = u64::try_from(settings.integer(&A_RECORDS)?).ok();
    Ok(Config {
        location: location(settings, url, bucket, region, true)?,
        credentials,
        naming: Naming::Template(
            template_read.map_err(|reason| SettingError::new(A_TEMPLATE.name, reason))?,
        ),
        extension: match template {
            Some(_) => String::new(),
            None => compression.extension().to_owned(),
        },
        format,
        rotation: Rotation {
            records: records.filter(|records| *records > 0),
            interval: None,
            schedule: None,
            at_flush: true,
        },
        nulls: Nulls::Write,
        part_bytes: usize::try_from(settings.integer(&A_PART)?).unwrap_or(usize::MAX),
        conditional: false,
        headers: headers(settings, &[&A_SSE])?,
    })
}

fn aiven_format(settings: &Settings, compression: Compression) -> Result<Format, SettingError> {
    let mut parts = Vec::new();
    for name in settings.list(&A_FIELDS)? {
        let wrong = || {
            SettingError::new(
                A_FIELDS.name,
                format!(
                    "contains the unknown field {name:?}; valid fields are key, value, offset, \
                     timestamp and headers"
                ),
            )
        };
        parts.push(Field::named(name).ok_or_else(wrong)?);
    }
    let kind = settings.required(&A_TYPE)?.to_ascii_lowercase();
    let bare = !settings.boolean(&A_ENVELOPE)? && parts == [Field::Value];
    let json =
        |is_array| Layout::Json { parts: (!bare).then(|| parts.clone()), is_array, extension: "" };
    Ok(match kind.as_str() {
        "json" => Format::Lines(json(true), compression),
        "jsonl" => Format::Lines(json(false), compression),
        "avro" | "parquet" if !bare => {
            let reason = format!(
                "is {kind}, which can write only the record value; set {}=value and {}=false",
                A_FIELDS.name, A_ENVELOPE.name
            );
            return Err(SettingError::new(A_TYPE.name, reason));
        }
        "avro" => Format::Avro(AvroCodec::Null),
        "parquet" => Format::Parquet(ParquetCodec::Snappy),
        _ => {
            let base64 = settings.required(&A_ENCODING)?.eq_ignore_ascii_case("base64");
            Format::Lines(Layout::Csv { parts, base64 }, compression)
        }
    })
}
