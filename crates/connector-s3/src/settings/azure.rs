//! The settings for Azure Blob Storage.

use connector::{Compat, Importance, Setting, SettingError, Settings};
use connector_io::tls_settings;

use super::{Config, aiven, compression, confluent, endpoint, optional, size};
use crate::store::{AzureSecret, Host, Location, Service};

const fn text(name: &'static str, documentation: &'static str) -> Setting {
    Setting::string(name, documentation).not_empty().importance(Importance::High).group("Azure")
}

const ACCOUNT: Setting = text("azblob.account.name", "Name of the storage account.");
const KEY: Setting = Setting::password("azblob.account.key", "Access key of the storage account.")
    .not_empty()
    .importance(Importance::High)
    .group("Azure");
const CONTAINER: Setting =
    text("azblob.container.name", "Container to write to.").default("default");
const STORE_URL: Setting =
    Setting::string("store.url", "Blob endpoint URL. Defaults to that of the account in Azure.")
        .or_nothing()
        .group("Azure");
const BLOCK: Setting = Setting::int("azblob.block.size", "Block size of large blobs, in bytes.")
    .default("26214400")
    .between(5_242_880, 104_857_600)
    .group("Azure");
const COMPRESSION: Setting = confluent::compression_type("az.compression.type");
const LEVEL: Setting = confluent::compression_level("az.compression.level");

pub(crate) const CONFLUENT: &[Setting] =
    &[ACCOUNT, KEY, CONTAINER, STORE_URL, BLOCK, COMPRESSION, LEVEL];

pub(crate) const CONFLUENT_COMPAT: &[Compat] = &[
    Compat::harmless("azblob.retry.*"),
    Compat::harmless("azblob.connection.timeout.ms"),
    Compat::rejected("azblob.proxy.*", "set the variable HTTPS_PROXY instead"),
    Compat::rejected("azblob.credentials.*", "set azblob.account.key instead"),
];

const A_CONNECTION: Setting = Setting::password(
    "azure.storage.connection.string",
    "Connection string with an AccountKey or a SharedAccessSignature.",
)
.not_empty()
.importance(Importance::High)
.group("Azure");
const A_CONTAINER: Setting = text("azure.storage.container.name", "Container to write to.");

pub(crate) const AIVEN: &[Setting] = &[A_CONNECTION, A_CONTAINER, aiven::PREFIX];

pub(crate) const AIVEN_COMPAT: &[Compat] =
    &[Compat::harmless("azure.retry.backoff.*"), Compat::harmless("azure.user.agent")];

/// Reads the settings of Confluent's sink.
pub(crate) fn confluent(settings: &Settings, _: Host<'_>) -> Result<Config, SettingError> {
    let account = settings.required(&ACCOUNT)?.trim();
    let endpoint = match optional(settings, &STORE_URL)? {
        Some(url) => endpoint::normalize(STORE_URL.name, url, None)?,
        None => endpoint::normalize(ACCOUNT.name, "blob.core.windows.net", Some(account))?,
    };
    let secret = AzureSecret::AccountKey(settings.required(&KEY)?.trim().to_owned());
    let location = location(settings, &CONTAINER, endpoint, (&ACCOUNT, account), secret)?;
    let compression = compression(settings, &COMPRESSION, settings.integer(&LEVEL)?)?;
    confluent::config(settings, location, compression, size(settings, &BLOCK)?)
}

/// Reads the settings of Aiven's sink.
pub(crate) fn aiven(settings: &Settings, _: Host<'_>) -> Result<Config, SettingError> {
    let text = settings.required(&A_CONNECTION)?;
    let get = |name: &str| {
        let mut pairs = text.split(';').filter_map(|pair| pair.trim().split_once('='));
        pairs.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    };
    let wrong = |reason| Err(SettingError::new(A_CONNECTION.name, reason));
    let account = get("AccountName");
    let secret = match (account.and_then(|_| get("AccountKey")), get("SharedAccessSignature")) {
        (Some(key), _) => AzureSecret::AccountKey(key.to_owned()),
        (None, Some(token)) => AzureSecret::SharedAccessSignature(token.to_owned()),
        (None, None) => return wrong("needs AccountName and AccountKey, or SharedAccessSignature"),
    };
    let endpoint = match (get("BlobEndpoint"), account) {
        (Some(url), _) => endpoint::normalize(A_CONNECTION.name, url, None)?,
        (None, Some(_)) => {
            let scheme = get("DefaultEndpointsProtocol").unwrap_or("https");
            let suffix = get("EndpointSuffix").unwrap_or("core.windows.net");
            endpoint::normalize(A_CONNECTION.name, &format!("{scheme}://blob.{suffix}"), account)?
        }
        (None, None) => return wrong("needs BlobEndpoint or AccountName"),
    };
    // A shared access signature does not depend on the name.
    let account = (&A_CONNECTION, account.unwrap_or("unnamed"));
    let location = location(settings, &A_CONTAINER, endpoint, account, secret)?;
    aiven::config(settings, location, &aiven::PREFIX)
}

fn location(
    settings: &Settings,
    container: &Setting,
    endpoint: String,
    (source, account): (&Setting, &str),
    secret: AzureSecret,
) -> Result<Location, SettingError> {
    if account.is_empty() || !account.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Err(SettingError::new(source.name, "needs an account name of letters and digits"));
    }
    Ok(Location {
        endpoint,
        bucket: settings.required(container)?.trim().to_owned(),
        service: Service::Azure { account: account.to_owned(), secret },
        tls: tls_settings(settings, ""),
        proxy: None,
    })
}
