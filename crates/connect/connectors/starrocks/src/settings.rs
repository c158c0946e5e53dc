//! The settings of StarRocks' own connector.

use std::time::Duration;

use connector::{Compat, Importance, Setting, SettingError, Settings};
use connector_io::{
    Endpoint, RetryPolicy, TRUSTSTORE, TRUSTSTORE_PASSWORD, TlsSettings, tls_settings,
};

const URL: Setting = Setting::list(
    "starrocks.http.url",
    "HTTP addresses of the frontends, as comma-separated host:port pairs. The default port is \
     8030.",
)
.not_empty()
.importance(Importance::High);
const DATABASE: Setting = Setting::string("starrocks.database.name", "Database to write to.")
    .not_empty()
    .importance(Importance::High);
const USER: Setting = Setting::string("starrocks.username", "User name for authentication.")
    .not_empty()
    .importance(Importance::High);
const PASSWORD: Setting = Setting::password("starrocks.password", "Password for authentication.")
    .default("")
    .importance(Importance::High);
const TABLES: Setting = Setting::list(
    "starrocks.topic2table.map",
    "Topic-to-table mapping, as topic:table pairs. Other topics use the table of the same name.",
)
.or_nothing();
const FORMAT: Setting = Setting::string(
    "sink.properties.format",
    "Load format: json, or csv if each record value is a CSV line. Other `sink.properties.*` \
     settings, such as columns or partial_update, are sent as Stream Load headers.",
)
.default("json")
.one_of(&["json", "csv"]);
const DELIMITER: Setting =
    Setting::string("sink.properties.row_delimiter", "Row delimiter for CSV, such as \\x02.")
        .default("\\n")
        .importance(Importance::Low);
const NULLS: Setting = Setting::string(
    "behavior.on.null.values",
    "How to handle a tombstone or a delete that is not marked with __op. `fail` rejects it.",
)
.default("fail")
.one_of(&["fail", "ignore"]);
const BYTES: Setting = Setting::long("bufferflush.maxbytes", "Maximum size of a load, in bytes.")
    .default("67108864")
    .between(1, 10_737_418_240);
const INTERVAL: Setting = Setting::long(
    "bufferflush.intervalms",
    "How long records are buffered before a load, in milliseconds. StarRocks handles few large \
     loads better than many small ones.",
)
.default("1000")
.between(0, 3_600_000);
const MAX_RETRIES: Setting =
    Setting::int("sink.maxretries", "Maximum number of retries of a load. -1 means unlimited.")
        .default("-1")
        .between(-1, i32::MAX as i64);
const BACKOFF: Setting =
    Setting::long("sink.retry.backoff.ms", "Minimum delay before a retry, in milliseconds.")
        .default("1000")
        .between(0, 3_600_000)
        .importance(Importance::Low);

pub(crate) const ALL: &[Setting] = &[
    URL,
    DATABASE,
    USER,
    PASSWORD,
    TABLES,
    FORMAT,
    DELIMITER,
    NULLS,
    BYTES,
    INTERVAL,
    MAX_RETRIES,
    BACKOFF,
    TRUSTSTORE,
    TRUSTSTORE_PASSWORD,
];

pub(crate) const COMPAT: &[Compat] = &[
    Compat::family("sink.properties.*"),
    Compat::family("ssl.*"),
    Compat::harmless("connect.timeoutms"),
];

/// What a task does.
#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(crate) servers: Vec<Endpoint>,
    /// For servers with TLS.
    pub(crate) tls: TlsSettings,
    pub(crate) database: String,
    pub(crate) user: String,
    pub(crate) password: String,
    tables: Vec<(String, String)>,
    /// What stands between lines of CSV; `None` for JSON.
    pub(crate) delimiter: Option<Vec<u8>>,
    /// Headers of each load.
    pub(crate) properties: Vec<(String, String)>,
    pub(crate) ignores_deletes: bool,
    pub(crate) bytes: usize,
    pub(crate) interval: Duration,
    pub(crate) retries: RetryPolicy,
}

