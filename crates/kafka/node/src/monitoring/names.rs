//! Keeps from a client of `/metrics` the series with names that it may not see.

use std::collections::BTreeSet;

use metrics::Sample;

/// Labels whose values no user has chosen. An unlisted label is taken for a name.
const PUBLIC_LABELS: &[&str] = &[
    "address",
    "area",
    "cause",
    "code",
    "current_state",
    "delayedOperation",
    "error",
    "event",
    "gc",
    "id",
    "kind",
    "listener",
    "logDirectory",
    "networkProcessor",
    "node",
    "partition",
    "protocol",
    "quantile",
    "reason",
    "request",
    "result",
    "role",
    "service",
    "severity",
    "state",
    "step",
    "type",
    "version",
];

/// Labels of connectors and queries, which a tenant's admins see in their own tenant's series.
const JOB_LABELS: &[&str] = &[
    "clientid",
    "connector",
    "connector_class",
    "connector_type",
    "connector_version",
    "context",
    "name",
    "plugin",
    "query",
    "status",
    "table",
    "task",
];

/// The stored names that a client may see. By default there are none.
#[derive(Debug, Default)]
pub struct VisibleNames {
    pub topics: BTreeSet<String>,
    pub groups: BTreeSet<String>,
    /// The client's own tenant, if it may describe that.
    pub tenant: Option<String>,
    /// Whether it may describe the cluster, and so see all names but those of topics.
    pub of_cluster: bool,
}

impl VisibleNames {
    /// Filters whole lines of the exposition format.
    pub(super) fn filter(&self, lines: &[u8]) -> Vec<u8> {
        let lines = String::from_utf8_lossy(lines);
        let is_shown = |line: &&str| self.shows_sample(line);
        lines.split_inclusive('\n').filter(is_shown).collect::<String>().into_bytes()
    }

    fn shows_sample(&self, line: &str) -> bool {
        let Some(sample) = Sample::parse(line) else { return true };
        let is_own = self.tenant.as_ref().is_some_and(|it| *it == sample.label("tenant"));
        sample.labels().all(|it| self.shows(it.0, &it.1) || (is_own && JOB_LABELS.contains(&it.0)))
    }

    fn shows(&self, label: &str, value: &str) -> bool {
        match label {
            "topic" => self.topics.contains(value),
            _ if self.of_cluster => true,
            "group" | "consumergroup" => self.groups.contains(value),
            "tenant" => self.tenant.as_deref() == Some(value),
            "setting" => self.tenant.is_some(),
            "clientId" => value == "Replica",
            _ => PUBLIC_LABELS.contains(&label),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alert_rules_get_their_series_without_a_login() {
        for (line, is_shown) in [
            (r#"ottla_problems{type="ConnectorFailed",severity="critical"} 1"#, true),
            (r#"ottla_problem{type="GroupLate",subject="g"} 1"#, false),
        ] {
            assert_eq!(VisibleNames::default().shows_sample(line), is_shown, "{line}");
        }
    }

    #[test]
    fn a_sample_is_shown_if_all_its_names_are() {
        let names = VisibleNames {
            topics: ["t".to_owned()].into(),
            groups: ["g".to_owned(), "a\"\n".to_owned()].into(),
            tenant: Some("a".to_owned()),
            ..VisibleNames::default()
        };
        for (line, is_shown) in [
            ("m 1", true),
            (r#"m{tenant="a",connector="c"} 1"#, true),
            (r#"m{tenant="b",connector="c"} 1"#, false),
            (r#"m{connector="c"} 1"#, false),
            (r#"m{topic="t",partition="0"} 1"#, true),
            (r#"m{group="a\"\n",topic="t"} 1"#, true),
            (r#"m{group="g",topic="u"} 1"#, false),
            (r#"m{group="g\",id=\"1"} 1"#, false),
            (r#"m{unlisted="t"} 1"#, false),
        ] {
            assert_eq!(names.shows_sample(line), is_shown, "{line}");
        }
    }
}
