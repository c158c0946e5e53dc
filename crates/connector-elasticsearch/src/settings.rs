//! The settings of both families, and what they mean here.

use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};
use connector_io::{
    Auth, Endpoint, RetryPolicy, TRUSTSTORE, TRUSTSTORE_PASSWORD, TlsSettings, tls_settings,
};

/// What a task does.
#[derive(Clone)]
pub(crate) struct Config {
    /// Nodes of one cluster; the next one is asked when one is away.
    pub(crate) nodes: Vec<Endpoint>,
    pub(crate) auth: Auth,
    /// For nodes with TLS.
    pub(crate) tls: TlsSettings,
    pub(crate) timeout: Duration,
    pub(crate) retries: RetryPolicy,
    pub(crate) compress: bool,
    pub(crate) batch_records: usize,
    pub(crate) batch_bytes: usize,
    pub(crate) ids: Ids,
    /// Topics whose keys are ignored, whatever `ids` says.
    pub(crate) keyless: Vec<String>,
    pub(crate) ignore_schemas: bool,
    pub(crate) schemaless: Vec<String>,
    pub(crate) compact_maps: bool,
    pub(crate) nulls: Nulls,
    /// What is done with documents that are refused.
    pub(crate) malformed: Malformed,
    /// The header that has the version of a document, instead of the record's offset.
    pub(crate) version_header: Option<String>,
    pub(crate) upsert: bool,
    pub(crate) indices: Vec<(String, String)>,
    pub(crate) stream: Option<Stream>,
}

/// What the id of a document is made of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ids {
    Key,
    /// `topic+partition+offset`.
    Place,
    /// The server makes one.
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Nulls {
    Ignore,
    Delete,
    Refuse,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Malformed {
    Ignore,
    Warn,
    Report,
}

/// A data stream, whose documents need a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stream {
    /// What stands before the topic in its name.
    pub(crate) prefix: String,
    /// Fields that have the time; the first that is there counts.
    pub(crate) time_fields: Vec<String>,
}

const URL: Setting = Setting::list(
    "connection.url",
    "Comma-separated URLs of the cluster's nodes, such as http://localhost:9200.",
)
.not_empty()
.importance(Importance::High)
.group("Connector");
const USER: Setting = Setting::string("connection.username", "User name for authentication.")
    .or_nothing()
    .group("Connector");
const PASSWORD: Setting = Setting::password("connection.password", "Password for authentication.")
    .or_nothing()
    .group("Connector");
const RECORDS: Setting =
    Setting::int("batch.size", "Maximum number of documents in a bulk request.")
        .default("2000")
        .between(1, 1_000_000)
        .group("Connector");
const BYTES: Setting = Setting::long(
    "bulk.size.bytes",
    "Maximum size of a bulk request, in bytes. -1 means no limit.",
)
.default("5242880")
.between(-1, i32::MAX as i64)
.importance(Importance::Low)
.group("Connector");
const RETRIES: Setting = Setting::int(
    "max.retries",
    "Maximum number of retries before the task fails. Unlimited if not set.",
)
.or_nothing()
.between(0, i32::MAX as i64)
.importance(Importance::Low)
.group("Connector");
const BACKOFF: Setting =
    Setting::long("retry.backoff.ms", "Minimum delay before a retry, in milliseconds.")
        .default("100")
        .between(0, 86_400_000)
        .importance(Importance::Low)
        .group("Connector");
const COMPRESS: Setting =
    Setting::boolean("connection.compression", "Whether to compress requests with gzip.")
        .default("false")
        .importance(Importance::Low)
        .group("Connector");
const TIMEOUT: Setting = Setting::int("read.timeout.ms", "Request timeout, in milliseconds.")
    .default("30000")
    .between(1, 604_800_000)
    .importance(Importance::Low)
    .group("Connector");
