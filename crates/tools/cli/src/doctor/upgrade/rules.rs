//! What the upgrade from 0.3.0 does to a connector, as far as its config and its warnings tell.

use std::collections::BTreeMap;

use serde_json::Value;

/// A connector as a node of 0.3.0 shows it.
pub(super) struct Connector<'a> {
    pub(super) config: &'a Value,
    /// The texts by their keys.
    pub(super) warnings: &'a BTreeMap<String, String>,
}

pub(super) struct Rule {
    applies: fn(&Connector<'_>) -> bool,
    /// Follows the connector's name.
    pub(super) effect: &'static str,
    pub(super) step: &'static str,
}

pub(super) fn matching(connector: &Connector<'_>) -> Vec<&'static Rule> {
    DISTORTIONS
        .iter()
        .chain(DELETES)
        .chain(SOURCES)
        .filter(|rule| (rule.applies)(connector))
        .collect()
}

impl Connector<'_> {
    fn get(&self, name: &str) -> Option<&str> {
        self.config[name].as_str().map(str::trim).filter(|value| !value.is_empty())
    }

    fn is(&self, name: &str, value: &str) -> bool {
        self.get(name).is_some_and(|given| given.eq_ignore_ascii_case(value))
    }

    /// A config may name its class in full, or by its simple name with or without `Connector`.
    fn has_class(&self, part: &str) -> bool {
        self.get("connector.class").is_some_and(|class| class.contains(part))
    }

    /// Whether it is of this class, and has none of these settings.
    fn lacks(&self, class: &str, names: &[&str]) -> bool {
        self.has_class(class) && names.iter().all(|name| self.get(name).is_none())
    }

    fn warns(&self, key_prefix: &str) -> bool {
        self.warnings.keys().any(|key| key.starts_with(key_prefix))
    }

    fn accepts(&self, distortion: &str) -> bool {
        let mut names = self.get("errors.accepted.distortions").unwrap_or_default().split(',');
        names.any(|name| name.trim().eq_ignore_ascii_case(distortion))
    }

    /// Whether it has written a distortion that its config does not accept by name.
    fn distorts(&self, key_prefix: &str, distortion: &str) -> bool {
        self.warns(key_prefix) && !self.accepts(distortion)
    }

    /// Whether a CDC source may have a table that it will not read again, since its rows are messages.
    fn has_messages(&self) -> bool {
        let modes = ["no_data", "never", "schema_only", "recovery", "schema_only_recovery"];
        let mut values = self.config.as_object().into_iter().flat_map(|it| it.values());
        self.get("converge.enabled").is_none()
            && (modes.iter().any(|mode| self.is("snapshot.mode", mode))
                || self.get("snapshot.include.collection.list").is_some()
                || self.get("skipped.operations").is_some_and(|it| it.contains(['c', 'u', 'd']))
                || values.any(|it| it.as_str().is_some_and(|it| it.ends_with("EventRouter"))))
    }

    fn hides_columns(&self) -> bool {
        let starts = ["column.mask.", "column.truncate.", "column.exclude.", "column.include."];
        let mut names = self.config.as_object().into_iter().flat_map(|it| it.keys());
        names.any(|name| starts.iter().any(|it| name.starts_with(*it)) && self.get(name).is_some())
    }

    fn lacks_repairs(&self) -> bool {
        self.has_messages() || self.is("converge.enabled", "false")
    }
}

const DISTORTIONS: &[Rule] = &[
    Rule {
        applies: |it| it.accepts("legacy"),
        effect: "no longer accepts anything by errors.accepted.distortions=legacy",
        step: "Remove the value. Name each distortion that it should go on writing.",
    },
    Rule {
        applies: |it| it.distorts("placeholder:", "toast-placeholder"),
        effect: "stops at the next placeholder for a TOAST value, which it now stores",
        step: "Upgrade its source, or set REPLICA IDENTITY FULL. To store placeholders, set \
               errors.accepted.distortions=toast-placeholder.",
    },
    Rule {
        applies: |it| it.distorts("key:", "sorting-key"),
        effect: "stops at the next change that it would insert beside its row",
        step: "Sort and partition its table by the record key, or set \
               errors.accepted.distortions=sorting-key.",
    },
    Rule {
        applies: |it| it.lacks_repairs() && it.distorts("deferrable ", "deferrable-key"),
        effect: "stops when a transaction next reuses a deferrable primary key",
        step: "Set converge.enabled=true, or errors.accepted.distortions=deferrable-key.",
    },
    Rule {
        applies: |it| it.lacks_repairs() && it.distorts("unlogged-key ", "unlogged-key"),
        effect: "stops at the next delete whose replica identity lacks the key",
        step: "Set the table's REPLICA IDENTITY to DEFAULT or FULL.",
    },
    Rule {
        applies: |it| it.has_messages() && it.distorts("cascade", "cascade"),
        effect: "stops at the next cascade of a foreign key, which the binlog lacks",
        step: "Set converge.enabled=true to have such a table read again, or \
               errors.accepted.distortions=cascade.",
    },
    Rule {
        applies: |it| it.has_messages() && it.distorts("statement", "logged-statement"),
        effect: "stops at the next write in its database that is logged as a statement",
        step: "Use binlog_format=ROW in every session, or set \
               errors.accepted.distortions=logged-statement.",
    },
    Rule {
        applies: |it| {
            it.get("snapshot.select.statement.overrides").is_some()
                && !it.lacks_repairs()
                && !it.accepts("unlogged-change")
        },
        effect: "stops when a migration changes the rows of a table with a SELECT statement of its own",
        step: "Reset its offsets after such a migration, or set \
               errors.accepted.distortions=unlogged-change.",
    },
    Rule {
        applies: |it| {
            it.distorts("toast ", "unchanged-toast") && !it.is("converge.enabled", "false")
        },
        effect: "stops at an update whose unchanged TOAST value it cannot select",
        step: "Let its user read the table, or set REPLICA IDENTITY FULL.",
    },
    Rule {
        applies: |it| {
            let has_unrepaired = it.warnings.iter().any(|(key, text)| {
                key.starts_with("converge ")
                    && (text.contains("no key") || text.contains("deleted rows stay"))
            });
            has_unrepaired && !it.accepts("unlogged-change")
        },
        effect: "stops at a migration, TRUNCATE or cascade that it cannot make up for by a read",
        step: "Remove the cause in its warning, or set errors.accepted.distortions=unlogged-change \
               when it has stopped.",
    },
    Rule {
        applies: |it| it.distorts("rounding:", "rounding"),
        effect: "rejects the next value that its column would round",
        step: "Widen the column, or set errors.accepted.distortions=rounding when it has stopped.",
    },
    Rule {
        applies: |it| it.has_class("Cassandra") && !it.accepts("rounding"),
        effect: "rejects a time with more digits than milliseconds",
        step: "If it gets such times, set errors.accepted.distortions=rounding when it has stopped.",
    },
    Rule {
        applies: |it| it.warns("field:"),
        effect: "rejects the next record with a field that has no column",
        step: "Add the column, or input_format_skip_unknown_fields=1 to clickhouseSettings.",
    },
    Rule {
        applies: |it| it.warns("dates:"),
        effect: "rejects the next date outside ClickHouse's range",
        step: "To store the nearest date, add date_time_overflow_behavior=saturate to \
               clickhouseSettings.",
    },
    Rule {
        applies: |it| it.warns("rollover:"),
        effect: "stops, because it updates documents through an alias that has rolled over",
        step: "Write to a single index, or set errors.accepted.distortions=rollover when it has \
               stopped.",
    },
];

const DELETES: &[Rule] = &[
    Rule {
        applies: |it| {
            let only_inserts = it.is("insert.mode", "insert") || it.is("insert.mode", "multi");
            it.lacks("JdbcSink", &["delete.enabled"]) && !only_inserts
        },
        effect: "stops at its first delete or tombstone, which it now ignores",
        step: "Set delete.enabled=true to delete the row, or delete.enabled=false to keep it.",
    },
    Rule {
        applies: |it| it.lacks("JdbcSink", &["insert.mode"]),
        effect: "stops at its first update event, which it now inserts beside its row",
        step: "Set insert.mode=upsert, or insert.mode=insert to keep every change.",
    },
    Rule {
        applies: |it| {
            it.warnings.keys().any(|key| key.starts_with("deletes:") && key.ends_with(":truncate"))
        },
        effect: "stops at the next truncate event, which it now ignores",
        step: "Set truncate.enabled=true to empty the table, or truncate.enabled=false.",
    },
    Rule {
        applies: |it| {
            let strategy = it.get("writemodel.strategy").unwrap_or_default();
            it.lacks("MongoSink", &["delete.on.null.values", "change.data.capture.handler"])
                && !strategy.ends_with("InsertOneDefaultStrategy")
        },
        effect: "stops at its first tombstone",
        step: "Set delete.on.null.values=true to delete the document, or to false to keep it.",
    },
    Rule {
        applies: |it| {
            let classes = ["OpensearchSink", "OpenSearchSink", "HttpSink"];
            classes.iter().any(|class| it.lacks(class, &["behavior.on.null.values"]))
        },
        effect: "stops at its first tombstone",
        step: "Set behavior.on.null.values to delete or ignore.",
    },
    Rule {
        applies: |it| {
            it.lacks("ClickHouseSink", &["behavior.on.null.values"])
                && !it.is("debeziumCDCEnabled", "true")
        },
        effect: "stops at its first tombstone, which it now ignores",
        step: "To ignore tombstones, set behavior.on.null.values=ignore after the upgrade.",
    },
    Rule {
        applies: |it| it.has_class("StarRocks") && it.warns("deletes:"),
        effect: "stops at the next delete, which it now ignores",
        step: "Add the transforms that its warning names, or set behavior.on.null.values=ignore \
               after the upgrade.",
    },
];

const SOURCES: &[Rule] = &[
    Rule {
        applies: |it| it.is("include.query", "true") && it.hides_columns(),
        effect: "does not start, because source.query has the values of the columns that it hides",
        step: "Remove include.query.",
    },
    Rule {
        applies: |it| it.lacks("SpoolDirCsv", &["csv.first.row.as.header"]),
        effect: "does not start without csv.first.row.as.header",
        step: "Set it. Its default was false.",
    },
    Rule {
        applies: |it| it.lacks("JdbcSource", &["db.timezone"]),
        effect: "stops at a timestamp without a zone if its server is not in UTC",
        step: "To go on as before, set db.timezone=UTC.",
    },
    Rule {
        applies: |it| {
            it.lacks("JdbcSource", &["timestamp.delay.interval.ms"]) && !it.is("mode", "bulk")
        },
        effect: "waits if its server is a replica, whose open transactions it cannot see",
        step: "On a replica, set timestamp.delay.interval.ms above the longest transaction.",
    },
];

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Asserts how many rules apply, and a part of the first one's step.
    #[track_caller]
    fn check(config: &Value, warning: &str, expected: Option<&str>) {
        let warnings = BTreeMap::from([(warning.to_owned(), String::new())]);
        let steps = Vec::from_iter(matching(&Connector { config, warnings: &warnings }));
        let steps = Vec::from_iter(steps.iter().map(|rule| rule.step));
        match expected {
            Some(part) => assert!(steps.len() == 1 && steps[0].contains(part), "{steps:?}"),
            None => assert!(steps.is_empty(), "{steps:?}"),
        }
    }

