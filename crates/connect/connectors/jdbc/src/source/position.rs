//! How far a table was read, and the query for what comes after.

use connector::JsonObject;

use super::horizon::Limit;
use super::settings::{Mode, SourceConfig};
use crate::dialect::Dialect;
use crate::table::TableName;
use crate::written::timestamp;
use crate::zone::Zone;

/// The values of the last row that was read, in the columns that the task follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) counter: Option<i64>,
    /// In microseconds since 1970.
    pub(crate) time: Option<i64>,
}

impl Position {
    /// Reads an offset, as Confluent's and Aiven's connectors store it.
    pub(crate) fn read(offset: &JsonObject) -> Self {
        let number = |name: &str| offset.get(name).and_then(serde_json::Value::as_i64);
        let time = number("timestamp").map(|ms| {
            let in_second = number("timestamp_nanos").map(|nanos| nanos / 1_000);
            match in_second {
                Some(micros) => ms.div_euclid(1_000).saturating_mul(1_000_000) + micros,
                None => ms.saturating_mul(1_000),
            }
        });
        Position { counter: number("incrementing"), time }
    }

    pub(crate) fn offset(self) -> JsonObject {
        let mut offset = JsonObject::new();
        if let Some(counter) = self.counter {
            offset.insert("incrementing".to_owned(), counter.into());
        }
        if let Some(micros) = self.time {
            offset.insert("timestamp".to_owned(), micros.div_euclid(1_000).into());
            let nanos = micros.rem_euclid(1_000_000) * 1_000;
            offset.insert("timestamp_nanos".to_owned(), nanos.into());
        }
        offset
    }
}

/// The columns that tell which rows of a table are new.
#[derive(Clone, Debug)]
pub(crate) struct Followed {
    pub(crate) counter: String,
    pub(crate) timestamps: Vec<String>,
    /// Whether the timestamps are MySQL's `TIMESTAMP`, which sessions see in UTC.
    pub(crate) is_utc: bool,
    /// The columns that tell rows with the same timestamp apart.
    pub(crate) identity: Vec<String>,
}

impl SourceConfig {
    /// A table, or else the query of the settings, as it stands after `FROM`.
    pub(crate) fn relation(&self, table: Option<&TableName>) -> String {
        match table {
            Some(table) => self.address.dialect().table(table),
            None => format!("({}) AS read_rows", self.query.as_deref().unwrap_or_default()),
        }
    }
}

/// The rows of a table, or of the query of the settings, after a position.
pub(super) struct Scan<'a> {
    pub(super) config: &'a SourceConfig,
    pub(super) table: Option<&'a TableName>,
    pub(super) position: Position,
    pub(super) followed: &'a Followed,
}

impl Scan<'_> {
    /// What rows are ordered by first: their timestamp, or else their ID.
    pub(super) fn key(&self) -> String {
        let sql = self.config.address.dialect();
        if self.config.follows_time() {
            time(sql, &self.followed.timestamps)
        } else {
            self.counter()
        }
    }

    fn counter(&self) -> String {
        self.config.address.dialect().quote(&self.followed.counter)
    }

    fn zone(&self) -> Zone {
        if self.followed.is_utc { Zone::utc() } else { self.config.zone.clone() }
    }

    pub(super) fn select(&self, list: &str, conditions: &[String]) -> String {
        let select = format!("SELECT {list} FROM {}", self.config.relation(self.table));
        if conditions.is_empty() {
            select
        } else {
            format!("{select} WHERE {}", conditions.join(" AND "))
        }
    }

    pub(super) fn after_position(&self) -> Vec<String> {
        let sql = self.config.address.dialect();
        let key = self.key();
        let known = self.position.time.map(|micros| sql.moment(micros, &self.zone()));
        let after = self.position.counter.map(|number| format!("{} > {number}", self.counter()));
        match (self.config.mode, known, after) {
            (Mode::Incrementing, _, Some(after)) => vec![after],
            (Mode::TimestampIncrementing, Some(known), Some(after)) => {
                vec![format!("({key} > {known} OR ({key} = {known} AND {after}))")]
            }
            (Mode::Timestamp | Mode::TimestampIncrementing, Some(known), _) => {
                vec![format!("{key} > {known}")]
            }
            _ => Vec::new(),
        }
    }

    pub(super) fn conditions(&self, limit: &Limit) -> Vec<String> {
        let sql = self.config.address.dialect();
        let key = self.key();
        let mut conditions = self.after_position();
        conditions.push(match limit.horizon {
            None => "1 = 0".to_owned(),
            Some(id) if self.config.mode == Mode::Incrementing => format!("{key} <= {id}"),
            Some(micros) => format!("{key} < {}", sql.horizon(micros, &self.zone())),
        });
        conditions.extend(limit.uncommitted.as_ref().map(|first| match first.key.parse::<i64>() {
            // MySQL would compare a string with an integer as floats.
            Ok(id) => format!("{key} < {id}"),
            Err(_) => format!("{key} < {}", sql.literal(&first.key)),
        }));
        conditions
    }

    /// The query for the rows up to a limit.
    pub(super) fn query(&self, limit: &Limit) -> String {
        let SourceConfig { mode, query, suffix, .. } = self.config;
        let key = self.key();
        let conditions = self.conditions(limit);
        let select = self.select("*", &conditions);
        let text = match (mode, split_limit(suffix)) {
            (Mode::Bulk, _) => query.clone().unwrap_or_else(|| self.select("*", &[])),
            // The next query starts after the page's last timestamp, so this one needs all its rows.
            (Mode::Timestamp, Some((rows, locking))) => {
                let page = self.select(&format!("{key} AS page_time"), &conditions);
                return format!(
                    "{select} AND {key} <= (SELECT max(page_time) FROM ({page} ORDER BY 1 LIMIT {rows}) \
                     AS limited_rows) ORDER BY {key} {locking}"
                );
            }
            (Mode::Timestamp | Mode::Incrementing, _) => format!("{select} ORDER BY {key}"),
            (Mode::TimestampIncrementing, _) => {
                format!("{select} ORDER BY {key}, {}", self.counter())
            }
        };
        if suffix.is_empty() { text } else { format!("{text} {suffix}") }
    }
}

