//! The settings of Confluent's sink.

use std::ops::RangeInclusive;
use std::time::Duration;

use connector::{Compat, Importance, Setting, SettingError, Settings, reporter};
use connector_io::{
    Auth, Method, RetryPolicy, TRUSTSTORE, TRUSTSTORE_PASSWORD, read_proxy, tls_settings,
    token_target,
};
use web::Credentials;
use web::oauth::ClientCredentials;

use super::aiven::needed;
use super::config::{Batch, Config, Format, Nulls, OnRejection, PROXY_HOST, PROXY_PORT, headers};
use crate::template::UrlTemplate;

const URL: Setting = Setting::string(
    "http.api.url",
    "URL to send records to. ${topic}, ${key} and ${FIELD} are replaced with the record's topic, \
     key and value fields.",
)
.not_empty()
.importance(Importance::High)
.group("Connection");
const METHOD: Setting = Setting::string("request.method", "HTTP method of the requests.")
    .default("POST")
    .one_of(&["POST", "PUT", "PATCH"])
    .importance(Importance::High)
    .group("Connection");
const NULLS: Setting = Setting::string(
    "behavior.on.null.values",
    "How to handle tombstones (records with a null value). `delete` sends a DELETE request. The \
     default is `delete` for PUT or PATCH to a URL with ${key} and without fields, and otherwise \
     `fail`.",
)
.or_nothing()
.one_of(&["fail", "log", "ignore", "delete"])
.importance(Importance::Low)
.group("Connection");
const ERRORS: Setting = Setting::string(
    "behavior.on.error",
    "How to handle records that the server rejects. `fail` sends them to the dead letter queue or \
     fails the task, depending on errors.tolerance.",
)
.default("fail")
.one_of(&["fail", "log", "ignore"])
.importance(Importance::Low)
.group("Connection");
const HEADERS: Setting = Setting::string("headers", "Request headers, as name:value pairs.")
    .default("")
    .importance(Importance::High)
    .group("Connection");
const HEADER_SEPARATOR: Setting =
    Setting::string("header.separator", "Separator between the entries of the headers setting.")
        .default("|")
        .not_empty()
        .importance(Importance::High)
        .group("Connection");
const FORMAT: Setting =
    Setting::string("request.body.format", "Format of record values in the request body.")
        .default("string")
        .one_of(&["string", "json"])
        .group("Connection");
const TIMEOUT: Setting =
    Setting::int("http.request.timeout.ms", "Request timeout, in milliseconds.")
        .default("30000")
        .between(1, 86_400_000)
        .group("Connection");
const AUTH_TYPE: Setting = Setting::string("auth.type", "Authentication type.")
    .default("NONE")
    .one_of(&["NONE", "BASIC", "OAUTH2"])
    .importance(Importance::High)
    .group("Authentication");
const USER: Setting = Setting::string("connection.user", "User name for basic authentication.")
    .or_nothing()
    .group("Authentication");
const PASSWORD: Setting = Setting::password("connection.password", "Password for authentication.")
    .or_nothing()
    .group("Authentication");
const TOKEN_URL: Setting =
    Setting::string("oauth2.token.url", "URL of the OAuth 2 token endpoint.")
        .or_nothing()
        .group("Authentication");
const CLIENT: Setting =
    Setting::string("oauth2.client.id", "OAuth 2 client ID.").or_nothing().group("Authentication");
const SECRET: Setting = Setting::password("oauth2.client.secret", "OAuth 2 client secret.")
    .or_nothing()
    .group("Authentication");
const MODE: Setting = Setting::string(
    "oauth2.client.auth.mode",
    "Whether the client ID and secret are sent in a header or as request parameters.",
)
.default("header")
.one_of(&["header", "url"])
.group("Authentication");
const SCOPE: Setting = Setting::string("oauth2.client.scope", "OAuth 2 scope to request.")
    .or_nothing()
    .group("Authentication");
const PROPERTY: Setting = Setting::string(
    "oauth2.token.property",
    "Property of the token response that holds the access token.",
)
.default("access_token")
.group("Authentication");
const TRUST: Setting = Setting { name: "https.ssl.truststore.location", ..TRUSTSTORE };
const TRUST_PASSWORD: Setting =
    Setting { name: "https.ssl.truststore.password", ..TRUSTSTORE_PASSWORD };
const SIZE: Setting = Setting::int("batch.max.size", "Maximum number of records in a request.")
    .default("1")
    .between(1, 1_000_000)
    .importance(Importance::High)
    .group("Batching");
const PREFIX: Setting = Setting::string("batch.prefix", "Text before the first record of a batch.")
    .default("")
    .importance(Importance::High)
    .group("Batching");
const SUFFIX: Setting = Setting::string("batch.suffix", "Text after the last record of a batch.")
    .default("")
    .importance(Importance::High)
    .group("Batching");