const KEYLESS: Setting = Setting::boolean(
    "key.ignore",
    "Whether to build document IDs from topic, partition and offset instead of the record key.",
)
.default("false")
.importance(Importance::High)
.group("Data Conversion");
const KEYLESS_TOPICS: Setting = Setting::list(
    "topic.key.ignore",
    "Topics whose record keys are ignored regardless of key.ignore.",
)
.or_nothing()
.importance(Importance::Low)
.group("Data Conversion");
const ID_STRATEGY: Setting = Setting::string(
    "key.ignore.id.strategy",
    "How document IDs are built when keys are ignored. With `none`, the server generates them.",
)
.default("topic.partition.offset")
.one_of(&["none", "record.key", "topic.partition.offset"])
.importance(Importance::Low)
.group("Data Conversion");
const SCHEMALESS: Setting = Setting::boolean(
    "schema.ignore",
    "Whether to rely on dynamic mapping instead of creating a mapping from the record schema.",
)
.default("false")
.importance(Importance::Low)
.group("Data Conversion");
const SCHEMALESS_TOPICS: Setting = Setting::list(
    "topic.schema.ignore",
    "Topics whose schemas are ignored regardless of schema.ignore.",
)
.or_nothing()
.importance(Importance::Low)
.group("Data Conversion");
const COMPACT: Setting = Setting::boolean(
    "compact.map.entries",
    "Whether to write maps with string keys as JSON objects instead of arrays of key-value pairs.",
)
.default("true")
.importance(Importance::Low)
.group("Data Conversion");
const NULL_DOC: &str = "How to handle tombstones (records with a null value).";
const NULLS_FAIL: Setting = Setting::string("behavior.on.null.values", NULL_DOC)
    .default("fail")
    .one_of(&["ignore", "delete", "fail"])
    .importance(Importance::Low)
    .group("Data Conversion");
const NULLS_IGNORE: Setting = NULLS_FAIL.default("ignore");
const MALFORMED: Setting = Setting::string(
    "behavior.on.malformed.documents",
    "How to handle documents that the server rejects. `fail` sends them to the dead letter queue \
     or fails the task, depending on errors.tolerance.",
)
.default("fail")
.one_of(&["ignore", "warn", "fail"])
.importance(Importance::Low)
.group("Data Conversion");
const VERSION: Setting = Setting::string(
    "external.version.header",
    "Header that holds the external document version. Defaults to using the record offset.",
)
.default("")
.importance(Importance::Low)
.group("Data Conversion");
const METHOD_DOC: &str = "Whether a record replaces the document with its ID, or updates only the \
                          fields it contains (upsert).";
const METHOD: Setting = Setting::string("write.method", METHOD_DOC)
    .default("INSERT")
    .one_of(&["INSERT", "UPSERT"])
    .importance(Importance::Low)
    .group("Data Conversion");
const INDEX_METHOD: Setting = Setting::string("index.write.method", METHOD_DOC)
    .default("insert")
    .one_of(&["insert", "upsert"])
    .importance(Importance::Low)
    .group("Data Conversion");
const INDICES: Setting = Setting::list(
    "topic.index.map",
    "Topic-to-index mapping, as topic:index pairs. Other topics use the index of the same name.",
)
.or_nothing()
.importance(Importance::Low)
.group("Data Conversion");
const STREAM_TYPE: Setting =
    Setting::string("data.stream.type", "Type of the data stream: the first part of its name.")
        .default("none")
        .one_of(&["logs", "metrics", "none"])
        .importance(Importance::Low)
        .group("Data Stream");
const STREAM_DATASET: Setting = Setting::string(
    "data.stream.dataset",
    "Dataset of the data stream: the second part of its name, before the topic.",
)
.default("")
.importance(Importance::Low)
.group("Data Stream");
const STREAM_TIME: Setting = Setting::list(
    "data.stream.timestamp.field",
    "Fields to take the document's @timestamp from. Defaults to the record timestamp.",
)
.or_nothing()
.importance(Importance::Low)
.group("Data Stream");

const ELASTIC_TRUSTSTORE: Setting =
    Setting { name: "elastic.https.ssl.truststore.location", ..TRUST };
const ELASTIC_TRUSTSTORE_PASSWORD: Setting =
    Setting { name: "elastic.https.ssl.truststore.password", ..TRUST_PASSWORD };