    #[test]
    fn a_distortion_is_listed_unless_it_is_accepted_or_repaired() {
        let accepting = |names: &str| json!({"errors.accepted.distortions": names});
        check(&json!({}), "", None);
        check(&json!({}), "placeholder:t", Some("=toast-placeholder"));
        check(&accepting("cascade, toast-placeholder"), "placeholder:t", None);
        check(&accepting("legacy"), "", Some("Remove the value"));
        check(&json!({}), "cascade d.t", None);
        check(&json!({"converge.enabled": "false"}), "cascade d.t", None);
        check(&json!({"snapshot.mode": "no_data"}), "cascade d.t", Some("=cascade"));
    }

    #[test]
    fn statements_are_listed_only_beside_a_hidden_column() {
        let mut config = json!({"include.query": "true"});
        check(&config, "", None);
        config["column.mask.with.3.chars"] = "d.t.email".into();
        check(&config, "", Some("Remove include.query"));
    }

    #[test]
    fn a_sink_is_listed_until_its_config_says_what_a_delete_does() {
        let class = "io.debezium.connector.jdbc.JdbcSinkConnector";
        let mut config = json!({"connector.class": class, "insert.mode": "upsert"});
        check(&config, "", Some("delete.enabled=true"));
        config["delete.enabled"] = "false".into();
        check(&config, "", None);
        check(&config, "deletes:t:truncate", Some("truncate.enabled"));
    }
}
