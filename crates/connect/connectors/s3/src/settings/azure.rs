//! The settings for Azure Blob Storage.

use connector::{Compat, Importance, Setting, SettingError, Settings};
use connector_io::tls_settings;
use object_storage::cloud::{AzureConnection, AzureSecret, Host, Location, Service};

use super::{Config, aiven, compression, confluent, endpoint, optional, size};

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
    let AzureConnection { account, secret, server, subdomain } = AzureConnection::parse(text)
        .map_err(|reason| SettingError::new(A_CONNECTION.name, reason))?;
    let endpoint = endpoint::normalize(A_CONNECTION.name, &server, subdomain)?;
    let account = (&A_CONNECTION, account);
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
