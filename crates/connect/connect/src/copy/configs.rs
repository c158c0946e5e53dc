//! Writes a copy into the configs of its connectors, and reads it back from them.

use std::collections::BTreeMap;

use connector::names::{ESCAPES, Escaping, UNESCAPED, escaped_name};
use web::url::{encode, encode_but};

use super::address::{Address, location};
use super::iceberg::{COMMIT_INTERVAL, LOADING_INTERVAL_MS};
use super::{COPY, CopiedTable, DatabaseCopy, System, setting, sink_name, source_name};
use crate::Properties;

pub(super) const CLASS: &str = "connector.class";
pub(super) const TABLES: &str = "table.include.list";
/// The target's schema or namespace for the tables that a later run adds.
pub(super) const SCHEMA: &str = "ottla.copy.schema";
pub(super) const HIDDEN_COLUMNS: &str = "column.exclude.list";
/// It is `none` in a copy without a target.
const TARGET: &str = "ottla.copy.target";
const PUBLICATION_MODE: &str = "publication.autocreate.mode";
pub(super) const SLOT: &str = "slot.name";
pub(super) const PUBLICATION: &str = "publication.name";
pub(super) const HISTORY: &str = "schema.history.internal.kafka.topic";
const GROUPS: &str = "topic.creation.groups";
const JDBC_URL: &str = "connection.url";
const JDBC_TABLES: &str = "topics.to.tables.mapping";
const CLICKHOUSE_TABLES: &str = "topic2TableMap";
const JDBC: &str = "io.debezium.connector.jdbc.JdbcSinkConnector";
const CLICKHOUSE: &str = "com.clickhouse.kafka.connect.ClickHouseSinkConnector";
pub(super) const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";
const RECORD_BYTES_MAX: &str = "16777216";

/// Until a new copy has [chosen](super::format) Avro for its values.
const CONVERTERS: &[(&str, &str)] = &[
    ("key.converter", JSON),
    ("key.converter.replace.null.with.default", "false"),
    ("value.converter", JSON),
    ("value.converter.replace.null.with.default", "false"),
];
const SOURCE_DEFAULTS: &[(&str, &str)] = &[
    (ESCAPES, "true"),
    ("snapshot.mode", "when_needed"),
    ("converge.enabled", "true"),
    ("verify.interval.ms", "86400000"),
    ("column.propagate.source.type", ".*"),
    ("producer.override.compression.type", "lz4"),
    // A sink can follow migrations only in one partition.
    ("topic.creation.default.partitions", "1"),
    ("topic.creation.default.replication.factor", "-1"),
];
const POSTGRES_DEFAULTS: &[(&str, &str)] = &[
    (PUBLICATION_MODE, "filtered"),
    ("publish.via.partition.root", "true"),
    // Debezium's defaults turn months into microseconds, and drop columns of other types.
    ("interval.handling.mode", "string"),
    ("include.unknown.datatypes", "true"),
];
const MYSQL_DEFAULTS: &[(&str, &str)] =
    &[("bigint.unsigned.handling.mode", "precise"), ("include.schema.changes", "false")];
pub(super) const JDBC_DEFAULTS: &[(&str, &str)] = &[
    (CLASS, JDBC),
    ("insert.mode", "upsert"),
    ("primary.key.mode", "record_key"),
    ("delete.enabled", "true"),
    ("truncate.enabled", "true"),
    ("quote.identifiers", "true"),
    ("schema.evolution", "full"),
];
const CLICKHOUSE_DEFAULTS: &[(&str, &str)] = &[
    (CLASS, CLICKHOUSE),
    ("ssl", "false"),
    ("debeziumCDCEnabled", "true"),
    ("schema.evolution", "full"),
];

pub(super) fn set(config: &mut Properties, pairs: &[(&str, &str)]) {
    config.extend(pairs.iter().map(|it| (it.0.to_owned(), it.1.to_owned())));
}

pub(super) fn set_given(config: &mut Properties, name: &str, value: Option<&str>) {
    config.extend(value.map(|it| (name.to_owned(), it.to_owned())));
}

pub(super) fn append(config: &mut Properties, name: &str, item: &str) {
    let list = config.entry(name.to_owned()).or_default();
    if !list.is_empty() {
        list.push(',');
    }
    list.push_str(item);
}

pub(super) fn items<'a>(config: &'a Properties, name: &str) -> Vec<&'a str> {
    setting(config, name).split(',').map(str::trim).filter(|it| !it.is_empty()).collect()
}

/// An empty list is not stored.
pub(super) fn set_list(config: &mut Properties, name: &str, list: &[String]) {
    if list.is_empty() {
        config.shift_remove(name);
    } else {
        config.insert(name.to_owned(), list.join(","));
    }
}

