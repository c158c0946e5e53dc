//! The settings of both families, and what they mean here.

use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};
use connector_io::{
    Auth, Endpoint, RetryPolicy, TRUSTSTORE, TRUSTSTORE_PASSWORD, read_proxy, tls_settings,
};

use crate::config::{Config, Handling, Ids, Nulls, Stream};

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
const LOGICAL_TYPES: Setting = Setting::boolean(
    "logical.types",
    "Whether Debezium's and Avro's dates, timestamps and decimals keep their meaning, instead of \
     becoming integers and structs. If it is not set, they do, except where the index or the sink \
     has the other form already.",
)
.or_nothing()
.importance(Importance::Low)
.group("Data Conversion");
const NULLS: Setting = Setting::string(
    "behavior.on.null.values",
    "How to handle tombstones (records with a null value). The default is `delete` if the record \
     key is the document ID, and otherwise `fail`.",
)
.or_nothing()
.one_of(&["ignore", "delete", "fail"])
.importance(Importance::Low)
.group("Data Conversion");
const MALFORMED: Setting = Setting::string(
    "behavior.on.malformed.documents",
    "How to handle documents that the server cannot parse or map. `fail` sends them to the dead \
     letter queue or fails the task, depending on errors.tolerance.",
)
.default("fail")
.one_of(&["ignore", "warn", "report", "fail"])
.importance(Importance::Low)
.group("Data Conversion");
const VERSION: Setting = Setting::string(
    "external.version.header",
    "Header that holds the external document version. Defaults to using the record's timestamp \
     and offset.",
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
const STREAM_TYPE: Setting = Setting::string(
    "data.stream.type",
    "Type of the data stream, such as logs or metrics: the first part of its name.",
)
.default("none")
.not_empty()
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
const STREAM_NAMESPACE: Setting = Setting::string(
    "data.stream.namespace",
    "Namespace of the data stream: the third part of its name, which may contain ${topic}.",
)
.default("${topic}")
.not_empty()
.importance(Importance::Low)
.group("Data Stream");
const CONFLICTS: Setting = Setting::string(
    "behavior.on.version.conflict",
    "How to handle a document that exists with a later version, from another partition or header. \
     `report` and `fail` follow errors.tolerance.",
)
.default("ignore")
.one_of(&["ignore", "warn", "report", "fail"])
.importance(Importance::Low)
.group("Data Conversion");
const DROP_INVALID: Setting = Setting::boolean(
    "drop.invalid.message",
    "Whether to log and skip records that cannot become a document, such as those without a key.",
)
.default("false")
.importance(Importance::Low)
.group("Data Conversion");
const GENERATED_IDS: Setting = Setting::boolean(
    "use.autogenerated.ids",
    "Whether the server generates the IDs of inserted documents. A retry may then duplicate them.",
)
.default("false")
.importance(Importance::Low)
.group("Data Conversion");
const RESOURCE_DOC: &str = "Kind of the existing resources to write to, which are never created.";
const EXTERNAL_KIND: Setting = Setting::string("external.resource.usage", RESOURCE_DOC)
    .default("DISABLED")
    .one_of(&["DISABLED", "INDEX", "DATASTREAM", "ALIAS_INDEX", "ALIAS_DATASTREAM"])
    .group("Data Conversion");
const EXISTING_KIND: Setting = Setting::string("existing.resource.type", RESOURCE_DOC)
    .default("none")
    .one_of(&["none", "index", "index_alias"])
    .group("Data Conversion");
const EXTERNAL: Setting = Setting::list(
    "topic.to.external.resource.mapping",
    "The existing resource of each topic, as topic:resource pairs.",
)
.or_nothing()
.group("Data Conversion");
const EXISTING: Setting = Setting { name: "topic.to.existing.resource.mapping", ..EXTERNAL };
const PROTOCOL: Setting =
    Setting::string("elastic.security.protocol", "With SSL, every URL must use https.")
        .default("PLAINTEXT")
        .one_of(&["PLAINTEXT", "SSL"])
        .group("Connector");
const PROXY_HOST: Setting =
    Setting::string("proxy.host", "Host name of an HTTP proxy.").default("").group("Proxy");
const PROXY_PORT: Setting =
    Setting::int("proxy.port", "Port of the proxy.").default("8080").group("Proxy");
const PROXY_USER: Setting =
    Setting::string("proxy.username", "User name for the proxy.").default("").group("Proxy");
const PROXY_PASSWORD: Setting =
    Setting::password("proxy.password", "Password for the proxy.").or_nothing().group("Proxy");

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
    LOGICAL_TYPES,
    NULLS,
    MALFORMED,
    VERSION,
    METHOD,
    STREAM_TYPE,
    STREAM_DATASET,
    STREAM_NAMESPACE,
    STREAM_TIME,
    DROP_INVALID,
    GENERATED_IDS,
    EXTERNAL_KIND,
    EXTERNAL,
    PROTOCOL,
    PROXY_HOST,
    PROXY_PORT,
    PROXY_USER,
    PROXY_PASSWORD,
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
    LOGICAL_TYPES,
    NULLS,
    MALFORMED,
    INDEX_METHOD,
    INDICES,
    CONFLICTS,
    DROP_INVALID,
    EXISTING_KIND,
    EXISTING,
];