const TRUST: Setting = TRUSTSTORE.group("Connector");
const TRUST_PASSWORD: Setting = TRUSTSTORE_PASSWORD.group("Connector");

pub(super) const ELASTICSEARCH: &[Setting] = &[
    URL,
    USER,
    PASSWORD,
    ELASTIC_TRUSTSTORE,
    ELASTIC_TRUSTSTORE_PASSWORD,
    RECORDS,
    BYTES,
    RETRIES,
    BACKOFF,
    COMPRESS,
    TIMEOUT,
    KEYLESS,
    KEYLESS_TOPICS,
    SCHEMALESS,
    SCHEMALESS_TOPICS,
    COMPACT,
    NULLS_FAIL,
    MALFORMED,
    VERSION,
    METHOD,
    STREAM_TYPE,
    STREAM_DATASET,
    STREAM_TIME,
];

pub(super) const OPENSEARCH: &[Setting] = &[
    URL,
    USER,
    PASSWORD,
    TRUST,
    TRUST_PASSWORD,
    RECORDS,
    BYTES,
    RETRIES,
    BACKOFF,
    COMPRESS,
    TIMEOUT,
    KEYLESS,
    KEYLESS_TOPICS,
    ID_STRATEGY,
    SCHEMALESS,
    SCHEMALESS_TOPICS,
    COMPACT,
    NULLS_IGNORE,
    MALFORMED,
    INDEX_METHOD,
    INDICES,
];

/// Settings of Confluent's sink that ask for what is not there.
const NOT_SUPPORTED: &[(&str, &str)] = &[
    ("proxy.host", "proxies are not supported"),
    ("kerberos.user.principal", "Kerberos authentication is not supported"),
    ("upsert.script", "scripts are not supported"),
    (
        "data.stream.enabled",
        "this class does not support data streams; use \
         io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
    ),
];

pub(super) fn elasticsearch(settings: &Settings) -> Result<Config, SettingError> {
    let kind = settings.required(&STREAM_TYPE)?.to_ascii_lowercase();
    let dataset = settings.required(&STREAM_DATASET)?.trim();
    let stream = match (kind.as_str(), dataset) {
        ("none", "") => None,
        ("none", _) => {
            return Err(SettingError::new(
                STREAM_TYPE.name,
                "is required when data.stream.dataset is set",
            ));
        }
        (_, "") => {
            return Err(SettingError::new(
                STREAM_DATASET.name,
                "is required when data.stream.type is set",
            ));
        }
        (kind, dataset) => Some(Stream {
            prefix: format!("{kind}-{dataset}-"),
            time_fields: settings.list(&STREAM_TIME)?.into_iter().map(str::to_owned).collect(),
        }),
    };
    let version = settings.required(&VERSION)?.trim();
    // A data stream only grows: with keys as ids it would take the first document of each.
    let ids = match stream.is_some() || settings.boolean(&KEYLESS)? {
        true => Ids::Place,
        false => Ids::Key,
    };
    Ok(Config {
        version_header: (!version.is_empty()).then(|| version.to_owned()),
        upsert: settings.required(&METHOD)?.eq_ignore_ascii_case("upsert"),
        stream,
        ..common(settings, ids, "elastic.https.", &NULLS_FAIL)?
    })
}

pub(super) fn opensearch(settings: &Settings) -> Result<Config, SettingError> {
    let ids = match settings.required(&ID_STRATEGY)?.to_ascii_lowercase().as_str() {
        _ if !settings.boolean(&KEYLESS)? => Ids::Key,
        "none" => Ids::None,
        "record.key" => Ids::Key,
        _ => Ids::Place,
    };
    let indices = settings.list(&INDICES)?.into_iter().map(|pair| {
        let (topic, index) = pair.split_once(':').ok_or_else(|| {
            SettingError::new(INDICES.name, format!("contains {pair:?}, which is missing a colon"))
        })?;
        Ok((topic.trim().to_owned(), index.trim().to_owned()))
    });
    Ok(Config {
        upsert: settings.required(&INDEX_METHOD)?.eq_ignore_ascii_case("upsert"),
        indices: indices.collect::<Result<_, _>>()?,
        ..common(settings, ids, "", &NULLS_IGNORE)?
    })
}