fn remove_items(config: &mut Properties, name: &str, is_removed: impl Fn(&str) -> bool) {
    let kept = items(config, name).into_iter().filter(|it| !is_removed(it));
    let kept: Vec<String> = kept.map(str::to_owned).collect();
    set_list(config, name, &kept);
}

/// The regular expression for exactly this name.
pub(super) fn literal(name: &str) -> String {
    let escape = |sign: char| ".^$*+?()[]{}|\\,".contains(sign).then_some('\\');
    name.chars().flat_map(|sign| escape(sign).into_iter().chain([sign])).collect()
}

fn source_class(system: System) -> &'static str {
    match system {
        System::MySql => "io.debezium.connector.mysql.MySqlConnector",
        System::MariaDb => "io.debezium.connector.mariadb.MariaDbConnector",
        _ => "io.debezium.connector.postgresql.PostgresConnector",
    }
}

pub(super) fn source_system(source: &Properties) -> System {
    let mut others = [System::MySql, System::MariaDb].into_iter();
    others.find(|it| source_class(*it) == setting(source, CLASS)).unwrap_or(System::Postgres)
}

fn source_database(source: &Properties) -> String {
    match source_system(source) {
        System::Postgres => setting(source, "database.dbname").to_owned(),
        _ => setting(source, "database.include.list").replace('\\', ""),
    }
}

/// What qualifies a table that is named alone.
pub(super) fn default_schema(source: &Properties) -> String {
    match source_system(source) {
        System::Postgres => "public".to_owned(),
        _ => source_database(source),
    }
}

pub(super) fn target_system(source: &Properties, sink: Option<&Properties>) -> Option<System> {
    match sink {
        Some(sink) if setting(sink, CLASS) == CLICKHOUSE => Some(System::ClickHouse),
        Some(_) => Some(System::Postgres),
        None if setting(source, TARGET) == "none" => Some(System::Topics),
        None => source.keys().any(|it| it.ends_with(".iceberg.table")).then_some(System::Iceberg),
    }
}

/// There is nothing to verify then.
pub(super) fn set_no_target(source: &mut Properties) {
    set(source, &[(TARGET, "none"), ("verify.interval.ms", "0")]);
}

pub(super) fn set_publication(source: &mut Properties, name: &str) {
    set(source, &[(PUBLICATION, name), (PUBLICATION_MODE, "disabled")]);
}

/// The publication, if an administrator has made it.
pub(super) fn foreign_publication(source: &Properties) -> Option<&String> {
    source
        .get(PUBLICATION)
        .filter(|_| setting(source, PUBLICATION_MODE).eq_ignore_ascii_case("disabled"))
}

/// A source without a login and tables. `random` keeps its slot or server ID apart from that of an
/// equally named copy in another cluster or tenant.
pub(super) fn new_source(name: &str, at: &Address, random: u64) -> Properties {
    let (mut config, random) = (Properties::new(), random >> 33);
    set(&mut config, &[("name", &source_name(name)), (COPY, name), ("topic.prefix", name)]);
    set(&mut config, &[(CLASS, source_class(at.system)), ("database.hostname", &at.host)]);
    set(&mut config, &[("database.port", &at.port.to_string())]);
    if at.system == System::Postgres {
        let slot = format!("ottla_{}_{random:08x}", name.replace(['.', '-'], "_"));
        set(&mut config, &[("database.dbname", &at.database), (SLOT, &slot), (PUBLICATION, &slot)]);
        set(&mut config, POSTGRES_DEFAULTS);
    } else {
        set(&mut config, &[("database.include.list", &literal(&at.database))]);
        set(&mut config, &[("database.server.id", &random.max(1).to_string())]);
        set(&mut config, &[(HISTORY, &format!("{name}.schema-history"))]);
        set(&mut config, MYSQL_DEFAULTS);
    }
    set(&mut config, SOURCE_DEFAULTS);
    set(&mut config, CONVERTERS);
    config
}

pub(super) fn escaping(source: &Properties) -> Escaping {
    Escaping::read(|name| source.get(name).map(String::as_str))
}

/// Has a copy of an earlier release escape the topics of further tables.
pub(super) fn begin_escaping(source: &mut Properties, copied: &[CopiedTable]) {
    if source.contains_key(ESCAPES) {
        return;
    }
    let kept = copied.iter().filter(|it| !it.source.is_ascii()).map(|it| escaped_name(&it.source));
    set_list(source, UNESCAPED, &Vec::from_iter(kept));
    set(source, &[(ESCAPES, "true")]);
}

