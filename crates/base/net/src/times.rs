//! How long requests take, by API and stage.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use env::Instant;
use metrics::{Counter, Distribution, Histogram};
use parking_lot::Mutex;
use wire::ApiKey;

use crate::Reply;

/// Stands for the API key in the times of followers' fetches.
pub const FOLLOWER_FETCH: i16 = 127;

/// API keys from here on are not counted.
const KEYS: usize = 128;
/// Versions from here on are not counted.
const VERSIONS: usize = 32;

/// The stages of a request, with Kafka's names (`RequestMetrics`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// From the request's last byte until the handler is called.
    RequestQueue,
    /// Until the handler completes or first waits.
    Local,
    /// From the handler's first wait until the response is ready.
    Remote,
    /// While the connection is muted after the response.
    Throttle,
    /// Until all earlier responses are in the output.
    ResponseQueue,
    /// Until the response is written to the socket.
    ResponseSend,
    /// From the request's last byte until the response is written to the socket.
    Total,
}

impl Stage {
    pub const ALL: [Self; 7] = [
        Self::RequestQueue,
        Self::Local,
        Self::Remote,
        Self::Throttle,
        Self::ResponseQueue,
        Self::ResponseSend,
        Self::Total,
    ];
}

/// The completed requests of one API.
#[derive(Clone, Debug)]
pub struct RequestTimes {
    pub api_key: i16,
    /// The number of requests, by version.
    pub versions: Vec<(i16, u64)>,
    /// Durations in microseconds, in the order of [`Stage::ALL`].
    pub stages: [Distribution; Stage::ALL.len()],
}

/// The request times of one data thread. APIs without requests take no memory.
#[derive(Debug)]
pub(crate) struct Times(Box<[OnceLock<Box<Api>>]>);

#[derive(Debug)]
struct Api {
    versions: [Counter; VERSIONS],
    stages: [Histogram; Stage::ALL.len()],
    /// The count of the error code 0, which takes no lock.
    successes: Counter,
    errors: Mutex<BTreeMap<i16, u64>>,
}

/// The times of one request so far.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeline {
    pub(crate) api_key: i16,
    pub(crate) api_version: i16,
    /// When the last byte was received.
    pub(crate) arrived: Instant,
    /// When the handler was called.
    pub(crate) called: Instant,
    /// When the handler completed or first waited.
    pub(crate) parked: Instant,
    /// When the response was ready.
    pub(crate) answered: Instant,
}

/// A request whose response is being sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leaving {
    pub(crate) line: Timeline,
    /// When the response was put into the output.
    pub(crate) turn: Instant,
    pub(crate) mute: Duration,
}

impl Default for Times {
    fn default() -> Self {
        Self((0..KEYS).map(|_| OnceLock::new()).collect())
    }
}

impl Times {
    fn api(&self, key: i16) -> Option<&Api> {
        let slot = self.0.get(usize::try_from(key).ok()?)?;
        Some(&**slot.get_or_init(Box::default))
    }

    /// Counts the error codes of a reply whose turn has come.
    pub(crate) fn leave(&self, line: Timeline, reply: &Reply, turn: Instant) -> Leaving {
        if let Some(api) = self.api(line.api_key) {
            api.successes.add(reply.errors.none.into());
            for (code, count) in &reply.errors.others {
                *api.errors.lock().entry(*code).or_default() += u64::from(*count);
            }
        }
        let api_key = match line.api_key {
            _ if reply.is_for_follower => FOLLOWER_FETCH,
            // A client has sent this unknown key.
            FOLLOWER_FETCH => -1,
            key => key,
        };
        Leaving { line: Timeline { api_key, ..line }, turn, mute: reply.mute }
    }