const SEPARATOR: Setting =
    Setting::string("batch.separator", "Separator between the records of a batch.")
        .default(",")
        .importance(Importance::High)
        .group("Batching");
const ARRAY: Setting = Setting::boolean(
    "batch.json.as.array",
    "Whether to send a batch of JSON records as an array. If it is not set, they are an array when \
     batch.max.size is above 1 and no prefix, separator or suffix is set.",
)
.default("false")
.importance(Importance::High)
.group("Batching");
const RETRIES: Setting = Setting::int(
    "max.retries",
    "Maximum number of retries before the task fails. Unlimited if not set.",
)
.or_nothing()
.between(0, i32::MAX as i64)
.group("Retries");
const BACKOFF: Setting =
    Setting::int("retry.backoff.ms", "Minimum delay before a retry, in milliseconds.")
        .default("3000")
        .between(0, 86_400_000)
        .group("Retries");
const RETRIED: Setting = Setting::list(
    "retry.on.status.codes",
    "Statuses to retry in addition to 408, 423, 425, 429 and 5xx, such as 404,409-410 or 400-.",
)
.or_nothing()
.group("Retries");
const PROXY_USER: Setting =
    Setting::string("http.proxy.user", "User name for the proxy.").or_nothing().group("Proxy");
const PROXY_PASSWORD: Setting =
    Setting::password("http.proxy.password", "Password for the proxy.").or_nothing().group("Proxy");

const ERROR_REPORTS: Setting = Setting::string(
    "report.errors.as",
    "The value of an error report: error_string describes the failure, and http_response is \
     the response body.",
)
.default("error_string")
.group("Reporter");

pub(super) const COMPAT: &[Compat] = &[
    Compat::family("https.ssl.*"),
    Compat::rejected(
        "https.host.verifier.enabled",
        "set https.ssl.endpoint.identification.algorithm to an empty value instead",
    )
    .unless(&["true"]),
    Compat::rejected("regex.patterns", "change values with a transform, such as MaskField"),
    Compat::rejected("batch.key.pattern", "consecutive records with the same URL form a batch"),
    Compat::rejected(
        "sensitive.headers",
        "put them in headers, with a config provider for secrets",
    ),
    Compat::rejected("oauth2.client.headers", "token requests have no custom headers"),
    Compat::rejected("oauth2.jwt.enabled", "JWT assertions are not implemented").unless(&["false"]),
    // These have an effect only together with one of the settings above.
    Compat::harmless("regex.*"),
    Compat::harmless("oauth2.client.header.separator"),
    Compat::harmless("oauth2.jwt.*"),
    // The runtime's reporter reads these.
    Compat::family("reporter.bootstrap.servers"),
    Compat::family("reporter.producer.security.protocol"),
    Compat::family("reporter.producer.sasl.*"),
    Compat::family("reporter.producer.ssl.*"),
    // A report keeps its record's key, and the producer's login also creates the topics.
    Compat::harmless("reporter.*"),
    Compat::harmless("confluent.license"),
    Compat::harmless("confluent.topic*"),
    Compat::harmless("http.connect.timeout.ms"),
    Compat::harmless("retry.backoff.policy"),
];

pub(super) const ALL: &[Setting] = &[
    URL,
    METHOD,
    NULLS,
    ERRORS,
    HEADERS,
    HEADER_SEPARATOR,
    FORMAT,
    TIMEOUT,
    AUTH_TYPE,
    USER,
    PASSWORD,
    TOKEN_URL,
    CLIENT,
    SECRET,
    MODE,
    SCOPE,
    PROPERTY,
    TRUST,
    TRUST_PASSWORD,
    SIZE,
    PREFIX,
    SUFFIX,
    SEPARATOR,
    ARRAY,
    RETRIES,
    BACKOFF,
    RETRIED,
    PROXY_HOST,
    PROXY_PORT,
    PROXY_USER,
    PROXY_PASSWORD,
    reporter::RESULTS.name,
    reporter::RESULTS.partitions,
    reporter::RESULTS.replication_factor,
    reporter::RESULTS.value_format,
    reporter::ERRORS.name,
    reporter::ERRORS.partitions,
    reporter::ERRORS.replication_factor,
    reporter::ERRORS.value_format,
    ERROR_REPORTS,
];