pub(super) fn elasticsearch(settings: &Settings) -> Result<Config, SettingError> {
    let stream = stream(settings)?;
    let version = settings.required(&VERSION)?.trim();
    let upsert = settings.required(&METHOD)?.eq_ignore_ascii_case("upsert");
    // A data stream only grows: with keys as ids it would take the first document of each.
    let ids = match stream.is_some() || settings.boolean(&KEYLESS)? {
        _ if settings.boolean(&GENERATED_IDS)? && !upsert => Ids::None,
        true => Ids::Place,
        false => Ids::Key,
    };
    let indices = resources(settings, &EXTERNAL_KIND, &EXTERNAL)?;
    let config = Config {
        version_header: (!version.is_empty()).then(|| version.to_owned()),
        upsert,
        stream,
        is_external: !indices.is_empty(),
        indices,
        proxy: read_proxy(
            settings,
            (&PROXY_HOST, &PROXY_PORT),
            Some((&PROXY_USER, &PROXY_PASSWORD)),
        )?,
        ..common(settings, ids, "elastic.https.")?
    };
    let wants_tls = settings.required(&PROTOCOL)?.eq_ignore_ascii_case("ssl");
    if wants_tls && config.nodes.iter().any(|node| !node.secure) {
        return Err(SettingError::new(
            URL.name,
            "must use https when elastic.security.protocol is SSL",
        ));
    }
    Ok(config)
}

fn stream(settings: &Settings) -> Result<Option<Stream>, SettingError> {
    let kind = settings.required(&STREAM_TYPE)?.to_ascii_lowercase();
    let is_external = settings.required(&EXTERNAL_KIND)?.to_ascii_lowercase().ends_with("stream");
    let missing = |setting: &Setting, other: &Setting| {
        Err(SettingError::new(setting.name, format!("is required when {} is set", other.name)))
    };
    let name = match (kind.as_str(), settings.required(&STREAM_DATASET)?.trim()) {
        ("none", "") if is_external => "${topic}".to_owned(),
        ("none", "") => return Ok(None),
        ("none", _) => return missing(&STREAM_TYPE, &STREAM_DATASET),
        (_, "") => return missing(&STREAM_DATASET, &STREAM_TYPE),
        (kind, dataset) => format!("{kind}-{dataset}-{}", settings.required(&STREAM_NAMESPACE)?),
    };
    let time_fields = settings.list(&STREAM_TIME)?.into_iter().map(str::to_owned).collect();
    Ok(Some(Stream { name, time_fields }))
}

/// Reads which existing index, alias or data stream each topic goes to.
fn resources(
    settings: &Settings,
    kind: &Setting,
    mapping: &Setting,
) -> Result<Vec<(String, String)>, SettingError> {
    let word = settings.required(kind)?.to_ascii_lowercase();
    let pairs = pairs(settings, mapping)?;
    if ["disabled", "none"].contains(&word.as_str()) == pairs.is_empty() {
        Ok(pairs)
    } else {
        Err(SettingError::new(mapping.name, format!("must be set together with {}", kind.name)))
    }
}

fn pairs(settings: &Settings, setting: &Setting) -> Result<Vec<(String, String)>, SettingError> {
    let pairs = settings.list(setting)?.into_iter().map(|pair| {
        let (topic, index) = pair.split_once(':').ok_or_else(|| {
            SettingError::new(setting.name, format!("contains {pair:?}, which is missing a colon"))
        })?;
        Ok((topic.trim().to_owned(), index.trim().to_owned()))
    });
    pairs.collect()
}

fn handling(settings: &Settings, setting: &Setting) -> Result<Handling, SettingError> {
    Ok(match settings.required(setting)?.to_ascii_lowercase().as_str() {
        "ignore" => Handling::Ignore,
        "warn" => Handling::Warn,
        _ => Handling::Report,
    })
}

pub(super) fn opensearch(settings: &Settings) -> Result<Config, SettingError> {
    let ids = match settings.required(&ID_STRATEGY)?.to_ascii_lowercase().as_str() {
        _ if !settings.boolean(&KEYLESS)? => Ids::Key,
        "none" => Ids::None,
        "record.key" => Ids::Key,
        _ => Ids::Place,
    };
    let existing = resources(settings, &EXISTING_KIND, &EXISTING)?;
    let has_own_tls = settings.values().keys().any(|name| name.starts_with("connection.ssl."));
    Ok(Config {
        upsert: settings.required(&INDEX_METHOD)?.eq_ignore_ascii_case("upsert"),
        is_external: !existing.is_empty(),
        indices: [existing, pairs(settings, &INDICES)?].concat(),
        conflicts: handling(settings, &CONFLICTS)?,
        ..common(settings, ids, if has_own_tls { "connection." } else { "" })?
    })
}

/// Reads what both families have.
fn common(settings: &Settings, ids: Ids, tls_prefix: &str) -> Result<Config, SettingError> {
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
        has_logical_types: settings
            .given(LOGICAL_TYPES.name)
            .map(|_| settings.boolean(&LOGICAL_TYPES))
            .transpose()?,
        nulls: settings.text(&NULLS)?.map(|word| match word.to_ascii_lowercase().as_str() {
            "ignore" => Nulls::Ignore,
            "delete" => Nulls::Delete,
            _ => Nulls::Refuse,
        }),
        malformed: handling(settings, &MALFORMED)?,
        conflicts: Handling::Ignore,
        invalid: if settings.boolean(&DROP_INVALID)? { Handling::Warn } else { Handling::Report },
        proxy: None,
        is_external: false,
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
        let text = if text.contains("://") {
            text.to_owned()
        } else {
            format!("http{}://{text}", if secure { "s" } else { "" })
        };
        let (node, user) = Endpoint::parse(&URL, &text)?;
        if node.target.contains('?') {
            return Err(SettingError::new(URL.name, "must not have a query string"));
        }
        nodes.push(node);
        auth = auth.or(user);
    }
    if nodes.is_empty() {
        Err(SettingError::new(URL.name, "must list at least one URL"))
    } else {
        Ok((nodes, auth))
    }
}
