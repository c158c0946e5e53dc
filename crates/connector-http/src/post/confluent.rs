//! The settings of Confluent's sink.

use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};
use connector_io::{Method, TRUSTSTORE, TRUSTSTORE_PASSWORD, tls_settings};
use web::Credentials;
use web::oauth::ClientCredentials;

use super::aiven::needed;
use super::plan::{Batch, Format, Nulls, Plan, Refusals, headers};
use crate::address::Address;
use crate::login::{Login, token_target};
use crate::retries::RetryPlan;

const URL: Setting = Setting::string(
    "http.api.url",
    "The address that gets the records. ${topic}, ${key} and the names of fields stand for what a \
     record has.",
)
.not_empty()
.importance(Importance::High)
.group("Connection");
const METHOD: Setting = Setting::string("request.method", "The method of the requests.")
    .default("POST")
    .one_of(&["POST", "PUT", "PATCH"])
    .importance(Importance::High)
    .group("Connection");
const NULLS: Setting = Setting::string(
    "behavior.on.null.values",
    "What is done with records that have no value; `delete` sends a DELETE request.",
)
.default("ignore")
.one_of(&["fail", "log", "ignore", "delete"])
.importance(Importance::Low)
.group("Connection");
const ERRORS: Setting = Setting::string(
    "behavior.on.error",
    "What is done with records that the server does not take; `fail` makes dead letters of them, or \
     stops the task, as errors.tolerance says.",
)
.default("fail")
.one_of(&["fail", "log", "ignore"])
.importance(Importance::Low)
.group("Connection");
const HEADERS: Setting = Setting::string("headers", "Headers of each request, as name:value.")
    .default("")
    .importance(Importance::High)
    .group("Connection");
const HEADER_SEPARATOR: Setting =
    Setting::string("header.separator", "What stands between headers.")
        .default("|")
        .not_empty()
        .importance(Importance::High)
        .group("Connection");
const FORMAT: Setting =
    Setting::string("request.body.format", "Whether values are sent as text or as JSON.")
        .default("string")
        .one_of(&["string", "json"])
        .group("Connection");
const TIMEOUT: Setting =
    Setting::int("http.request.timeout.ms", "How long an answer may take, in milliseconds.")
        .default("30000")
        .between(1, 86_400_000)
        .group("Connection");
const LOGIN: Setting = Setting::string("auth.type", "How to log in.")
    .default("NONE")
    .one_of(&["NONE", "BASIC", "OAUTH2"])
    .importance(Importance::High)
    .group("Authentication");
const USER: Setting = Setting::string("connection.user", "The user, for the login BASIC.")
    .or_nothing()
    .group("Authentication");
const PASSWORD: Setting = Setting::password("connection.password", "The user's password.")
    .or_nothing()
    .group("Authentication");
const TOKEN_URL: Setting = Setting::string("oauth2.token.url", "The address that gives tokens.")
    .or_nothing()
    .group("Authentication");
const CLIENT: Setting = Setting::string("oauth2.client.id", "The client's name there.")
    .or_nothing()
    .group("Authentication");
const SECRET: Setting = Setting::password("oauth2.client.secret", "The client's secret there.")
    .or_nothing()
    .group("Authentication");
const MODE: Setting = Setting::string(
    "oauth2.client.auth.mode",
    "Whether name and secret are sent in a header, or as parameters.",
)
.default("header")
.one_of(&["header", "url"])
.group("Authentication");
const SCOPE: Setting = Setting::string("oauth2.client.scope", "The scope to ask for.")
    .or_nothing()
    .group("Authentication");
const PROPERTY: Setting =
    Setting::string("oauth2.token.property", "The property of the answer that has the token.")
        .default("access_token")
        .group("Authentication");
const TRUST: Setting = Setting { name: "https.ssl.truststore.location", ..TRUSTSTORE };
const TRUST_PASSWORD: Setting =
    Setting { name: "https.ssl.truststore.password", ..TRUSTSTORE_PASSWORD };
const SIZE: Setting = Setting::int("batch.max.size", "The most records in a request.")
    .default("1")
    .between(1, 1_000_000)
    .importance(Importance::High)
    .group("Batching");