pub(super) fn read(settings: &Settings) -> Result<Config, SettingError> {
    let word = |setting| settings.required(setting).map(str::to_ascii_lowercase);
    let (address, user) = UrlTemplate::read(&URL, settings.required(&URL)?, true)?;
    let auth = match word(&AUTH_TYPE)?.as_str() {
        "basic" => Auth::basic(
            needed(settings, &USER, "BASIC")?,
            settings.text(&PASSWORD)?.unwrap_or_default(),
        ),
        "oauth2" => Auth::OAuth(oauth(settings)?),
        _ => user.map_or(Auth::None, |(user, password)| Auth::basic(&user, &password)),
    };
    let nulls = nulls(settings, address.is_keyed() && word(&METHOD)? != "post")?;
    let is_json = word(&FORMAT)? == "json";
    let separator = settings.required(&HEADER_SEPARATOR)?;
    let mut headers = headers(&HEADERS, settings.required(&HEADERS)?.split(separator))?;
    if is_json && !headers.iter().any(|(name, _)| name == "content-type") {
        headers.push(("content-type".to_owned(), "application/json".to_owned()));
    }
    Ok(Config {
        address,
        tls: tls_settings(settings, "https."),
        proxy: read_proxy(
            settings,
            (&PROXY_HOST, &PROXY_PORT),
            Some((&PROXY_USER, &PROXY_PASSWORD)),
        )?,
        retried: retried(settings)?,
        method: match word(&METHOD)?.as_str() {
            "put" => Method::PUT,
            "patch" => Method::PATCH,
            _ => Method::POST,
        },
        headers,
        auth,
        timeout: Duration::from_millis(settings.integer(&TIMEOUT)?.unsigned_abs()),
        retries: RetryPolicy::read(settings, &RETRIES, &BACKOFF)?,
        format: if is_json { Format::Json } else { Format::JavaText },
        batch: batch(settings, is_json)?,
        nulls,
        refusals: match word(&ERRORS)?.as_str() {
            "log" => OnRejection::Log,
            "ignore" => OnRejection::Ignore,
            _ => OnRejection::Report,
        },
        reports_error_body: reports_error_body(settings)?,
    })
}

fn nulls(settings: &Settings, writes_by_key: bool) -> Result<Nulls, SettingError> {
    Ok(match settings.text(&NULLS)?.map(str::to_ascii_lowercase).as_deref() {
        None if writes_by_key => Nulls::Delete { is_default: true },
        Some("delete") => Nulls::Delete { is_default: false },
        Some("log") => Nulls::Log,
        Some("ignore") => Nulls::Ignore,
        _ => Nulls::Refuse("set behavior.on.null.values to delete or ignore"),
    })
}

fn reports_error_body(settings: &Settings) -> Result<bool, SettingError> {
    // Without an error topic, earlier releases accepted any value.
    if settings.text(&reporter::ERRORS.name)?.is_none_or(|name| name.trim().is_empty()) {
        return Ok(false);
    }
    match settings.required(&ERROR_REPORTS)?.trim().to_ascii_lowercase().as_str() {
        "error_string" => Ok(false),
        "http_response" => Ok(true),
        _ => Err(SettingError::new(ERROR_REPORTS.name, "must be error_string or http_response")),
    }
}

fn retried(settings: &Settings) -> Result<Vec<RangeInclusive<u16>>, SettingError> {
    let range = |text: &str| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Some(first.parse().ok()?..=if last.is_empty() { 599 } else { last.parse().ok()? })
    };
    let ranges: Option<_> = settings.list(&RETRIED)?.into_iter().map(range).collect();
    ranges.ok_or_else(|| {
        SettingError::new(RETRIED.name, "must list statuses or ranges, such as 404,500-")
    })
}

fn batch(settings: &Settings, is_json: bool) -> Result<Batch, SettingError> {
    let is_array = settings.boolean(&ARRAY)?;
    if is_array && !is_json {
        return Err(SettingError::new(ARRAY.name, "requires request.body.format=json"));
    }
    let text = |setting| settings.required(setting).map(str::to_owned);
    let size = usize::try_from(settings.integer(&SIZE)?).unwrap_or(1);
    // Values with only commas between them are not JSON.
    let is_bare =
        text(&PREFIX)?.is_empty() && text(&SUFFIX)?.is_empty() && text(&SEPARATOR)? == ",";
    let needs_array = is_json && size > 1 && is_bare && settings.given(ARRAY.name).is_none();
    Ok(if is_array || needs_array {
        Batch { size, prefix: "[".into(), separator: ",".into(), suffix: "]".into() }
    } else {
        Batch { size, prefix: text(&PREFIX)?, separator: text(&SEPARATOR)?, suffix: text(&SUFFIX)? }
    })
}

fn oauth(settings: &Settings) -> Result<ClientCredentials, SettingError> {
    let needed = |setting| needed(settings, setting, "OAUTH2");
    Ok(ClientCredentials {
        target: token_target(&TOKEN_URL, needed(&TOKEN_URL)?)?,
        client: Credentials {
            name: needed(&CLIENT)?.to_owned(),
            password: needed(&SECRET)?.to_owned(),
        },
        in_header: settings.required(&MODE)?.eq_ignore_ascii_case("header"),
        scope: settings.text(&SCOPE)?.map(str::to_owned),
        property: settings.required(&PROPERTY)?.to_owned(),
    })
}
