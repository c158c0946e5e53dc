//! The dashboard and the alert rules in `deploy/` speak of metrics and labels that there are.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use metrics::{Kind, Row, table};
use serde_json::Value;

/// What Prometheus adds to every series.
const ADDED: [&str; 2] = ["job", "instance"];
/// What it tells by itself.
const OWN: &str = "up";
/// Words of PromQL before a list of labels.
const GROUPING: [&str; 5] = ["by", "without", "on", "ignoring", "label_values"];
const KEYWORDS: [&str; 7] = ["and", "or", "unless", "bool", "offset", "sum", "max"];

fn read(path: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    fs::read_to_string(root.join(path)).expect(path)
}

/// The labels of the series of a name; none if there is no such name.
fn labels(name: &str) -> Option<BTreeSet<&'static str>> {
    let of = |row: &Row, more: Option<&'static str>| {
        row.labels.iter().copied().chain(ADDED).chain(more).collect::<BTreeSet<_>>()
    };
    if name == OWN {
        return Some(ADDED.into_iter().collect());
    }
    table::rows().find_map(|row| match name.strip_prefix(row.name) {
        Some("") => Some(of(row, (row.kind == Kind::Summary).then_some("quantile"))),
        Some("_sum" | "_count") if row.kind == Kind::Summary => Some(of(row, None)),
        _ => None,
    })
}

/// What is wrong with an expression. Not a parser: it looks at names only.
fn faults(expression: &str) -> Vec<String> {
    let mut faults = Vec::new();
    // Labels that are grouped by must be those of a metric of the expression.
    let (mut known, mut grouped) = (BTreeSet::new(), Vec::new());
    let mut rest = expression;
    let mut last = "";
    let mut within: Option<BTreeSet<&'static str>> = None;
    while let Some(c) = rest.chars().next() {
        if c == '"' {
            let end = rest[1..].find('"').expect("the end of a text") + 2;
            rest = &rest[end..];
        } else if c == '[' {
            rest = &rest[rest.find(']').expect("the end of a span") + 1..];
        } else if c.is_ascii_alphabetic() || c == '_' {
            let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
            rest = after;
            let follows = after.trim_start().chars().next();
            if let Some(labels) = &within {
                if !labels.contains(word) {
                    faults.push(format!("{last} has no label {word}"));
                }
            } else if GROUPING.contains(&word) && follows == Some('(') {
                let close = rest.find(')').expect("the end of a list");
                let list = rest[..close].trim_start_matches([' ', '(']);
                grouped.extend(list.split(',').map(str::trim));
                rest = &rest[close + 1..];
            } else if follows != Some('(') && !KEYWORDS.contains(&word) {
                match labels(word) {
                    Some(labels) => known.extend(labels),
                    None => faults.push(format!("there is no metric {word}")),
                }
                last = word;
            }
        } else {
            match c {
                '{' => within = labels(last),
                '}' => within = None,
                _ => {}
            }
            // A number with a letter behind it is a span.
            let digits = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '.').unwrap_or(1);
            rest = &rest[if c.is_ascii_digit() { digits } else { c.len_utf8() }..];
        }
    }
    let unknown = grouped.iter().filter(|label| !known.contains(*label));
    faults.extend(unknown.map(|label| format!("nothing has the label {label}")));
    faults
}

#[track_caller]
fn check(what: &str, expression: &str) {
    let faults = faults(expression);
    assert!(faults.is_empty(), "{what}: {expression}: {}", faults.join(", "));
}

#[test]
fn faults_are_found() {
    let good = "sum by (topic) (rate(kafka_log_log_size{topic=~\"$topic\"}[5m])) / 2.5 > 1";
    assert_eq!(faults(good), Vec::<String>::new());
    for (bad, fault) in [
        ("kafka_log_log_sizes", "there is no metric kafka_log_log_sizes"),
        ("kafka_log_log_size{group=\"a\"}", "kafka_log_log_size has no label group"),
        ("sum by (group) (kafka_log_log_size)", "nothing has the label group"),
        ("kafka_brokers_sum", "there is no metric kafka_brokers_sum"),
    ] {
        assert_eq!(faults(bad), [fault], "{bad}");
    }
}

#[test]
fn every_panel_of_the_dashboard_has_something_to_show() {
    let dashboard: Value = serde_json::from_str(&read("deploy/grafana/ottla.json")).expect("JSON");
    let mut count = 0;
    for panel in dashboard["panels"].as_array().expect("panels") {
        for target in panel["targets"].as_array().into_iter().flatten() {
            let title = panel["title"].as_str().expect("a title");
            let expression = target["expr"].as_str().expect("an expression");
            check(title, expression);
            let legend = target["legendFormat"].as_str().expect("a legend");
            for label in legend.split("{{").skip(1).filter_map(|part| part.split("}}").next()) {
                check(title, &format!("sum by ({label}) ({expression})"));
            }
            count += 1;
        }
    }
    assert!(count > 30, "{count} expressions");
    for variable in dashboard["templating"]["list"].as_array().expect("variables") {
        if let Some(query) = variable["query"]["query"].as_str() {
            let inner = query.strip_prefix("label_values(").and_then(|q| q.strip_suffix(')'));
            let (metric, label) = inner.and_then(|q| q.split_once(", ")).expect("label_values");
            check(query, &format!("sum by ({label}) ({metric})"));
        }
    }
}

#[test]
fn every_alert_can_go_off() {
    let rules = read("deploy/prometheus/rules.yml");
    let expressions = rules.lines().filter_map(|line| line.trim().strip_prefix("expr: "));
    let count = expressions.inspect(|expression| check("rules.yml", expression)).count();
    let alerts = rules.lines().filter(|line| line.trim().starts_with("- alert: ")).count();
    assert!(count > 10 && count == alerts, "{count} expressions, {alerts} alerts");
}
