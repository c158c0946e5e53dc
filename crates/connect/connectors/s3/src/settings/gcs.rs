//! The settings for Google Cloud Storage.

use connector::{Compat, Importance, Setting, SettingError, Settings};
use connector_io::tls_settings;
use object_storage::cloud::{GcsCredentials, Host, Location, Service};

use super::{Config, aiven, compression, confluent, endpoint, optional, size};

const fn text(name: &'static str, documentation: &'static str) -> Setting {
    Setting::string(name, documentation).or_nothing().group("GCS")
}

const ENDPOINT_TEXT: &str = "Endpoint URL of the XML API. Defaults to Google's.";

const BUCKET: Setting = Setting::string("gcs.bucket.name", "Bucket to write to.")
    .not_empty()
    .importance(Importance::High)
    .group("GCS");
const PATH: Setting = text("gcs.credentials.path", "JSON key file of a service account or user.")
    .importance(Importance::High);
const JSON: Setting = Setting::password("gcs.credentials.json", "JSON key of a service account.")
    .or_nothing()
    .group("GCS");
const DEFAULT: Setting = Setting::boolean(
    "gcs.credentials.default",
    "Whether to use application default credentials, which include the metadata server.",
)
.default("false")
.group("GCS");

const STORE_URL: Setting = text("store.url", ENDPOINT_TEXT);
const PART: Setting = Setting::int("gcs.part.size", "Part size of multipart uploads, in bytes.")
    .default("26214400")
    .between(5_242_880, i32::MAX as i64)
    .group("GCS");
const PROXY: Setting = text("gcs.proxy.url", "URL of an HTTP proxy.");
const PROXY_USER: Setting = text("gcs.proxy.user", "User name for the proxy.");
const PROXY_PASSWORD: Setting =
    Setting::password("gcs.proxy.password", "Password for the proxy.").or_nothing().group("GCS");
const COMPRESSION: Setting = confluent::compression_type("gcs.compression.type");
const LEVEL: Setting = confluent::compression_level("gcs.compression.level");

pub(crate) const CONFLUENT: &[Setting] = &[
    BUCKET,
    PATH,
    JSON,
    DEFAULT,
    STORE_URL,
    PART,
    PROXY,
    PROXY_USER,
    PROXY_PASSWORD,
    COMPRESSION,
    LEVEL,
];

pub(crate) const CONFLUENT_COMPAT: &[Compat] = &[
    Compat::harmless("gcs.part.retries"),
    Compat::harmless("gcs.retry.*"),
    Compat::harmless("gcs.http.*"),
    Compat::harmless("gcs.elastic.buffer.*"),
    Compat::rejected("gcs.credentials.provider.*", "custom providers are not loaded"),
    Compat::rejected("gcs.sse*", "set a default encryption key on the bucket instead"),
    Compat::rejected("gcs.acl.*", "set a default ACL on the bucket instead"),
];

const A_ENDPOINT: Setting = text("gcs.endpoint", ENDPOINT_TEXT);
const A_ENCODING: Setting =
    text("gcs.object.content.encoding", "Content-Encoding of each object, such as gzip.");

pub(crate) const AIVEN: &[Setting] =
    &[BUCKET, PATH, JSON, DEFAULT, A_ENDPOINT, A_ENCODING, aiven::PREFIX];

pub(crate) const AIVEN_COMPAT: &[Compat] =
    &[Compat::harmless("gcs.retry.backoff.*"), Compat::harmless("gcs.user.agent")];

/// Reads the settings of Confluent's sink.
pub(crate) fn confluent(settings: &Settings, host: Host<'_>) -> Result<Config, SettingError> {
    let credentials =
        credentials(settings, host)?.or_else(|| of_variable(host)).ok_or_else(|| {
            let reason = format!("is required, unless {} or {} is set", JSON.name, DEFAULT.name);
            SettingError::new(PATH.name, reason)
        })?;
    let mut location = location(settings, &STORE_URL, credentials)?;
    location.proxy = endpoint::proxy(settings, [&PROXY, &PROXY_USER, &PROXY_PASSWORD])?;
    let compression = compression(settings, &COMPRESSION, settings.integer(&LEVEL)?)?;
    confluent::config(settings, location, compression, size(settings, &PART)?)
}

/// Reads the settings of Aiven's sink.
pub(crate) fn aiven(settings: &Settings, host: Host<'_>) -> Result<Config, SettingError> {
    let credentials = credentials(settings, host)?.unwrap_or(GcsCredentials::Anonymous);
    let location = location(settings, &A_ENDPOINT, credentials)?;
    let encoding = optional(settings, &A_ENCODING)?;
    if encoding.is_some_and(|text| !text.bytes().all(|byte| (b' '..=b'~').contains(&byte))) {
        return Err(SettingError::new(A_ENCODING.name, "is not a valid HTTP header value"));
    }
    let config = aiven::config(settings, location, &aiven::PREFIX)?;
    Ok(Config { content_encoding: encoding.map(str::to_owned), ..config })
}

fn of_variable(host: Host<'_>) -> Option<GcsCredentials> {
    host.get("GOOGLE_APPLICATION_CREDENTIALS").map(GcsCredentials::File)
}

fn credentials(
    settings: &Settings,
    host: Host<'_>,
) -> Result<Option<GcsCredentials>, SettingError> {
    let given = (optional(settings, &PATH)?, optional(settings, &JSON)?);
    Ok(Some(match (given, settings.boolean(&DEFAULT)?) {
        ((None, None), false) => return Ok(None),
        ((None, None), true) => of_variable(host).unwrap_or(GcsCredentials::ApplicationDefault),
        ((Some(path), None), false) => GcsCredentials::File(path.to_owned()),
        ((None, Some(json)), false) => GcsCredentials::Json(json.to_owned()),
        _ => {
            let reason = format!("set only one of it, {} and {}", JSON.name, DEFAULT.name);
            return Err(SettingError::new(PATH.name, reason));
        }
    }))
}

fn location(
    settings: &Settings,
    url: &Setting,
    credentials: GcsCredentials,
) -> Result<Location, SettingError> {
    let server = optional(settings, url)?.unwrap_or("https://storage.googleapis.com");
    Ok(Location {
        endpoint: endpoint::normalize(url.name, server, None)?,
        bucket: settings.required(&BUCKET)?.trim().to_owned(),
        service: Service::Gcs(credentials),
        tls: tls_settings(settings, ""),
        proxy: None,
    })
}
