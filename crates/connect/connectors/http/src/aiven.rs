//! The settings of Aiven's sink.

use std::time::Duration;

use connector::{Compat, Importance, Setting, SettingError, Settings};
use connector_io::{
    Auth, Method, RetryPolicy, TRUSTSTORE, TRUSTSTORE_PASSWORD, read_proxy, tls_settings,
    token_target,
};
use web::Credentials;
use web::oauth::ClientCredentials;

use super::config::{Batch, Config, Format, Nulls, OnRejection, PROXY_HOST, PROXY_PORT, headers};
use crate::template::UrlTemplate;

const URL: Setting = Setting::string("http.url", "URL to send records to.")
    .not_empty()
    .importance(Importance::High)
    .group("Connection");
const AUTH_TYPE: Setting = Setting::string("http.authorization.type", "Authentication type.")
    .one_of(&["none", "static", "oauth2"])
    .importance(Importance::High)
    .group("Connection")
    .dependents(&["http.headers.authorization"]);
const AUTHORIZATION: Setting = Setting::password(
    "http.headers.authorization",
    "Value of the Authorization header, for the authentication type `static`.",
)
.or_nothing()
.group("Connection");
const CONTENT_TYPE: Setting =
    Setting::string("http.headers.content.type", "Value of the Content-Type header.")
        .or_nothing()
        .group("Connection");
const HEADERS: Setting = Setting::list(
    "http.headers.additional",
    "Additional headers, as comma-separated name:value pairs.",
)
.or_nothing()
.group("Connection");
const TOKEN_URL: Setting =
    Setting::string("oauth2.access.token.url", "URL of the OAuth 2 token endpoint.")
        .or_nothing()
        .group("Connection");
const CLIENT: Setting =
    Setting::string("oauth2.client.id", "OAuth 2 client ID.").or_nothing().group("Connection");
const SECRET: Setting = Setting::password("oauth2.client.secret", "OAuth 2 client secret.")
    .or_nothing()
    .group("Connection");
const MODE: Setting = Setting::string(
    "oauth2.client.authorization.mode",
    "Whether the client ID and secret are sent in a header or as request parameters.",
)
.default("header")
.one_of(&["header", "url"])
.group("Connection");
const SCOPE: Setting = Setting::string("oauth2.client.scope", "OAuth 2 scope to request.")
    .or_nothing()
    .group("Connection");
const PROPERTY: Setting = Setting::string(
    "oauth2.response.token.property",
    "Property of the token response that holds the access token.",
)
.default("access_token")
.group("Connection");
const BATCHING: Setting =
    Setting::boolean("batching.enabled", "Whether to send several records in one request.")
        .default("false")
        .importance(Importance::High)
        .group("Batching");
const SIZE: Setting = Setting::int("batch.max.size", "Maximum number of records in a request.")
    .default("500")
    .between(1, 1_000_000)
    .group("Batching");
const PREFIX: Setting = Setting::string("batch.prefix", "Text before the first record of a batch.")
    .default("")
    .group("Batching");
const SUFFIX: Setting = Setting::string("batch.suffix", "Text after the last record of a batch.")
    .default("\n")
    .group("Batching");
const SEPARATOR: Setting =
    Setting::string("batch.separator", "Separator between the records of a batch.")
        .default("\n")
        .group("Batching");
const RETRIES: Setting = Setting::int(
    "max.retries",
    "Maximum number of retries before the task fails. Unlimited if not set.",
)
.or_nothing()
.between(0, i32::MAX as i64)
.group("Delivery");
const BACKOFF: Setting =
    Setting::int("retry.backoff.ms", "Minimum delay before a retry, in milliseconds.")
        .default("3000")
        .between(0, 86_400_000)
        .group("Delivery");
const TIMEOUT: Setting = Setting::int("http.timeout", "Request timeout, in seconds.")
    .default("30")
    .between(1, 86_400)
    .importance(Importance::Low)
    .group("Timeout");

pub(super) const ALL: &[Setting] = &[
    URL,
    AUTH_TYPE,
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
    PROXY_HOST,
    PROXY_PORT,
];

const STANDARD_OAUTH: &str = "only the standard client credentials grant is implemented";

pub(super) const COMPAT: &[Compat] = &[
    Compat::rejected("http.ssl.trust.all.certs", "name the CA in http.ssl.truststore.location")
        .unless(&["false"]),
    Compat::family("http.ssl.truststore.*"),
    Compat::family("ssl.*"),
    Compat::rejected("decimal.format", "decimals are always JSON numbers").unless(&["NUMERIC"]),
    Compat::rejected("oauth2.grant.type", STANDARD_OAUTH).unless(&["client_credentials"]),
    Compat::rejected("oauth2.request.grant.type.property", STANDARD_OAUTH).unless(&["grant_type"]),
    Compat::rejected("oauth2.request.client.id.property", STANDARD_OAUTH).unless(&["client_id"]),
    Compat::rejected("oauth2.request.client.secret.property", STANDARD_OAUTH)
        .unless(&["client_secret"]),
    Compat::rejected("oauth2.token.renew.on.status.codes", "a token is renewed after status 401")
        .unless(&["401"]),
    Compat::harmless("kafka.retry.backoff.ms"),
];

pub(super) fn read(settings: &Settings) -> Result<Config, SettingError> {
    let (address, user) = UrlTemplate::read(&URL, settings.required(&URL)?, false)?;
    let auth = match settings.required(&AUTH_TYPE)?.to_ascii_lowercase().as_str() {
        "static" => Auth::Header(needed(settings, &AUTHORIZATION, "static")?.to_owned()),
        "oauth2" => Auth::OAuth(oauth(settings)?),
        _ => user.map_or(Auth::None, |(user, password)| Auth::basic(&user, &password)),
    };
    let mut headers = headers(&HEADERS, settings.list(&HEADERS)?.into_iter())?;
    if let Some(kind) = settings.text(&CONTENT_TYPE)? {
        headers.retain(|(name, _)| name != "content-type");
        headers.push(("content-type".to_owned(), kind.trim().to_owned()));
    }
    let batch = if settings.boolean(&BATCHING)? {
        Batch {
            size: usize::try_from(settings.integer(&SIZE)?).unwrap_or(1),
            prefix: settings.required(&PREFIX)?.to_owned(),
            separator: settings.required(&SEPARATOR)?.to_owned(),
            suffix: settings.required(&SUFFIX)?.to_owned(),
        }
    } else {
        Batch::single()
    };
    let has_own_tls = settings.given("http.ssl.truststore.location").is_some();
    Ok(Config {
        address,
        tls: tls_settings(settings, if has_own_tls { "http." } else { "" }),
        proxy: read_proxy(settings, (&PROXY_HOST, &PROXY_PORT), None)?,
        retried: Vec::new(),
        method: Method::POST,
        headers,
        auth,
        timeout: Duration::from_secs(settings.integer(&TIMEOUT)?.unsigned_abs()),
        retries: RetryPolicy::read(settings, &RETRIES, &BACKOFF)?,
        format: Format::TextOrJson,
        batch,
        nulls: Nulls::Refuse("drop it with Filter and the predicate RecordIsTombstone"),
        refusals: OnRejection::Report,
        reports_error_body: false,
    })
}

/// Returns a setting that a kind of login needs.
pub(super) fn needed<'a>(
    settings: &'a Settings,
    setting: &'a Setting,
    auth: &str,
) -> Result<&'a str, SettingError> {
    let value = settings.text(setting)?.filter(|value| !value.trim().is_empty());
    let missing = || {
        SettingError::new(setting.name, format!("is required for the authentication type {auth}"))
    };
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