pub(super) fn allow_large_rows(source: &mut Properties) {
    set(source, &[("producer.override.max.request.size", RECORD_BYTES_MAX)]);
    set(source, &[("topic.creation.default.max.message.bytes", RECORD_BYTES_MAX)]);
}

/// What the address leaves out stays as it is.
pub(super) fn set_source_login(config: &mut Properties, at: &Address) {
    set(config, &[("database.user", &at.user)]);
    set_given(config, "database.password", at.password.as_deref());
    if at.system == System::Postgres {
        set_given(config, "database.sslmode", at.tls.as_deref());
        set_given(config, "database.sslrootcert", at.root_certificate.as_deref());
        set_given(config, "database.channelBinding", at.channel_binding.as_deref());
    } else {
        let mode = at.tls.as_deref().map(|mode| match mode {
            "prefer" => "preferred",
            "require" => "required",
            other => other,
        });
        set_given(config, "database.ssl.mode", mode);
        set_given(config, "database.ssl.truststore", at.root_certificate.as_deref());
    }
}

/// A sink without a login and tables.
pub(super) fn new_sink(name: &str, at: &Address) -> Properties {
    let mut config = Properties::new();
    set(&mut config, &[("name", &sink_name(name)), (COPY, name)]);
    if at.system == System::Postgres {
        set(&mut config, JDBC_DEFAULTS);
    } else {
        set(&mut config, CLICKHOUSE_DEFAULTS);
        set(&mut config, &[("hostname", &at.host), ("port", &at.port.to_string())]);
        set(&mut config, &[("database", &at.database)]);
    }
    set(&mut config, CONVERTERS);
    config
}

/// What the address leaves out stays as it is.
pub(super) fn set_sink_login(config: &mut Properties, at: &Address) {
    let root = at.root_certificate.as_deref();
    if at.system == System::ClickHouse {
        set(config, &[("username", &at.user)]);
        set_given(config, "password", at.password.as_deref());
        set_given(config, "ssl", at.tls.as_deref());
        set_parameter(config, "jdbcConnectionProperties", "sslrootcert", root);
        return;
    }
    set(config, &[("connection.username", &at.user)]);
    set_given(config, "connection.password", at.password.as_deref());
    if !config.contains_key(JDBC_URL) {
        let location = location(&at.host, &at.port.to_string(), &at.database);
        set(config, &[(JDBC_URL, &format!("jdbc:postgresql://{location}"))]);
    }
    set_parameter(config, JDBC_URL, "sslmode", at.tls.as_deref().map(encode).as_deref());
    let binding = at.channel_binding.as_deref().map(encode);
    set_parameter(config, JDBC_URL, "channelBinding", binding.as_deref());
    let root = root.map(|path| encode_but(path, b"/"));
    set_parameter(config, JDBC_URL, "sslrootcert", root.as_deref());
}

/// Sets one parameter in the query of the setting `key`. The others keep their values and order.
fn set_parameter(config: &mut Properties, key: &str, name: &str, value: Option<&str>) {
    let Some(value) = value else { return };
    let stored = setting(config, key).trim();
    // ClickHouse's properties are only a query, whose question mark is optional.
    let whole = if key == JDBC_URL { (stored, "") } else { ("", stored) };
    let (start, query) = stored.split_once('?').unwrap_or(whole);
    let new = format!("{name}={value}");
    let mut parameters: Vec<&str> = query
        .split('&')
        .filter(|it| !it.is_empty())
        .map(|it| if it.split('=').next() == Some(name) { new.as_str() } else { it })
        .collect();
    if !parameters.contains(&new.as_str()) {
        parameters.push(&new);
    }
    let merged = format!("{start}?{}", parameters.join("&"));
    config.insert(key.to_owned(), merged);
}

pub(super) fn add_to_source(config: &mut Properties, table: &CopiedTable, target: System) {
    append(config, TABLES, &literal(&table.source));
    if target != System::Iceberg {
        return;
    }
    let group = table.topic.replace('.', "_");
    append(config, GROUPS, &group);
    let mut settings = topic_settings(config, table, target);
    set(&mut settings, &[("include", &literal(&table.topic))]);
    config
        .extend(settings.into_iter().map(|it| (format!("topic.creation.{group}.{}", it.0), it.1)));
}