/// Returns the row count and the locking clause of a suffix that has nothing else.
fn split_limit(suffix: &str) -> Option<(u64, &str)> {
    let suffix = suffix.trim_end().trim_end_matches(';');
    let lower = suffix.to_ascii_lowercase();
    let end = lower.find("for").or_else(|| lower.find("lock")).unwrap_or(lower.len());
    let words: Vec<&str> = lower.get(..end)?.split_whitespace().collect();
    match words.as_slice() {
        ["limit", rows] | ["fetch", "first" | "next", rows, "row" | "rows", "only"] => {
            Some((rows.parse().ok()?, suffix.get(end..)?))
        }
        _ => None,
    }
}

fn time(sql: Dialect, columns: &[String]) -> String {
    let columns: Vec<String> = columns
        .iter()
        .map(|name| {
            let name = sql.quote(name);
            match sql {
                // A file may have times as milliseconds or as texts of several forms.
                Dialect::Sqlite => format!(
                    "strftime('%Y-%m-%d %H:%M:%f', CASE typeof({name}) WHEN 'integer' THEN \
                     {name} / 1000.0 ELSE {name} END, CASE typeof({name}) WHEN 'integer' THEN \
                     'unixepoch' ELSE '+0 days' END)"
                ),
                _ => name,
            }
        })
        .collect();
    match &*columns {
        [one] => one.clone(),
        several => format!("COALESCE({})", several.join(", ")),
    }
}

impl Dialect {
    /// The literal for an instant, to compare with a column whose clock is in `zone`.
    fn moment(self, micros: i64, zone: &Zone) -> String {
        let text = timestamp(zone.local(micros));
        match (self, zone.offset(micros)) {
            (Dialect::Sqlite, _) => format!("'{}'", milliseconds(&text)),
            // The offset tells a timestamptz which of a repeated hour is meant; a timestamp ignores
            // it.
            (Dialect::Postgres, offset) if !zone.is_utc() => {
                let sign = if offset < 0 { "" } else { "+" };
                format!("'{text}{sign}{}'", crate::written::time(offset * 1_000_000))
            }
            _ => format!("'{text}'"),
        }
    }

    /// The literal for the end of a query. When clocks are about to go back, it stays before the
    /// hour that will repeat, since rows with those times are still to come.
    fn horizon(self, micros: i64, zone: &Zone) -> String {
        match self {
            // PostgreSQL takes a timestamp in a repeated hour for the later one.
            Dialect::Postgres => format!("TIMESTAMPTZ '{}+00'", timestamp(micros)),
            Dialect::Mysql => {
                let limit = zone.after_next_transition(micros).unwrap_or(i64::MAX);
                format!("TIMESTAMP '{}'", timestamp(zone.local(micros).min(limit)))
            }
            Dialect::Sqlite => self.moment(micros, &Zone::utc()),
        }
    }

    /// The query for the schemas and names of all tables.
    pub(crate) fn tables(self, has_tables: bool, has_views: bool) -> String {
        let kinds = |tables, views| {
            let kinds = [has_tables.then_some(tables), has_views.then_some(views)];
            kinds.into_iter().flatten().collect::<Vec<&str>>().join(", ")
        };
        match self {
            Dialect::Postgres => format!(
                "SELECT n.nspname, c.relname FROM pg_class c JOIN pg_namespace n
                 ON n.oid = c.relnamespace WHERE c.relkind IN ({}) AND NOT c.relispartition
                 AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema' ORDER BY 1, 2",
                kinds("'r', 'p'", "'v', 'm'")
            ),
            Dialect::Mysql => format!(
                "SELECT table_schema, table_name FROM information_schema.tables
                 WHERE table_type IN ({}) AND table_schema = IFNULL(DATABASE(), table_schema)
                 AND table_schema NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys')
                 ORDER BY 1, 2",
                kinds("'BASE TABLE', 'SYSTEM VERSIONED'", "'VIEW'")
            ),
            Dialect::Sqlite => format!(
                "SELECT NULL, name FROM sqlite_schema WHERE type IN ({})
                 AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' ORDER BY 2",
                kinds("'table'", "'view'")
            ),
        }
    }
}

