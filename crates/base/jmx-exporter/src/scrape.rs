//! Collects the exported series of one scrape, and writes each family once.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use crate::Version;

pub(crate) const COUNTER: &str = "counter";
pub(crate) const UNTYPED: &str = "untyped";
const ERROR: &str = "jmx_scrape_error";

/// What a rule makes of an attribute.
pub(crate) struct Series {
    pub(crate) family: String,
    pub(crate) kind: &'static str,
    pub(crate) help: String,
    /// As they are written between the braces.
    pub(crate) labels: String,
    /// The bean and attribute, for `_objectname`.
    pub(crate) origin: String,
    /// Replaces the attribute's value.
    pub(crate) value: Option<f64>,
    pub(crate) factor: f64,
    /// Whether a part was taken from the attribute's value.
    pub(crate) uses_value: bool,
    /// Whether it has the name of the sample that it was made of.
    pub(crate) is_own: bool,
}

impl Series {
    /// The name of the samples. Version 0 adds a counter's `_total` only in `# HELP` and `# TYPE`.
    pub(crate) fn name(&self, kind: &str, version: Version) -> String {
        if version == Version::V0 { self.family.clone() } else { self.declared_name(kind) }
    }

    fn declared_name(&self, kind: &str) -> String {
        let needs_suffix = kind == COUNTER && !self.family.ends_with("_total");
        format!("{}{}", self.family, if needs_suffix { "_total" } else { "" })
    }
}

/// The exported series of a page so far.
#[derive(Default)]
pub struct Scrape {
    families: BTreeMap<String, Vec<(Arc<Series>, f64)>>,
    /// Whether a pattern has reached the limit on backtracking.
    pub(crate) has_failed: bool,
}

impl Scrape {
    pub(crate) fn add(&mut self, series: &Arc<Series>, value: &str) {
        if let Some(value) = series.value.or_else(|| value.parse().ok()) {
            let family = self.families.entry(series.family.clone()).or_default();
            family.push((Arc::clone(series), value * series.factor));
        }
    }

    pub(crate) fn write(self, version: Version, is_taken: &dyn Fn(&str) -> bool) -> String {
        let mut out = format!("# TYPE {ERROR} gauge\n{ERROR} {}\n", u8::from(self.has_failed));
        for samples in self.families.values() {
            let Some((first, _)) = samples.first() else { continue };
            let is_mixed = samples.iter().any(|it| it.0.kind != first.kind);
            let kind = if is_mixed && version == Version::V1 { UNTYPED } else { first.kind };
            let (name, declared) = (first.name(kind, version), first.declared_name(kind));
            if name == ERROR || is_taken(&name) {
                continue;
            }
            // A page may declare a name only once.
            if !is_taken(&declared) && (declared == name || !self.families.contains_key(&declared))
            {
                if !first.help.is_empty() {
                    _ = writeln!(out, "# HELP {declared} {}", first.help);
                }
                _ = writeln!(out, "# TYPE {declared} {kind}");
            }
            let mut seen = BTreeSet::new();
            let needs_origin =
                version == Version::V1 && !samples.iter().all(|it| seen.insert(&it.0.labels));
            seen.clear();
            for (series, value) in samples {
                if needs_origin {
                    let origin = metrics::escape(&series.origin);
                    let labels = format!("_objectname=\"{origin}\",{}", series.labels);
                    write_sample(&mut out, &name, labels.trim_end_matches(','), value);
                } else if seen.insert(&series.labels) {
                    write_sample(&mut out, &name, &series.labels, value);
                }
            }
        }
        out
    }
}

pub(crate) fn write_sample(
    out: &mut String,
    name: &str,
    labels: &str,
    value: &dyn std::fmt::Display,
) {
    if labels.is_empty() {
        _ = writeln!(out, "{name} {value}");
    } else {
        _ = writeln!(out, "{name}{{{labels}}} {value}");
    }
}
