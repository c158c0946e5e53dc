//! `ottla.traffic`: a broker's byte counters and request latencies, since it started.
//!
//! - `ottla.traffic`: Ottla's version.
//! - `produce` and `fetch`: a [`Histogram`].
//! - `flush`: a [`Histogram`] of the flushes, and `journal`: the bytes of the journals.
//! - `cold.read`: the bytes of old data that were read from the disk.
//! - `since` and `version`: the cursors of a request for changes.
//! - `topic.NAME`, for each topic with traffic: `BYTES_IN BYTES_OUT`.

use std::collections::BTreeMap;
use std::fmt;

use wire::Str;
use wire::extension::report::TRAFFIC;

use crate::words::{Words, find, optional};
use crate::{Entries, InvalidEntry, Report};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrafficReport {
    /// Ottla's version.
    pub version: String,
    pub produce: Histogram,
    pub fetch: Histogram,
    /// Release 0.2.0 does not report this.
    pub cold_read_bytes: Option<u64>,
    /// Empty before the first flush.
    pub flush: Histogram,
    pub journal_bytes: Option<u64>,
    /// If it is set, the topics that have not changed since this cursor are left out.
    pub since: Option<String>,
    /// The argument for the next request of [`Self::CHANGES`].
    pub cursor: Option<String>,
    pub topics: Vec<TopicTraffic>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicTraffic {
    pub name: String,
    pub bytes_in: u64,
    pub bytes_out: u64,
}

/// Counts of requests by their latency in microseconds, as words `MICROSECONDS:COUNT`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram(pub BTreeMap<u64, u64>);

impl TrafficReport {
    /// The key of a request for changes, followed by a cursor or by nothing. Earlier releases do
    /// not know it.
    pub const CHANGES: &'static str = "ottla.traffic:";
}

impl Report for TrafficReport {
    const KEY: &'static str = TRAFFIC;

    fn encode(&self) -> Entries {
        let mut entries = vec![
            (TRAFFIC.to_owned(), self.version.clone()),
            ("produce".to_owned(), self.produce.to_string()),
            ("fetch".to_owned(), self.fetch.to_string()),
        ];
        entries.extend(optional("cold.read", self.cold_read_bytes));
        entries.extend(optional("flush", Some(&self.flush).filter(|it| !it.0.is_empty())));
        entries.extend(optional("journal", self.journal_bytes));
        entries.extend(optional("since", self.since.as_ref()));
        entries.extend(optional("version", self.cursor.as_ref()));
        for TopicTraffic { name, bytes_in, bytes_out } in &self.topics {
            entries.push((format!("topic.{name}"), format!("{bytes_in} {bytes_out}")));
        }
        entries
    }

    fn decode(entries: &[(Str, Str)]) -> Result<Option<Self>, InvalidEntry> {
        let Some(version) = find(entries, TRAFFIC) else { return Ok(None) };
        let mut report = Self { version: version.to_owned(), ..Self::default() };
        for (name, value) in entries {
            match (name.as_str(), name.strip_prefix("topic.")) {
                ("produce", _) => report.produce = Histogram::decode(name, value)?,
                ("fetch", _) => report.fetch = Histogram::decode(name, value)?,
                ("cold.read", _) => report.cold_read_bytes = Some(Words::new(name, value).parse()?),
                ("flush", _) => report.flush = Histogram::decode(name, value)?,
                ("journal", _) => report.journal_bytes = Some(Words::new(name, value).parse()?),
                ("since", _) => report.since = Some(value.to_string()),
                ("version", _) => report.cursor = Some(value.to_string()),
                (_, Some(topic)) => {
                    let mut words = Words::new(name, value);
                    report.topics.push(TopicTraffic {
                        name: topic.to_owned(),
                        bytes_in: words.parse()?,
                        bytes_out: words.parse()?,
                    });
                }
                _ => {}
            }
        }
        Ok(Some(report))
    }
}

impl Histogram {
    pub fn add(&mut self, micros: u64, count: u64) {
        let total = self.0.entry(micros).or_default();
        *total = total.saturating_add(count);
    }

    pub(crate) fn decode(name: &str, text: &str) -> Result<Self, InvalidEntry> {
        let mut histogram = Self::default();
        for bucket in text.split_whitespace() {
            let (micros, count) = bucket.split_once(':').ok_or_else(|| InvalidEntry::new(name))?;
            histogram.add(Words::new(name, micros).parse()?, Words::new(name, count).parse()?);
        }
        Ok(histogram)
    }
}

impl fmt::Display for Histogram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for (micros, count) in &self.0 {
            write!(f, "{separator}{micros}:{count}")?;
            separator = " ";
        }
        Ok(())
    }
}
