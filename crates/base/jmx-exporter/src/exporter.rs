//! Passes samples through the rules, and caches the result for each attribute.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metrics::{Kind, Row, STATISTICS, Sample, table};

use crate::bean::{self, Source};
use crate::config::Config;
use crate::rates::Rates;
use crate::rule::Input;
use crate::scrape::{Series, write_sample};
use crate::{Error, Scrape, Version};

/// A bean is forgotten if no scrape has had it for this long.
const UNSEEN_MAX: Duration = Duration::from_mins(15);

/// The rules, and what they gave in earlier scrapes.
pub struct Exporter {
    config: Config,
    /// By the names of their samples.
    rows: BTreeMap<String, &'static Row>,
    /// By the name and labels of the sample.
    beans: BTreeMap<String, Bean>,
}

#[derive(Default)]
struct Bean {
    matched_text: String,
    attributes: Vec<Attribute>,
    /// Whether the sample was written only for the exporter.
    is_statistic: bool,
    rates: Rates,
    last_seen: Duration,
}

struct Attribute {
    name: String,
    source: Source,
    /// The value with which the rules were last matched.
    value: Option<String>,
    /// The number of rules that did not match it.
    skipped: usize,
    series: Option<Arc<Series>>,
}

impl Exporter {
    /// # Errors
    /// The configuration is invalid, or has a key that is not supported.
    pub fn new(yaml: &str, version: Version) -> Result<Self, Error> {
        let mut rows = BTreeMap::new();
        for row in table::rows() {
            rows.insert(row.name.to_owned(), row);
            if row.kind == Kind::Summary {
                rows.extend(["_sum", "_count"].map(|it| (format!("{}{it}", row.name), row)));
            }
        }
        Ok(Self { config: Config::parse(yaml, version)?, rows, beans: BTreeMap::new() })
    }

    /// Adds the series for whole lines of a page to `scrape`, and returns the lines. If a rule gives
    /// a sample the name that it has, the sample gains the rule's labels, so that sums count it once.
    pub fn export(&mut self, lines: &str, uptime: Duration, scrape: &mut Scrape) -> String {
        let mut out = String::with_capacity(lines.len());
        for line in lines.split_inclusive('\n') {
            let known = Sample::parse(line).and_then(|it| Some((*self.rows.get(it.name)?, it)));
            let Some((row, sample)) = known.filter(|it| it.0.mbean.is_some()) else {
                out.push_str(line);
                continue;
            };
            let entry = self.beans.entry(sample.series.to_owned());
            let bean = entry.or_insert_with(|| Bean::new(&self.config, row, &sample));
            bean.last_seen = uptime;
            if row.kind != Kind::Gauge {
                bean.rates.update(sample.value.parse().unwrap_or(0.0), uptime);
            }
            match bean.export(&self.config, row, &sample, scrape) {
                _ if bean.is_statistic => {}
                Some(own) => write_sample(&mut out, sample.name, &own.labels, &sample.value),
                None => out.push_str(line),
            }
        }
        out
    }

    /// Returns the end of the page. The names in the table of metrics keep their own series.
    pub fn finish(&mut self, scrape: Scrape, uptime: Duration) -> String {
        self.beans.retain(|_, bean| uptime.saturating_sub(bean.last_seen) < UNSEEN_MAX);
        scrape.write(self.config.version, &|name| self.rows.contains_key(name))
    }
}

impl Bean {
    fn new(config: &Config, row: &Row, sample: &Sample<'_>) -> Self {
        let is_statistic = STATISTICS.contains(&sample.label("quantile").as_str());
        let mut new = Self { is_statistic, ..Self::default() };
        if let Some(object) = bean::object_name(row, sample) {
            new.matched_text = object.matched_text();
            for (name, source) in bean::attributes(row, sample) {
                if config.selects(&object, &name) {
                    new.attributes.push(Attribute {
                        name,
                        source,
                        value: None,
                        skipped: 0,
                        series: None,
                    });
                }
            }
            new.attributes.shrink_to_fit();
        }
        new
    }

    /// Returns the series that has the sample's own name, if there is one.
    fn export(
        &mut self,
        config: &Config,
        row: &Row,
        sample: &Sample<'_>,
        scrape: &mut Scrape,
    ) -> Option<Arc<Series>> {
        let mut own = None;
        for attribute in &mut self.attributes {
            let value = match &attribute.source {
                Source::Sample => sample.value.to_owned(),
                Source::Average(index) => format!("{:?}", self.rates.averages[*index]),
                Source::Mean => format!("{:?}", self.rates.mean()),
                Source::Text(text) => text.clone(),
            };
            if attribute.update(config, row, sample, &self.matched_text, &value).is_err() {
                scrape.has_failed = true;
                continue;
            }
            let Some(series) = &attribute.series else { continue };
            match attribute.source {
                Source::Sample | Source::Text(_) if series.is_own => own = Some(Arc::clone(series)),
                // A string is no number, even if it looks like one.
                Source::Text(_) => scrape.add(series, ""),
                _ => scrape.add(series, &value),
            }
        }
        own
    }
}

impl Attribute {
    /// Finds the first matching rule. Only what can depend on a changed value is done again.
    fn update(
        &mut self,
        config: &Config,
        row: &Row,
        sample: &Sample<'_>,
        bean: &str,
        value: &str,
    ) -> Result<(), java_compat::Error> {
        if self.value.as_deref() == Some(value) {
            return Ok(());
        }
        let input = Input { sample, bean, attribute: &self.name, value };
        let mut skipped = config.rules.len();
        for (index, rule) in config.rules.iter().enumerate() {
            let is_known = rule.ignores_value && self.value.is_some() && index <= self.skipped;
            let is_match = if is_known { index == self.skipped } else { rule.matches(&input)? };
            if is_match {
                skipped = index;
                break;
            }
        }
        if skipped != self.skipped || self.series.as_ref().is_none_or(|it| it.uses_value) {
            self.series = if let Some(rule) = config.rules.get(skipped)
                && let Some(object) = bean::object_name(row, sample)
            {
                rule.apply(config, &object, &input)?.map(Arc::new)
            } else {
                None
            };
        }
        (self.skipped, self.value) = (skipped, Some(value.to_owned()));
        Ok(())
    }
}
