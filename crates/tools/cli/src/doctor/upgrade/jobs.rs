//! What the upgrade from 0.3.0 does to views, ksqlDB queries, Iceberg tables and the other readers of
//! schemas, as far as their warnings, their counts and their statements tell.

use std::collections::BTreeMap;

use job_status::JobStatus;
use serde_json::Value;
use table_admin::TableStatus;

/// A job as a node of 0.3.0 shows it.
pub(super) struct Job<'a> {
    pub(super) status: &'a JobStatus,
    /// Its entry in `SHOW QUERIES EXTENDED`, or null.
    pub(super) query: &'a Value,
    pub(super) table: Option<&'a Table>,
}

pub(super) struct Table {
    pub(super) status: TableStatus,
    /// Those of its topic.
    pub(super) settings: BTreeMap<String, String>,
}

pub(super) struct Rule {
    applies: fn(&Job<'_>) -> bool,
    /// Follows the job's kind and name.
    pub(super) effect: &'static str,
    pub(super) step: &'static str,
}

pub(super) fn matching(job: &Job<'_>) -> Vec<&'static Rule> {
    RULES.iter().filter(|rule| (rule.applies)(job)).collect()
}

impl Job<'_> {
    fn is(&self, kind: &str) -> bool {
        self.status.kind == kind
    }

    fn warns(&self, key_prefix: &str) -> bool {
        self.status.warnings.keys().any(|key| key.starts_with(key_prefix))
    }

    /// Whether its statement has this text, which is in upper case and has no spaces.
    fn says(&self, text: &str) -> bool {
        let statement = self.query["statementText"].as_str().unwrap_or_default().to_uppercase();
        String::from_iter(statement.split_whitespace()).contains(text)
    }

    fn has_dead_letters(&self) -> bool {
        self.says("DEAD_LETTER_TOPIC=")
    }

    /// Whether the query calls this function without the limit that now makes it cut a list off.
    fn collects(&self, function: &str) -> bool {
        let limit = format!("ksql.functions.{}.limit", function.to_lowercase());
        self.says(&format!("{function}(")) && self.query["overriddenProperties"][limit].is_null()
    }

    fn has_table(&self, test: fn(&Table) -> bool) -> bool {
        self.table.is_some_and(test)
    }
}

impl Table {
    fn has_bad_records(&self) -> bool {
        self.status.bad_records > 0
    }

    fn stops_at_keys(&self) -> bool {
        let errors = self.settings.get("iceberg.errors").map(|it| it.trim());
        self.status.mode.as_deref() == Some("upsert") && errors != Some("table")
    }

    /// In 0.3.0, the default of the errors table was to keep its rows.
    fn gets_retention(&self) -> bool {
        !self.settings.contains_key("iceberg.errors.retention.ms")
            && self.settings.get("retention.ms").is_none_or(|it| it != "-1")
            && self.settings.get("cleanup.policy").is_none_or(|it| it.contains("delete"))
    }
}

const RULES: &[Rule] = &[
    Rule {
        applies: |it| it.warns("failed-rows") && !it.has_dead_letters(),
        effect: "stops if it still leaves out failed rows",
        step: "Correct them before the upgrade, or have the view skip them with the option \
               dead_letter_topic.",
    },
    Rule {
        applies: |it| it.is("view") && it.warns("lossy-reads") && !it.has_dead_letters(),
        effect: "stops at the next value that does not fit its column",
        step: "Correct the producer, or give the view the option dead_letter_topic.",
    },
    Rule {
        applies: |it| it.is("view") && ["SELECT*", ",*", ".*"].iter().any(|text| it.says(text)),
        effect: "stops at a member without a column, if its * reads undeclared JSON",
        step: "Name its columns before the upgrade, or add _rest after it.",
    },
    Rule {
        applies: |it| {
            let has_errors = it.query["recordErrors"].as_u64().is_some_and(|count| count > 0);
            it.is("query") && (has_errors || it.warns("lossy-reads")) && !it.has_dead_letters()
        },
        effect: "fails at the next record that it would skip or read with a loss",
        step: "Correct what KSQL_PROCESSING_LOG and its warnings name, or add DEAD_LETTER_TOPIC \
               with CREATE OR REPLACE after the upgrade.",
    },
    Rule {
        applies: |it| it.is("query") && (it.collects("COLLECT_LIST") || it.collects("COLLECT_SET")),
        effect: "fails at a list of more than 1,000 values, which it now cuts off",
        step: "To cut lists off, set ksql.functions.collect_list.limit or collect_set.limit.",
    },
    Rule {
        applies: |it| it.query["keyWarnings"].to_string().contains("joined without a repartition"),
        effect: "stops, because its join misses keys that producers serialize differently",
        step: "Drop it, and create it again.",
    },
    Rule {
        applies: |it| it.warns("read-rule"),
        effect: "applies its schema's rule for readers, and stops if Ottla cannot run that rule or \
                 it changes a key",
        step: "To go on with the stored values, register a version in which the rule is disabled. \
               To mask what the job has already written, create it again.",
    },
    Rule {
        applies: |it| it.has_table(|it| it.has_bad_records() && it.stops_at_keys()),
        effect: "stops at the next bad record with a key, whose row it now leaves outdated",
        step: "Correct the producer, or set iceberg.errors=table on its topic.",
    },
    Rule {
        applies: |it| it.has_table(|it| it.status.rest_records > 0),
        effect: "treats a record as bad if a value does not fit its column, which stops an upsert table",
        step: "Look for such values in the column _rest, and correct the producer.",
    },
    Rule {
        applies: |it| it.has_table(Table::gets_retention) && it.has_table(Table::has_bad_records),
        effect: "deletes the rows of its errors table that are older than its topic's retention",
        step: "To keep them, set iceberg.errors.retention.ms=-1 on its topic.",
    },
];

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Asserts a part of the step of each rule that applies.
    #[track_caller]
    fn check(job: &Job<'_>, expected: &[&str]) {
        let steps = Vec::from_iter(matching(job).iter().map(|rule| rule.step));
        let is_equal = steps.iter().zip(expected).all(|(step, part)| step.contains(part));
        assert!(is_equal && steps.len() == expected.len(), "{steps:?}");
    }