const PREFIX: Setting =
    Setting::string("batch.prefix", "What stands before the first record of a request.")
        .default("")
        .importance(Importance::High)
        .group("Batching");
const SUFFIX: Setting =
    Setting::string("batch.suffix", "What stands after the last record of a request.")
        .default("")
        .importance(Importance::High)
        .group("Batching");
const SEPARATOR: Setting = Setting::string("batch.separator", "What stands between records.")
    .default(",")
    .importance(Importance::High)
    .group("Batching");
const ARRAY: Setting =
    Setting::boolean("batch.json.as.array", "Whether records in JSON are sent as an array.")
        .default("false")
        .importance(Importance::High)
        .group("Batching");
const RETRIES: Setting = Setting::int(
    "max.retries",
    "How often a request is tried again before the task fails. Without it, until the other side is \
     back.",
)
.or_nothing()
.between(0, i32::MAX as i64)
.group("Retries");
const BACKOFF: Setting =
    Setting::int("retry.backoff.ms", "How long to wait after a failure before the next try.")
        .default("3000")
        .between(0, 86_400_000)
        .group("Retries");

pub(super) const ALL: &[Setting] = &[
    URL,
    METHOD,
    NULLS,
    ERRORS,
    HEADERS,
    HEADER_SEPARATOR,
    FORMAT,
    TIMEOUT,
    LOGIN,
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
];

pub(super) fn read(settings: &Settings) -> Result<Plan, SettingError> {
    let word = |setting| settings.required(setting).map(str::to_ascii_lowercase);
    let (address, user) = Address::read(&URL, settings.required(&URL)?, true)?;
    let login = match word(&LOGIN)?.as_str() {
        "basic" => Login::basic(
            needed(settings, &USER, "BASIC")?,
            settings.text(&PASSWORD)?.unwrap_or_default(),
        ),
        "oauth2" => Login::OAuth(oauth(settings)?),
        _ => user.map_or(Login::None, |(user, password)| Login::basic(&user, &password)),
    };
    let is_json = word(&FORMAT)? == "json";
    let separator = settings.required(&HEADER_SEPARATOR)?;
    let mut headers = headers(&HEADERS, settings.required(&HEADERS)?.split(separator))?;
    if is_json && !headers.iter().any(|(name, _)| name == "content-type") {
        headers.push(("content-type".to_owned(), "application/json".to_owned()));
    }
    Ok(Plan {
        address,
        tls: tls_settings(settings, "https."),
        method: match word(&METHOD)?.as_str() {
            "put" => Method::PUT,
            "patch" => Method::PATCH,
            _ => Method::POST,
        },
        headers,
        login,
        limit: Duration::from_millis(settings.integer(&TIMEOUT)?.unsigned_abs()),
        retries: RetryPlan::read(settings, &RETRIES, &BACKOFF)?,
        format: if is_json { Format::Json } else { Format::JavaText },
        batch: batch(settings, is_json)?,
        nulls: match word(&NULLS)?.as_str() {
            "fail" => Nulls::Refuse,
            "log" => Nulls::Log,
            "delete" => Nulls::Delete,
            _ => Nulls::Ignore,
        },
        refusals: match word(&ERRORS)?.as_str() {
            "log" => Refusals::Log,
            "ignore" => Refusals::Ignore,
            _ => Refusals::Report,
        },
    })
}

fn batch(settings: &Settings, is_json: bool) -> Result<Batch, SettingError> {
    let is_array = settings.boolean(&ARRAY)?;
    if is_array && !is_json {
        return Err(SettingError::new(ARRAY.name, "needs request.body.format=json"));
    }
    let text = |setting| settings.required(setting).map(str::to_owned);
    let size = usize::try_from(settings.integer(&SIZE)?).unwrap_or(1);
    Ok(match is_array {
        true => Batch { size, prefix: "[".into(), separator: ",".into(), suffix: "]".into() },
        false => Batch {
            size,
            prefix: text(&PREFIX)?,
            separator: text(&SEPARATOR)?,
            suffix: text(&SUFFIX)?,
        },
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