impl Config {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        // StarRocks' own connector separates addresses with semicolons.
        let servers = settings.list(&URL)?.into_iter().flat_map(|text| text.split(';'));
        let servers = servers.map(str::trim).filter(|text| !text.is_empty()).map(|text| {
            let text =
                if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
            let (mut address, _) = Endpoint::parse(&URL, &text)?;
            if address.target != "/" {
                return Err(SettingError::new(URL.name, "must not have a path"));
            }
            if !text.trim_end_matches('/').ends_with(&format!(":{}", address.port)) {
                address.port = 8030;
            }
            Ok(address)
        });
        let servers = servers.collect::<Result<Vec<_>, _>>()?;
        if servers.is_empty() {
            return Err(SettingError::new(URL.name, "must list at least one address"));
        }
        let tables = settings.list(&TABLES)?.into_iter().map(|pair| {
            let wrong = || {
                SettingError::new(
                    TABLES.name,
                    format!("contains {pair:?}, which is not in the form topic:table"),
                )
            };
            let (topic, table) = pair.split_once(':').ok_or_else(wrong)?;
            Ok((topic.trim().to_owned(), table.trim().to_owned()))
        });
        let is_csv = settings.required(&FORMAT)?.eq_ignore_ascii_case("csv");
        let own = settings.values().iter().filter_map(|(name, value)| {
            let name = name.strip_prefix("sink.properties.")?.to_ascii_lowercase();
            Some((name, value.clone())).filter(|(name, _)| name != "format")
        });
        let mut properties: Vec<(String, String)> = own.collect();
        if is_csv {
            properties.push(("format".to_owned(), "csv".to_owned()));
        } else {
            properties.retain(|(name, _)| name != "strip_outer_array");
            let json = [("format", "json"), ("strip_outer_array", "true")];
            properties.extend(json.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        // Otherwise StarRocks stores NULL for a value that does not fit its column.
        if !properties.iter().any(|(name, _)| name == "strict_mode") {
            properties.push(("strict_mode".to_owned(), "true".to_owned()));
        }
        let tries = settings.integer(&MAX_RETRIES)?;
        Ok(Config {
            servers,
            tls: tls_settings(settings, ""),
            database: settings.required(&DATABASE)?.to_owned(),
            user: settings.required(&USER)?.to_owned(),
            password: settings.required(&PASSWORD)?.to_owned(),
            tables: tables.collect::<Result<_, SettingError>>()?,
            delimiter: if is_csv { Some(delimiter(settings.required(&DELIMITER)?)?) } else { None },
            properties,
            ignores_deletes: settings.required(&NULLS)?.eq_ignore_ascii_case("ignore"),
            bytes: usize::try_from(settings.integer(&BYTES)?).unwrap_or(usize::MAX),
            interval: Duration::from_millis(settings.integer(&INTERVAL)?.unsigned_abs()),
            retries: RetryPolicy {
                max_retries: u32::try_from(tries).ok(),
                backoff: Duration::from_millis(settings.integer(&BACKOFF)?.unsigned_abs()),
            },
        })
    }

    /// Whether `sink.properties.columns` says what a delete means.
    pub(crate) fn maps_deletes(&self) -> bool {
        let mut columns = self.properties.iter().filter(|(name, _)| name == "columns");
        columns.any(|(_, list)| list.contains("__op") || list.contains("__deleted"))
    }

    pub(crate) fn table<'a>(&'a self, topic: &'a str) -> &'a str {
        let mapped = self.tables.iter().find(|(known, _)| known == topic);
        mapped.map_or(topic, |(_, table)| table)
    }
}

/// Reads `\n` or bytes such as `\x02\x03`.
fn delimiter(text: &str) -> Result<Vec<u8>, SettingError> {
    let Some(digits) = text.strip_prefix("\\x") else {
        return Ok(text
            .replace("\\n", "\n")
            .replace("\\r", "\r")
            .replace("\\t", "\t")
            .into_bytes());
    };
    let bytes = digits.split("\\x").map(|digits| u8::from_str_radix(digits, 16));
    bytes.collect::<Result<_, _>>().map_err(|_| {
        SettingError::new(
            DELIMITER.name,
            format!("is {text:?}, but must be hexadecimal bytes such as \\x02"),
        )
    })
}