/// SQLite's own functions write three digits after the point.
fn milliseconds(text: &str) -> String {
    match text.split_once('.') {
        Some((seconds, rest)) => format!("{seconds}.{}", &rest[..3]),
        None => format!("{text}.000"),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use connector::Settings;

    use super::*;

    fn config(values: &[(&str, &str)]) -> SourceConfig {
        let common = [("connection.url", "jdbc:postgresql:shop"), ("topic.prefix", "shop-")];
        let values = common.iter().chain(values);
        let values = values.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        SourceConfig::read(&Settings::from(values.collect::<BTreeMap<_, _>>())).expect("good ones")
    }

    fn text(
        config: &SourceConfig,
        table: Option<&TableName>,
        position: Position,
        now: i64,
    ) -> String {
        let (counter, timestamps) = (config.counter.clone(), config.timestamps.clone());
        let followed = &Followed { counter, timestamps, is_utc: false, identity: Vec::new() };
        Scan { config, table, position, followed }
            .query(&Limit { horizon: Some(now), ..Limit::default() })
    }

    #[test]
    fn only_a_plain_limit_moves_into_the_subquery() {
        assert_eq!(split_limit("LIMIT 10 FOR UPDATE;"), Some((10, "FOR UPDATE")));
        assert_eq!(split_limit("fetch first 2 rows only"), Some((2, "")));
        for other in ["", ", id LIMIT 1", "LIMIT 1 OFFSET 2", "LIMIT 1, 2", "-- no limit"] {
            assert_eq!(split_limit(other), None, "{other}");
        }
    }

    #[test]
    fn no_row_is_skipped_when_clocks_go_back() {
        // 2025-10-26 00:30 UTC, the first 02:30 of that night in Berlin.
        const NOW: i64 = 1_761_438_600_000_000;
        let text = |url| {
            let given = [
                ("connection.url", url),
                ("mode", "timestamp"),
                ("timestamp.column.name", "at"),
                ("query", "q"),
            ];
            let config = SourceConfig { zone: Zone::berlin(), ..config(&given) };
            text(&config, None, Position { counter: None, time: Some(NOW) }, NOW)
        };
        assert!(text("jdbc:postgresql:shop").contains("\"at\" > '2025-10-26 02:30:00+02:00:00'"));
        let limit = "< TIMESTAMP '2025-10-26 02:00:00'";
        assert!(text("jdbc:mysql://db/shop").contains(limit));
    }

    #[test]
    fn offsets_are_those_of_java() {
        let position = Position { counter: Some(7), time: Some(1_500_000_123_456_789) };
        let offset = position.offset();
        let text = serde_json::to_string(&offset).expect("it is JSON");
        assert!(text.contains("\"timestamp\":1500000123456"), "{text}");
        assert!(text.contains("\"timestamp_nanos\":456789000"), "{text}");
        assert_eq!(Position::read(&offset), position);
        assert_eq!(Position::read(&JsonObject::new()), Position::default());
    }

    #[test]
    fn queries_go_on_after_a_position() {
        let table = TableName { schema: Some("s".to_owned()), name: "a\"b".to_owned() };
        let both = [
            ("mode", "timestamp+incrementing"),
            ("incrementing.column.name", "id"),
            ("timestamp.column.name", "changed,made"),
        ];
        let position = Position { counter: Some(7), time: Some(1_000_000) };
        assert_eq!(
            text(&config(&both), Some(&table), position, 0),
            "SELECT * FROM \"s\".\"a\"\"b\" WHERE (COALESCE(\"changed\", \"made\") > \
             '1970-01-01 00:00:01' OR (COALESCE(\"changed\", \"made\") = '1970-01-01 00:00:01' AND \
             \"id\" > 7)) AND COALESCE(\"changed\", \"made\") < TIMESTAMPTZ \
             '1970-01-01 00:00:00+00' ORDER BY COALESCE(\"changed\", \"made\"), \"id\""
        );
        let of_query = [
            ("mode", "incrementing"),
            ("query", "SELECT * FROM a WHERE b = 1; "),
            ("incrementing.column.name", "A.Id"),
            ("quote.sql.identifiers", "never"),
        ];
        let config = config(&of_query);
        assert_eq!(
            text(&config, None, Position::default(), 0),
            "SELECT * FROM (SELECT * FROM a WHERE b = 1) AS read_rows WHERE \"id\" <= 0 ORDER BY \"id\""
        );
    }
}
