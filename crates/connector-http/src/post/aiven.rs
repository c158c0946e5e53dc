//! The settings of Aiven's sink.

use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};
use connector_io::{Method, TRUSTSTORE, TRUSTSTORE_PASSWORD, tls_settings};
use web::Credentials;
use web::oauth::ClientCredentials;

use super::plan::{Batch, Format, Nulls, Plan, Refusals, headers};
use crate::address::Address;
use crate::login::{Login, token_target};
use crate::retries::RetryPlan;

const URL: Setting = Setting::string("http.url", "The address that gets the records.")
    .not_empty()
    .importance(Importance::High)
    .group("Connection");
const LOGIN: Setting = Setting::string("http.authorization.type", "How to log in.")
    .one_of(&["none", "static", "oauth2"])
    .importance(Importance::High)
    .group("Connection")
    .dependents(&["http.headers.authorization"]);
const AUTHORIZATION: Setting = Setting::password(
    "http.headers.authorization",
    "The header Authorization, for the login `static`.",
)
.or_nothing()
.group("Connection");
const CONTENT_TYPE: Setting =
    Setting::string("http.headers.content.type", "The header Content-Type of each request.")
        .or_nothing()
        .group("Connection");
const HEADERS: Setting =
    Setting::list("http.headers.additional", "More headers, as name:value with commas between.")
        .or_nothing()
        .group("Connection");
const TOKEN_URL: Setting =
    Setting::string("oauth2.access.token.url", "The address that gives tokens.")
        .or_nothing()
        .group("Connection");
const CLIENT: Setting = Setting::string("oauth2.client.id", "The client's name there.")
    .or_nothing()
    .group("Connection");
const SECRET: Setting = Setting::password("oauth2.client.secret", "The client's secret there.")
    .or_nothing()
    .group("Connection");
const MODE: Setting = Setting::string(
    "oauth2.client.authorization.mode",
    "Whether name and secret are sent in a header, or as parameters.",
)
.default("header")
.one_of(&["header", "url"])
.group("Connection");
const SCOPE: Setting = Setting::string("oauth2.client.scope", "The scope to ask for.")
    .or_nothing()
    .group("Connection");
const PROPERTY: Setting = Setting::string(
    "oauth2.response.token.property",
    "The property of the answer that has the token.",
)
.default("access_token")
.group("Connection");
const BATCHING: Setting =
    Setting::boolean("batching.enabled", "Whether several records share a request.")
        .default("false")
        .importance(Importance::High)
        .group("Batching");
const SIZE: Setting = Setting::int("batch.max.size", "The most records in a request.")
    .default("500")
    .between(1, 1_000_000)
    .group("Batching");
const PREFIX: Setting =
    Setting::string("batch.prefix", "What stands before the first record of a request.")
        .default("")
        .group("Batching");
const SUFFIX: Setting =
    Setting::string("batch.suffix", "What stands after the last record of a request.")
        .default("\n")
        .group("Batching");
const SEPARATOR: Setting = Setting::string("batch.separator", "What stands between records.")
    .default("\n")
    .group("Batching");
const RETRIES: Setting = Setting::int(
    "max.retries",
    "How often a request is tried again before the task fails. Without it, until the other side is \
     back.",
)
.or_nothing()
.between(0, i32::MAX as i64)
.group("Delivery");
const BACKOFF: Setting =
    Setting::int("retry.backoff.ms", "How long to wait after a failure before the next try.")
        .default("3000")
        .between(0, 86_400_000)
        .group("Delivery");
const TIMEOUT: Setting = Setting::int("http.timeout", "The seconds that an answer may take.")
    .default("30")
    .between(1, 86_400)
    .importance(Importance::Low)
    .group("Timeout");

pub(super) const ALL: &[Setting] = &[
    URL,
    LOGIN,
    AUTHORIZATION,
    CONTENT_TYPE,
    HEADERS,
    TOKEN_URL,
    CLIENT,
    SECRET,
    MODE,
    SCOPE,
    PROPERTY,
    TRUSTSTORE,
    TRUSTSTORE_PASSWORD,
    BATCHING,
    SIZE,
    PREFIX,
    SUFFIX,
    SEPARATOR,
    RETRIES,
    BACKOFF,
    TIMEOUT,
];

pub(super) fn read(settings: &Settings) -> Result<Plan, SettingError> {
    let (address, user) = Address::read(&URL, settings.required(&URL)?, false)?;
    let login = match settings.required(&LOGIN)?.to_ascii_lowercase().as_str() {
        "static" => Login::Header(needed(settings, &AUTHORIZATION, "static")?.to_owned()),
        "oauth2" => Login::OAuth(oauth(settings)?),
        _ => user.map_or(Login::None, |(user, password)| Login::basic(&user, &password)),
    };
    let mut headers = headers(&HEADERS, settings.list(&HEADERS)?.into_iter())?;
    if let Some(kind) = settings.text(&CONTENT_TYPE)? {
        headers.retain(|(name, _)| name != "content-type");
        headers.push(("content-type".to_owned(), kind.trim().to_owned()));
    }
    let batch = match settings.boolean(&BATCHING)? {
        false => Batch::single(),
        true => Batch {
            size: usize::try_from(settings.integer(&SIZE)?).unwrap_or(1),
            prefix: settings.required(&PREFIX)?.to_owned(),
            separator: settings.required(&SEPARATOR)?.to_owned(),
            suffix: settings.required(&SUFFIX)?.to_owned(),
        },
    };
    Ok(Plan {
        address,
        tls: tls_settings(settings, ""),
        method: Method::POST,
        headers,
        login,
        limit: Duration::from_secs(settings.integer(&TIMEOUT)?.unsigned_abs()),
        retries: RetryPlan::read(settings, &RETRIES, &BACKOFF)?,
        format: Format::TextOrJson,
        batch,
        nulls: Nulls::Refuse,
        refusals: Refusals::Report,
    })
}

/// Returns a setting that a kind of login needs.
pub(super) fn needed<'a>(
    settings: &'a Settings,
    setting: &'a Setting,
    login: &str,
) -> Result<&'a str, SettingError> {
    let value = settings.text(setting)?.filter(|value| !value.trim().is_empty());
    let missing =
        || SettingError::new(setting.name, format!("is missing; the login {login} needs it"));
    value.ok_or_else(missing)
}

fn oauth(settings: &Settings) -> Result<ClientCredentials, SettingError> {
    let needed = |setting| needed(settings, setting, "oauth2");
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
