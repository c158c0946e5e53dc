//! The list as metrics, and an alert rule for each kind of problem.
//!
//! The rules have no thresholds or delays of their own, so they cannot disagree with the list.

use metrics::Text;
use metrics::table::health as table;

use crate::kinds::{KINDS, Row};
use crate::{Kind, ProblemList, State};

const HEADER: &str = "\
# Alert rules for Ottla. They expect the scrape job to be named `ottla`, as in prometheus.yml.
# Generated from crates/tools/health by `UPDATE=1 cargo test -p ottla-health`.
groups:
";
/// The counts also include the problems beyond this.
const SERIES_MAX: usize = 10_000;

pub fn metrics(list: &ProblemList) -> Text {
    let mut text = Text::default();
    let mut counts = text.family(&table::PROBLEMS);
    for row in KINDS {
        let count = list.raised().filter(|it| it.kind == row.kind).count();
        counts.sample([row.name, row.severity.label()], count);
    }
    let mut each = text.family(&table::PROBLEM);
    for it in list.raised().take(SERIES_MAX) {
        let state = if it.state == State::Unknown { "unknown" } else { "firing" };
        let tenant = it.tenant.as_deref().unwrap_or_default();
        each.sample(
            [it.kind.row().name, it.severity.label(), &it.area, &it.subject, tenant, state],
            1,
        );
    }
    text
}

/// The file in `deploy`. It also has rules on the resources of single nodes.
pub fn deployed_rules() -> String {
    let rules: String =
        KINDS.iter().filter_map(|row| Some(rule(row, row.rules.first()?))).collect();
    format!(
        "{HEADER}{}  - name: ottla-problems\n    rules:\n{rules}",
        include_str!("node_rules.yml")
    )
}

/// The console's export.
pub fn exported_rules(is_wanted: &dyn Fn(Kind) -> bool) -> String {
    let wanted = KINDS.iter().filter(|row| is_wanted(row.kind));
    let rules: String = wanted.filter_map(|row| Some(rule(row, row.rules.last()?))).collect();
    format!("groups:\n  - name: ottla-console\n    rules:\n{rules}")
}

fn rule(row: &Row, alert: &str) -> String {
    let Row { name, label, advice, .. } = row;
    let mut each =
        format!("max by (type, kind, subject, tenant) (ottla_problem{{type=\"{name}\"}})");
    let mut named_by = "subject";
    if !label.is_empty() {
        let prefix = match row.kind {
            Kind::BrokerDegraded
            | Kind::ClassNotEnforced
            | Kind::BalancerStuck
            | Kind::StrayRecords
            | Kind::BackupLacksTopic => "[a-z]+/",
            Kind::DiskOffline | Kind::DiskAlmostFull => "[0-9]+:",
            _ => "",
        };
        each = format!("label_replace({each}, \"{label}\", \"$1\", \"subject\", \"{prefix}(.*)\")");
        if prefix.ends_with('/') {
            named_by = *label;
        }
    }
    // A scrape without a login may get only the counts.
    let count = format!("max by (type) (ottla_problems{{type=\"{name}\"}}) > 0");
    let summary = row.title.replace("{}", &format!("{{{{ $labels.{named_by} }}}}"));
    format!(
        "      - alert: {alert}\n        expr: {each} or on (type) {count}\n        labels: \
         {{severity: {}}}\n        annotations: {{summary: \"{summary}\", description: \"{advice}\"}}\n",
        row.severity.label()
    )
}
