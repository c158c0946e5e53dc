//! The table of settings that affect statements, and their values for one request.

use std::collections::BTreeMap;
use std::sync::Arc;

use sorting::CollectMap as _;
use sql_format::FormatKind;

use crate::error::{Result, reject, suggestion};

const STREAMS_PREFIX: &str = "ksql.streams.";

#[derive(Debug)]
pub struct Setting {
    pub name: &'static str,
    pub default: Option<&'static str>,
    pub doc: &'static str,
    values: Values,
}

#[derive(Clone, Copy, Debug)]
enum Values {
    Boolean,
    /// An integer that is not negative.
    Count,
    Text,
    Format,
    OneOf(&'static [&'static str]),
}

macro_rules! settings {
    ($($constant:ident $name:literal $values:expr, $default:expr, $doc:literal;)*) => {
        $(pub(crate) const $constant: Setting =
            Setting { name: $name, default: $default, doc: $doc, values: $values };)*
        pub const SETTINGS: &[Setting] = &[$($constant),*];
    };
}

settings! {
    OFFSET_RESET "ksql.streams.auto.offset.reset" Values::OneOf(&["earliest", "latest", "none"]), None,
        "Where a new query starts to read. By default, tables are read from the beginning and streams from the end.";
    TOPIC_PREFIX "ksql.output.topic.name.prefix" Values::Text, Some(""),
        "Prefix of the topic that CREATE ... AS SELECT creates when it has no KAFKA_TOPIC.";
    KEY_FORMAT "ksql.persistence.default.format.key" Values::Format, Some("KAFKA"),
        "Key format of a stream or table that specifies none.";
    VALUE_FORMAT "ksql.persistence.default.format.value" Values::Format, None,
        "Value format of a stream or table that specifies none.";
    WRAP_SINGLE_VALUES "ksql.persistence.wrap.single.values" Values::Boolean, None,
        "Default of WRAP_SINGLE_VALUE, for formats that support both forms.";
    COLLECT_LIST_LIMIT "ksql.functions.collect_list.limit" Values::Count, None,
        "Maximum number of elements that COLLECT_LIST keeps. By default, more than 1,000 are an error.";
    COLLECT_SET_LIMIT "ksql.functions.collect_set.limit" Values::Count, None,
        "Maximum number of elements that COLLECT_SET keeps. By default, more than 1,000 are an error.";
    FAIL_ON_DESERIALIZATION "ksql.fail.on.deserialization.error" Values::Boolean, None,
        "Whether a record that cannot be deserialized fails the query, as it does by default. With false, it is logged and skipped.";
    _FAIL_ON_PRODUCTION "ksql.fail.on.production.error" Values::Boolean, Some("true"),
        "Whether a result that cannot be serialized or produced fails the query, instead of being logged and skipped.";
    CREATE_OR_REPLACE "ksql.create.or.replace.enabled" Values::Boolean, Some("true"),
        "Whether CREATE OR REPLACE is allowed.";
    HEADER_COLUMNS "ksql.headers.columns.enabled" Values::Boolean, Some("true"),
        "Whether new streams and tables may have HEADERS and HEADER columns.";
    INSERT_VALUES "ksql.insert.into.values.enabled" Values::Boolean, Some("true"),
        "Whether INSERT INTO ... VALUES is allowed.";
    SOURCE_TABLES "ksql.source.table.materialization.enabled" Values::Boolean, Some("true"),
        "Whether CREATE SOURCE TABLE is allowed.";
    PULL_QUERIES "ksql.pull.queries.enable" Values::Boolean, Some("true"),
        "Whether pull queries are allowed.";
    STREAM_PULL_QUERIES "ksql.query.pull.stream.enabled" Values::Boolean, Some("true"),
        "Whether pull queries on streams are allowed.";
    TABLE_SCAN "ksql.query.pull.table.scan.enabled" Values::Boolean, Some("true"),
        "Whether a pull query may scan a table. If the server disables this, a request cannot enable it.";
    RANGE_SCAN "ksql.query.pull.range.scan.enabled" Values::Boolean, Some("true"),
        "Whether a pull query may select a range of STRING keys even if table scans are disabled.";
    _PULL_INTERPRETER "ksql.query.pull.interpreter.enabled" Values::Boolean, Some("true"),
        "No effect: all queries use the same expression evaluator.";
    PUSH_V2 "ksql.query.push.v2.enabled" Values::Boolean, Some("false"),
        "Whether a filter and projection of a persistent query's newest results is reported as a scalable push query.";
    _PUSH_V2_REGISTRY "ksql.query.push.v2.registry.installed" Values::Boolean, Some("false"),
        "No effect: scalable push queries need no preparation.";
    IDLE_TIMEOUT "ksql.query.idle.timeout.ms" Values::Count, None,
        "After this time without input, a query's stream time follows the clock, so its windows close. The default of IDLE TIMEOUT. Not in ksqlDB.";
    REPARTITION_SOURCES "ksql.query.repartition.sources" Values::OneOf(&["auto", "always", "never"]), Some("auto"),
        "Whether a new query repartitions a source that already has the key it needs. With auto, it does if producers may spell or partition the key differently. Not in ksqlDB.";
    TRANSIENT_STATE_BYTES "ksql.query.transient.state.max.bytes" Values::Count, Some("268435456"),
        "Maximum memory for the state, sorted rows and unsent rows of one push or pull query. A request can only lower it. Not in ksqlDB.";
}

