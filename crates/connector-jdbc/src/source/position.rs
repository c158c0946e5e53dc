//! How far a table was read, and the query for what comes after.

use connector::JsonObject;

use super::settings::{Mode, SourceConfig};
use crate::dialect::Dialect;
use crate::table::TableName;
use crate::written::timestamp;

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

/// The query for the rows of a table, or of the query of the settings, after a position. `counter`
/// is the column that counts up.
pub(crate) fn query(
    config: &SourceConfig,
    table: Option<&TableName>,
    position: Position,
    counter: &str,
) -> String {
    let sql = config.address.dialect();
    let mut text = match (table, &config.query) {
        (Some(table), _) => format!("SELECT * FROM {}", sql.table(table)),
        (None, Some(query)) if config.mode == Mode::Bulk => query.clone(),
        (None, query) => {
            format!("SELECT * FROM ({}) AS read_rows", query.as_deref().unwrap_or_default())
        }
    };
    let counter = sql.quote(counter);
    let time = time(sql, &config.timestamps);
    let known = position.time.map(|micros| sql.moment(config.zone.local(micros)));
    let before_now = format!("{time} < {}", sql.now(config.delay_ms));
    let after = position.counter.map(|number| format!("{counter} > {number}"));
    let (conditions, order) = match config.mode {
        Mode::Bulk => (vec![], None),
        Mode::Incrementing => (vec![after], Some(counter)),
        Mode::Timestamp => {
            let after = known.map(|known| format!("{time} > {known}"));
            (vec![after, Some(before_now)], Some(time))
        }
        Mode::TimestampIncrementing => {
            let after = known.map(|known| match after {
                Some(after) => format!("({time} > {known} OR ({time} = {known} AND {after}))"),
                None => format!("{time} > {known}"),
            });
            (vec![after, Some(before_now)], Some(format!("{time}, {counter}")))
        }
    };
    let conditions: Vec<String> = conditions.into_iter().flatten().collect();
    if !conditions.is_empty() {
        text.push_str(&format!(" WHERE {}", conditions.join(" AND ")));
    }
    if let Some(order) = order {
        text.push_str(&format!(" ORDER BY {order}"));
    }
    if !config.suffix.is_empty() {
        text.push_str(&format!(" {}", config.suffix));
    }
    text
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
    /// A moment, in microseconds since 1970 on the clock of the connection's zone.
    fn moment(self, micros: i64) -> String {
        let text = timestamp(micros);
        match self {
            Dialect::Sqlite => format!("'{}'", milliseconds(&text)),
            _ => format!("'{text}'"),
        }
    }

    /// The time so many milliseconds ago.
    fn now(self, delay_ms: i64) -> String {
        match self {
            Dialect::Postgres => {
                format!("CURRENT_TIMESTAMP - INTERVAL '{delay_ms} milliseconds'")
            }
            Dialect::Mysql => format!("NOW(6) - INTERVAL {delay_ms}000 MICROSECOND"),
            Dialect::Sqlite => {
                let (seconds, rest) = (delay_ms / 1_000, delay_ms % 1_000);
                format!("strftime('%Y-%m-%d %H:%M:%f', 'now', '-{seconds}.{rest:03} seconds')")
            }
        }
    }

    /// The query for the schemas and names of all tables.
    pub(crate) fn tables(self, has_views: bool) -> String {
        match self {
            Dialect::Postgres => format!(
                "SELECT n.nspname, c.relname FROM pg_class c JOIN pg_namespace n
                 ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'p'{}) AND NOT c.relispartition
                 AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema' ORDER BY 1, 2",
                if has_views { ", 'v', 'm'" } else { "" }
            ),
            Dialect::Mysql => format!(
                "SELECT table_schema, table_name FROM information_schema.tables
                 WHERE table_type IN ('BASE TABLE'{}) AND table_schema = IFNULL(DATABASE(), table_schema)
                 AND table_schema NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys')
                 ORDER BY 1, 2",
                if has_views { ", 'VIEW'" } else { "" }
            ),
            Dialect::Sqlite => format!(
                "SELECT NULL, name FROM sqlite_schema WHERE type IN ('table'{})
                 AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' ORDER BY 2",
                if has_views { ", 'view'" } else { "" }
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
        let both = [("mode", "timestamp+incrementing"), ("timestamp.column.name", "changed,made")];
        let position = Position { counter: Some(7), time: Some(1_000_000) };
        assert_eq!(
            query(&config(&both), Some(&table), position, "id"),
            "SELECT * FROM \"s\".\"a\"\"b\" WHERE (COALESCE(\"changed\", \"made\") > \
             '1970-01-01 00:00:01' OR (COALESCE(\"changed\", \"made\") = '1970-01-01 00:00:01' AND \
             \"id\" > 7)) AND COALESCE(\"changed\", \"made\") < CURRENT_TIMESTAMP - INTERVAL '0 \
             milliseconds' ORDER BY COALESCE(\"changed\", \"made\"), \"id\""
        );
        let of_query = [
            ("mode", "incrementing"),
            ("query", "SELECT * FROM a WHERE b = 1; "),
            ("incrementing.column.name", "A.Id"),
            ("quote.sql.identifiers", "never"),
        ];
        let config = config(&of_query);
        assert_eq!(
            query(&config, None, Position::default(), &config.counter),
            "SELECT * FROM (SELECT * FROM a WHERE b = 1) AS read_rows ORDER BY \"id\""
        );
    }
}
