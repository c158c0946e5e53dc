//! The settings `topic.*`: which tables the records of a topic are written to, and how.

use connector::{SettingError, Settings};
use scylla::statement::Consistency;

use crate::mapping::{self, Mapped};

/// What a text may mean in `topic.T.codec.*`; only these are supported.
const CODECS: [(&str, &str); 6] = [
    ("locale", "en_US"),
    ("timeZone", "UTC"),
    ("timestamp", "CQL_TIMESTAMP"),
    ("date", "ISO_LOCAL_DATE"),
    ("time", "ISO_LOCAL_TIME"),
    ("unit", "MILLISECONDS"),
];

const CONSISTENCY: [(&str, Consistency); 9] = [
    ("ANY", Consistency::Any),
    ("ONE", Consistency::One),
    ("TWO", Consistency::Two),
    ("THREE", Consistency::Three),
    ("QUORUM", Consistency::Quorum),
    ("ALL", Consistency::All),
    ("LOCAL_QUORUM", Consistency::LocalQuorum),
    ("EACH_QUORUM", Consistency::EachQuorum),
    ("LOCAL_ONE", Consistency::LocalOne),
];

/// Nanoseconds of Java's units.
const UNITS: [(&str, i128); 7] = [
    ("NANOSECONDS", 1),
    ("MICROSECONDS", 1_000),
    ("MILLISECONDS", 1_000_000),
    ("SECONDS", 1_000_000_000),
    ("MINUTES", 60_000_000_000),
    ("HOURS", 3_600_000_000_000),
    ("DAYS", 86_400_000_000_000),
];

/// What becomes of the records of a topic in one table.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    pub(crate) topic: String,
    pub(crate) keyspace: String,
    pub(crate) name: String,
    pub(crate) mapping: Vec<Mapped>,
    /// The name of the setting, for errors.
    pub(crate) setting: String,
    pub(crate) consistency: Consistency,
    /// Seconds.
    pub(crate) ttl: Option<i64>,
    ttl_unit: i128,
    timestamp_unit: i128,
    pub(crate) null_is_unset: bool,
    pub(crate) deletes: bool,
    /// A statement of the user's own.
    pub(crate) query: Option<String>,
}

/// Reads all settings `topic.TOPIC.KEYSPACE.TABLE.*`. A topic's name may have dots.
pub(crate) fn tables(settings: &Settings) -> Result<Vec<Table>, SettingError> {
    let wrong = |name: &str, reason: String| Err(SettingError::new(name, reason));
    let mut tables = Vec::new();
    for (name, value) in settings.values() {
        let Some(rest) = name.strip_prefix("topic.") else { continue };
        let parts: Vec<&str> = rest.rsplitn(4, '.').collect();
        let codec = CODECS.iter().find(|(known, _)| parts.starts_with(&[known, "codec"]));
        match (codec, &*parts) {
            (Some((_, only)), _) if *only == value.trim() => {}
            (Some((_, only)), _) => return wrong(name, format!("supports only the value {only}")),
            (None, ["mapping", table, keyspace, topic]) => {
                tables.push(Table::read(settings, [topic, keyspace, table])?);
            }
            (None, [part, table, keyspace, topic]) if OF_TABLES.contains(part) => {
                let mapping = format!("topic.{topic}.{keyspace}.{table}.mapping");
                if settings.given(&mapping).is_none() {
                    return wrong(name, format!("has no effect, because {mapping} is not set"));
                }
            }
            _ => {
                let known = OF_TABLES.join(", ");
                let reason = format!(
                    "must have the form topic.TOPIC.KEYSPACE.TABLE.SETTING, where SETTING is one \
                     of mapping, {known}"
                );
                return wrong(name, reason);
            }
        }
    }
    if tables.is_empty() {
        let reason = "is required; it maps fields to columns, such as id=key, name=value.name";
        return wrong("topic.TOPIC.KEYSPACE.TABLE.mapping", reason.to_owned());
    }
    Ok(tables)
}

/// The settings of a table beside its mapping.
const OF_TABLES: [&str; 7] = [
    "consistencyLevel",
    "ttl",
    "ttlTimeUnit",
    "timestampTimeUnit",
    "nullToUnset",
    "deletesEnabled",
    "query",
];

impl Table {
    fn read(settings: &Settings, names: [&str; 3]) -> Result<Self, SettingError> {
        let [topic, keyspace, name] = names;
        let full = |part: &str| format!("topic.{topic}.{keyspace}.{name}.{part}");
        let given = |part: &str| settings.given(&full(part)).map(str::trim);
        let wrong = |part: &str, reason: String| SettingError::new(full(part), reason);
        let flag = |part: &str| match given(part).unwrap_or("true") {
            value if value.eq_ignore_ascii_case("true") => Ok(true),
            value if value.eq_ignore_ascii_case("false") => Ok(false),
            value => Err(wrong(part, format!("must be true or false, not {value:?}"))),
        };
        let unit = |part: &str, usual: &str| {
            one_of(&UNITS, given(part).unwrap_or(usual)).map_err(|reason| wrong(part, reason))
        };
        let ttl = given("ttl").unwrap_or("-1").parse::<i64>();
        let ttl = ttl.map_err(|_| wrong("ttl", "must be an integer".to_owned()))?;
        let ttl_unit = unit("ttlTimeUnit", "SECONDS")?;
        let consistency = one_of(&CONSISTENCY, given("consistencyLevel").unwrap_or("LOCAL_ONE"));
        let mapping = mapping::read(given("mapping").unwrap_or_default());
        let query = given("query").filter(|query| !query.is_empty()).map(str::to_owned);
        Ok(Table {
            topic: topic.to_owned(),
            keyspace: unquoted(keyspace),
            name: unquoted(name),
            mapping: mapping.map_err(|reason| wrong("mapping", reason))?,
            setting: full("mapping"),
            consistency: consistency.map_err(|reason| wrong("consistencyLevel", reason))?,
            ttl: (ttl >= 0).then(|| converted(ttl, ttl_unit, SECOND)),
            ttl_unit,
            timestamp_unit: unit("timestampTimeUnit", "MICROSECONDS")?,
            null_is_unset: flag("nullToUnset")?,
            deletes: flag("deletesEnabled")? && query.is_none(),
            query,
        })
    }

    /// The seconds of a value that is mapped to `__ttl`.
    pub(crate) fn ttl_seconds(&self, value: i64) -> i64 {
        converted(value, self.ttl_unit, SECOND)
    }

    /// The microseconds of a value that is mapped to `__timestamp`.
    pub(crate) fn timestamp_micros(&self, value: i64) -> i64 {
        converted(value, self.timestamp_unit, 1_000)
    }
}

const SECOND: i128 = 1_000_000_000;

fn converted(value: i64, from: i128, to: i128) -> i64 {
    i64::try_from(i128::from(value) * from / to).unwrap_or(i64::MAX)
}

fn one_of<T: Copy>(known: &[(&str, T)], value: &str) -> Result<T, String> {
    let found = known.iter().find(|(name, _)| name.eq_ignore_ascii_case(value));
    found.map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
        format!("is {value:?}, but must be one of {}", names.join(", "))
    })
}

/// A name as it is in Cassandra; quotes are allowed, not needed.
fn unquoted(name: &str) -> String {
    let inner = name.strip_prefix('"').and_then(|name| name.strip_suffix('"'));
    inner.map_or_else(|| name.to_owned(), |inner| inner.replace("\"\"", "\""))
}