/// The server's settings with the overrides of a request.
///
/// Names that do not start with `ksql.`, and those that start with `ksql.streams.`, are properties
/// of Kafka Streams and its clients. They are passed on unchecked.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// By their full name, for Streams properties too.
    server: Arc<BTreeMap<String, String>>,
    overrides: BTreeMap<String, String>,
}

impl Settings {
    /// Reads the server's configuration.
    ///
    /// # Errors
    /// A name is unknown or a value is invalid.
    pub fn server(pairs: impl IntoIterator<Item = (String, String)>) -> Result<Self> {
        let server = pairs.into_iter().map(checked).collect::<Result<_>>()?;
        Ok(Settings { server: Arc::new(server), overrides: BTreeMap::new() })
    }

    /// Adds overrides, of ALTER SYSTEM or of a request.
    ///
    /// # Errors
    /// A name is unknown, a value is invalid, or it would lift a limit of the server.
    pub fn with(&self, pairs: impl IntoIterator<Item = (String, String)>) -> Result<Self> {
        let mut settings = self.clone();
        for pair in pairs {
            let (name, value) = checked(pair)?;
            settings.overrides.insert(name, value);
        }
        if !settings.overrides.is_empty() {
            settings.check_limits()?;
        }
        Ok(settings)
    }

    fn check_limits(&self) -> Result<()> {
        let server = Settings { server: Arc::clone(&self.server), overrides: BTreeMap::new() };
        let switches = [
            CREATE_OR_REPLACE,
            HEADER_COLUMNS,
            INSERT_VALUES,
            SOURCE_TABLES,
            PULL_QUERIES,
            STREAM_PULL_QUERIES,
            TABLE_SCAN,
        ];
        for switch in &switches {
            if self.is_on(switch) && !server.is_on(switch) {
                reject!("Cannot override property '{}': the server disables it.", switch.name);
            }
        }
        let limit = &TRANSIENT_STATE_BYTES;
        if self.count(limit) > server.count(limit) {
            reject!("Cannot override property '{}' with more than the server allows.", limit.name);
        }
        Ok(())
    }

    /// Returns whether the name is in [`SETTINGS`], or could be a Streams property.
    pub fn is_known(name: &str) -> bool {
        let name = full_name(name.to_owned());
        name.starts_with(STREAMS_PREFIX) || find(&name).is_some()
    }