    fn status(kind: &str, warning: &str) -> JobStatus {
        let warnings = BTreeMap::from([(warning.to_owned(), String::new())]);
        JobStatus { kind: kind.to_owned(), warnings, ..JobStatus::default() }
    }

    #[test]
    fn a_view_is_listed_unless_it_may_skip_its_rows() {
        let counting = "CREATE MATERIALIZED VIEW v AS SELECT count(*), a * b FROM t";
        let skipping =
            "CREATE MATERIALIZED VIEW v WITH (dead_letter_topic = 'd') AS SELECT a FROM t";
        for (statement, warning, expected) in [
            (counting, "", &[][..]),
            (counting, "failed-rows", &["Correct them"]),
            (counting, "lossy-reads", &["Correct the producer"]),
            (skipping, "failed-rows", &[]),
            ("create materialized view v as select\n  * from t", "", &["_rest"]),
        ] {
            let query = &json!({"statementText": statement, "recordErrors": 1});
            check(&Job { status: &status("view", warning), query, table: None }, expected);
        }
    }

    #[test]
    fn a_query_is_listed_for_what_it_has_skipped_or_would_cut_off() {
        let collecting = "CREATE TABLE c AS SELECT k, collect_list(v) FROM s GROUP BY k;";
        let limit = json!({"ksql.functions.collect_list.limit": "10"});
        let unaligned = "topic t is joined without a repartition, because an older release";
        for (query, warning, expected) in [
            (json!({"statementText": "SELECT * FROM s", "recordErrors": 0}), "", &[][..]),
            (json!({"recordErrors": 2}), "", &["DEAD_LETTER_TOPIC"]),
            (Value::Null, "lossy-reads", &["DEAD_LETTER_TOPIC"]),
            (json!({"statementText": collecting}), "", &["collect_list.limit"]),
            (json!({"statementText": collecting, "overriddenProperties": limit}), "", &[]),
            (json!({"keyWarnings": [unaligned]}), "", &["Drop it"]),
        ] {
            check(&Job { status: &status("query", warning), query: &query, table: None }, expected);
        }
    }

    #[test]
    fn every_reader_is_listed_for_a_rule_that_it_has_not_applied() {
        for (kind, warning) in
            [("sink", "read-rule:t"), ("push", "read-rule"), ("table", "read-rule")]
        {
            let job = Job { status: &status(kind, warning), query: &Value::Null, table: None };
            check(&job, &["the rule is disabled"]);
        }
    }

    #[test]
    fn a_table_with_bad_records_is_listed_until_its_topic_says_what_they_do() {
        for (mode, bad_records, setting, expected) in [
            ("upsert", 0, ("", ""), &[][..]),
            ("upsert", 1, ("cleanup.policy", "compact"), &["iceberg.errors=table"]),
            ("upsert", 1, ("iceberg.errors", "table"), &["retention.ms=-1"]),
            ("append", 1, ("retention.ms", "1000"), &["retention.ms=-1"]),
            ("append", 1, ("iceberg.errors.retention.ms", "-1"), &[]),
        ] {
            let (name, value) = setting;
            let table = Table {
                status: TableStatus {
                    mode: Some(mode.to_owned()),
                    bad_records,
                    ..Default::default()
                },
                settings: BTreeMap::from([(name.to_owned(), value.to_owned())]),
            };
            let job =
                Job { status: &status("table", ""), query: &Value::Null, table: Some(&table) };
            check(&job, expected);
        }
    }
}