/// Reads what both families have.
fn common(
    settings: &Settings,
    ids: Ids,
    tls_prefix: &str,
    nulls: &Setting,
) -> Result<Config, SettingError> {
    for (name, reason) in NOT_SUPPORTED {
        let given = settings.given(name).map(str::trim);
        if given.is_some_and(|value| !["", "false"].contains(&value)) {
            return Err(SettingError::new(*name, *reason));
        }
    }
    let word = |setting| settings.required(setting).map(str::to_ascii_lowercase);
    let topics = |setting| -> Result<Vec<String>, SettingError> {
        Ok(settings.list(setting)?.into_iter().map(str::to_owned).collect())
    };
    let (nodes, user) = nodes(settings)?;
    let auth = match (settings.text(&USER)?, settings.text(&PASSWORD)?) {
        (Some(user), Some(password)) => Auth::basic(user, password),
        _ => user.map_or(Auth::None, |(user, password)| Auth::basic(&user, &password)),
    };
    Ok(Config {
        nodes,
        auth,
        tls: tls_settings(settings, tls_prefix),
        timeout: Duration::from_millis(settings.integer(&TIMEOUT)?.unsigned_abs()),
        retries: RetryPolicy::read(settings, &RETRIES, &BACKOFF)?,
        compress: settings.boolean(&COMPRESS)?,
        batch_records: usize::try_from(settings.integer(&RECORDS)?).unwrap_or(1),
        batch_bytes: usize::try_from(settings.integer(&BYTES)?).unwrap_or(usize::MAX),
        ids,
        keyless: topics(&KEYLESS_TOPICS)?,
        ignore_schemas: settings.boolean(&SCHEMALESS)?,
        schemaless: topics(&SCHEMALESS_TOPICS)?,
        compact_maps: settings.boolean(&COMPACT)?,
        nulls: match word(nulls)?.as_str() {
            "ignore" => Nulls::Ignore,
            "delete" => Nulls::Delete,
            _ => Nulls::Refuse,
        },
        malformed: match word(&MALFORMED)?.as_str() {
            "ignore" => Malformed::Ignore,
            "warn" => Malformed::Warn,
            _ => Malformed::Report,
        },
        version_header: None,
        upsert: false,
        indices: Vec::new(),
        stream: None,
    })
}

/// Nodes, with user and password if one of their addresses has them.
type Nodes = (Vec<Endpoint>, Option<(String, String)>);

fn nodes(settings: &Settings) -> Result<Nodes, SettingError> {
    let texts = settings.list(&URL)?;
    let secure = texts.iter().any(|text| text.to_ascii_lowercase().starts_with("https://"));
    let (mut nodes, mut auth) = (Vec::new(), None);
    for text in texts {
        let text = match text.contains("://") {
            true => text.to_owned(),
            false => format!("http{}://{text}", if secure { "s" } else { "" }),
        };
        let (node, user) = Endpoint::parse(&URL, &text)?;
        nodes.push(node);
        auth = auth.or(user);
    }
    match nodes.is_empty() {
        true => Err(SettingError::new(URL.name, "must list at least one URL")),
        false => Ok((nodes, auth)),
    }
}

impl Config {
    /// Returns the name of a topic's index or data stream, as the server allows names.
    pub(crate) fn index(&self, topic: &str) -> String {
        if let Some((_, index)) = self.indices.iter().find(|(known, _)| known == topic) {
            return index.clone();
        }
        let lower = topic.to_lowercase();
        if let Some(stream) = &self.stream {
            return format!("{}{}", stream.prefix, shortened(&lower, 100));
        }
        match lower.strip_prefix(['-', '_']).unwrap_or(&lower) {
            "." => "dot".to_owned(),
            ".." => "dotdot".to_owned(),
            index => shortened(index, 255).to_owned(),
        }
    }
}

fn shortened(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}