    /// Returns the Streams properties of server and request, without their prefix.
    pub fn streams_properties(&self) -> BTreeMap<String, String> {
        streams_properties(self.server.iter().chain(&self.overrides))
    }

    /// Returns every setting of [`SETTINGS`] with its value and description.
    pub fn list(&self) -> Vec<(&'static str, Option<&str>, &'static str)> {
        SETTINGS.iter().map(|setting| (setting.name, self.text(setting), setting.doc)).collect()
    }

    /// Returns what a command stores: the value of each setting, so that neither another node's
    /// configuration nor a later default changes the statement's meaning, and the Streams properties
    /// of the request only, since the server's may be secret or differ between nodes.
    pub(crate) fn stored(&self) -> BTreeMap<String, String> {
        let values = SETTINGS
            .iter()
            .filter_map(|setting| Some((setting.name.to_owned(), self.text(setting)?.to_owned())));
        self.overrides.clone().into_iter().chain(values).collect_map()
    }

    pub(crate) fn from_stored(overrides: BTreeMap<String, String>) -> Self {
        Settings { server: Arc::default(), overrides }
    }

    pub(crate) fn text(&self, setting: &Setting) -> Option<&str> {
        let given = self.overrides.get(setting.name).or_else(|| self.server.get(setting.name));
        given.map(String::as_str).or(setting.default)
    }

    pub(crate) fn is_overridden(&self, setting: &Setting) -> bool {
        self.overrides.contains_key(setting.name)
    }

    pub(crate) fn boolean(&self, setting: &Setting) -> Option<bool> {
        self.text(setting).map(|text| text == "true")
    }

    pub(crate) fn is_on(&self, setting: &Setting) -> bool {
        self.boolean(setting) == Some(true)
    }

    /// Returns the memory limit of one query that is not persistent.
    pub(crate) fn transient_bytes_max(&self) -> usize {
        self.count(&TRANSIENT_STATE_BYTES).and_then(|max| max.try_into().ok()).unwrap_or(usize::MAX)
    }

    pub(crate) fn count(&self, setting: &Setting) -> Option<i64> {
        self.text(setting)?.parse().ok()
    }
}

pub(crate) fn streams_properties<'a>(
    pairs: impl IntoIterator<Item = (&'a String, &'a String)>,
) -> BTreeMap<String, String> {
    let unprefixed = |(name, value): (&String, &String)| {
        Some((name.strip_prefix(STREAMS_PREFIX)?.to_owned(), value.clone()))
    };
    pairs.into_iter().filter_map(unprefixed).collect_map()
}

fn find(name: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.name == name)
}

fn full_name(name: String) -> String {
    if name.starts_with("ksql.") { name } else { format!("{STREAMS_PREFIX}{name}") }
}

/// Returns the full name and the value in its normal form.
fn checked((name, value): (String, String)) -> Result<(String, String)> {
    let name = full_name(name);
    let Some(setting) = find(&name) else {
        if name.starts_with(STREAMS_PREFIX) {
            return Ok((name, value));
        }
        let hint = suggestion(&name, SETTINGS.iter().map(|setting| setting.name));
        reject!(
            "Not recognizable as ksql, streams, consumer, or producer property: '{name}'.{hint}"
        );
    };
    let folded = value.trim().to_ascii_lowercase();
    let (is_valid, expected) = match setting.values {
        Values::Text => return Ok((name, value)),
        Values::Format => return Ok((name, FormatKind::parse(value.trim())?.name().to_owned())),
        Values::Boolean => (folded == "true" || folded == "false", "true or false".to_owned()),
        Values::Count => {
            (folded.parse::<i64>().is_ok_and(|n| n >= 0), "an integer of at least 0".to_owned())
        }
        Values::OneOf(names) => (names.contains(&&*folded), format!("one of {}", names.join(", "))),
    };
    if !is_valid {
        reject!("Invalid value {value} for configuration {name}: expected {expected}");
    }
    Ok((name, folded))
}