/// The settings of a table's topic, apart from its compaction.
pub(super) fn topic_settings(
    source: &Properties,
    table: &CopiedTable,
    target: System,
) -> Properties {
    let mut settings = Properties::new();
    if target == System::Iceberg {
        set(&mut settings, &[(COMMIT_INTERVAL, LOADING_INTERVAL_MS)]);
    }
    for (name, value) in source {
        match name.strip_prefix("topic.creation.default.") {
            None | Some("partitions" | "replication.factor") => {}
            Some(name) => set(&mut settings, &[(name, value)]),
        }
    }
    if target == System::Iceberg {
        set(&mut settings, &[("iceberg.enable", "true"), ("iceberg.table", &table.target)]);
        for part in ["key", "value"] {
            let is_json = setting(source, &format!("{part}.converter")).ends_with("JsonConverter");
            let format = if is_json { "json" } else { "registry" };
            set(&mut settings, &[(&format!("iceberg.{part}.format"), format)]);
        }
    }
    settings
}

pub(super) fn add_to_sink(config: &mut Properties, table: &CopiedTable) {
    let CopiedTable { topic, target, .. } = table;
    append(config, "topics", topic);
    if setting(config, CLASS) == CLICKHOUSE {
        let name = target.rsplit('.').next().unwrap_or_default();
        append(config, CLICKHOUSE_TABLES, &format!("{topic}={name}"));
    } else {
        append(config, JDBC_TABLES, &format!("{topic}:{target}"));
    }
}

pub(super) fn has_table(source: &Properties, table: &CopiedTable) -> bool {
    items(source, TABLES).contains(&literal(&table.source).as_str())
}

pub(super) fn has_topic(sink: &Properties, table: &CopiedTable) -> bool {
    items(sink, "topics").contains(&table.topic.as_str())
}

pub(super) fn remove_from_source(config: &mut Properties, table: &CopiedTable) {
    remove_items(config, TABLES, |it| it.replace('\\', "") == table.source);
    let group = table.topic.replace('.', "_");
    remove_items(config, GROUPS, |it| it == group);
    let prefix = format!("topic.creation.{group}.");
    config.retain(|name, _| !name.starts_with(&prefix));
}

pub(super) fn remove_from_sink(config: &mut Properties, table: &CopiedTable) {
    for list in ["topics", JDBC_TABLES, CLICKHOUSE_TABLES] {
        remove_items(config, list, |it| it.split([':', '=']).next() == Some(&table.topic));
    }
}

impl DatabaseCopy {
    /// `None` if the sink is missing.
    pub(crate) fn target_system(&self) -> Option<System> {
        target_system(&self.source, self.sink.as_deref())
    }

    pub(crate) fn tables(&self) -> Vec<CopiedTable> {
        let mut mapped = self.sink_tables();
        let escaping = escaping(&self.source);
        let table = |pattern: &str| {
            let source = pattern.replace('\\', "");
            let topic = escaping.topic(setting(&self.source, "topic.prefix"), &source);
            let of_iceberg = format!("topic.creation.{}.iceberg.table", topic.replace('.', "_"));
            let target = match self.sink {
                Some(_) => mapped.remove(topic.as_str()),
                None => self.source.get(&of_iceberg).cloned(),
            };
            CopiedTable { target: target.unwrap_or_default(), source, topic }
        };
        items(&self.source, TABLES).into_iter().map(table).collect()
    }

    /// By topic.
    fn sink_tables(&self) -> BTreeMap<&str, String> {
        let mut tables = BTreeMap::new();
        let Some(sink) = &self.sink else { return tables };
        for (topic, table) in
            items(sink, JDBC_TABLES).into_iter().filter_map(|it| it.split_once(':'))
        {
            tables.insert(topic, table.to_owned());
        }
        let database = setting(sink, "database");
        for (topic, table) in
            items(sink, CLICKHOUSE_TABLES).into_iter().filter_map(|it| it.split_once('='))
        {
            tables.insert(topic, format!("{database}.{table}"));
        }
        tables
    }

    /// Has the form of [`Address::shown`].
    pub(super) fn source_url(&self) -> String {
        let get = |name: &str| setting(&self.source, name);
        let database = source_database(&self.source);
        let location = location(get("database.hostname"), get("database.port"), &database);
        format!("{}://{location}", source_system(&self.source).scheme())
    }

    /// Has the form of [`Address::shown`]; `None` if the sink is missing.
    pub(super) fn target_url(&self) -> Option<String> {
        let scheme = self.target_system()?.scheme();
        let Some(sink) = &self.sink else { return Some(scheme.to_owned()) };
        let get = |name: &str| setting(sink, name);
        let location = match get(JDBC_URL).split_once("://") {
            // Somebody has added a login.
            Some((_, rest)) if rest.contains('@') => String::new(),
            Some((_, rest)) => rest.split('?').next().unwrap_or_default().to_owned(),
            None => location(get("hostname"), get("port"), get("database")),
        };
        Some(format!("{scheme}://{location}"))
    }
}