    /// Adds the counts by API key and error code.
    pub(crate) fn add_errors_to(&self, sums: &mut BTreeMap<(i16, i16), u64>) {
        for (key, slot) in self.0.iter().enumerate() {
            let Some(api) = slot.get() else { continue };
            *sums.entry((key as i16, 0)).or_default() += api.successes.get();
            for (code, count) in &*api.errors.lock() {
                *sums.entry((key as i16, *code)).or_default() += count;
            }
        }
    }

    /// Records a request whose response was sent.
    pub(crate) fn record(&self, leaving: &Leaving, sent: Instant) {
        let Leaving { line, turn, mute } = leaving;
        let Some(api) = self.api(line.api_key) else { return };
        let version = usize::try_from(line.api_version).ok();
        if let Some(count) = version.and_then(|version| api.versions.get(version)) {
            count.add(1);
        }
        let spans = [
            line.called.saturating_duration_since(line.arrived),
            line.parked.saturating_duration_since(line.called),
            line.answered.saturating_duration_since(line.parked),
            *mute,
            turn.saturating_duration_since(line.answered),
            sent.saturating_duration_since(*turn),
            sent.saturating_duration_since(line.arrived),
        ];
        for (histogram, span) in api.stages.iter().zip(spans) {
            histogram.record(u64::try_from(span.as_micros()).unwrap_or(u64::MAX));
        }
    }

    /// Adds the recorded times to `sums`, which is sorted by API key.
    pub(crate) fn add_to(&self, sums: &mut Vec<RequestTimes>, splits_fetches: bool) {
        for (key, slot) in self.0.iter().enumerate() {
            let Some(api) = slot.get() else { continue };
            let api_key = match key as i16 {
                FOLLOWER_FETCH if !splits_fetches => ApiKey::Fetch.code(),
                key => key,
            };
            let at = match sums.binary_search_by_key(&api_key, |sum| sum.api_key) {
                Ok(at) => at,
                Err(at) => {
                    sums.insert(at, RequestTimes::new(api_key));
                    at
                }
            };
            let sum = &mut sums[at];
            for (version, count) in api.versions.iter().map(Counter::get).enumerate() {
                sum.add_version(version as i16, count);
            }
            for (stage, histogram) in sum.stages.iter_mut().zip(&api.stages) {
                histogram.add_to(stage);
            }
        }
    }
}

impl Default for Api {
    fn default() -> Self {
        Self {
            versions: [const { Counter::new() }; VERSIONS],
            stages: std::array::from_fn(|_| Histogram::default()),
            successes: Counter::new(),
            errors: Mutex::default(),
        }
    }
}

impl RequestTimes {
    /// No requests.
    #[must_use]
    pub fn new(api_key: i16) -> Self {
        let stages = std::array::from_fn(|_| Distribution::default());
        Self { api_key, versions: Vec::new(), stages }
    }

    fn add_version(&mut self, version: i16, count: u64) {
        if count == 0 {
            return;
        }
        match self.versions.iter_mut().find(|(known, _)| *known == version) {
            Some((_, sum)) => *sum += count,
            None => self.versions.push((version, count)),
        }
    }

    /// The difference to `earlier`.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let of_version = |version| {
            let known = earlier.versions.iter().find(|(known, _)| *known == version);
            known.map_or(0, |(_, count)| *count)
        };
        let versions = self.versions.iter();
        let versions =
            versions.map(|(version, count)| (*version, count.saturating_sub(of_version(*version))));
        Self {
            api_key: self.api_key,
            versions: versions.collect(),
            stages: std::array::from_fn(|stage| self.stages[stage].since(&earlier.stages[stage])),
        }
    }

    /// Adds the requests of another server.
    pub fn merge(&mut self, other: &Self) {
        other.versions.iter().for_each(|(version, count)| self.add_version(*version, *count));
        for (stage, more) in self.stages.iter_mut().zip(&other.stages) {
            stage.merge(more);
        }
    }

    /// How long a stage took.
    #[must_use]
    pub fn stage(&self, stage: Stage) -> &Distribution {
        &self.stages[stage as usize]
    }
}
