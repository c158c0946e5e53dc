//! Follows how much log the databases of sources keep for them.
//!
//! A paused or failed source has no task that could tell, and its slot grows fastest. So the worker that
//! has the connector asks the database itself, whenever the jobs are listed and the last result is old.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use connector::{Error, JsonObject, Plugin, RetainedLog, Settings};
use env::Instant;
use job_status::Slot;
use parking_lot::Mutex;

use super::Herder;
use crate::Properties;

/// A source that has just started has no slot yet.
const FIRST_DELAY: Duration = Duration::from_secs(20);
const INTERVAL: Duration = Duration::from_secs(30);
/// After an error that does not pass by itself. Repeated wrong passwords can lock an account.
const FAILED_INTERVAL: Duration = Duration::from_mins(10);
const TIMEOUT: Duration = Duration::from_secs(20);
/// The growth is that over this many samples. A healthy slot advances in steps.
const SAMPLES_MAX: usize = 11;

/// By connector.
#[derive(Default)]
pub(super) struct Slots(Mutex<BTreeMap<String, Followed>>);

struct Followed {
    config: Arc<Properties>,
    due: Instant,
    /// The oldest first.
    samples: VecDeque<Sample>,
}

struct Sample {
    at: Instant,
    log: RetainedLog,
}

impl Followed {
    fn add(&mut self, log: Option<RetainedLog>, at: Instant) {
        let Some(log) = log else { return self.samples.clear() };
        // The source has read on, so the earlier growth says nothing of the future.
        if self.samples.back().is_some_and(|it| it.log.bytes > log.bytes) {
            self.samples.clear();
        }
        if self.samples.len() >= SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(Sample { at, log });
    }

    /// The last result stays while the database does not respond.
    fn slot(&self) -> Option<Slot> {
        let (first, last) = self.samples.front().zip(self.samples.back())?;
        let seconds = last.at.saturating_duration_since(first.at).as_secs().cast_signed();
        Some(Slot {
            name: last.log.name.clone(),
            retained_bytes: last.log.bytes,
            usual_bytes: last.log.usual_bytes,
            bytes_left: last.log.bytes_left,
            bytes_per_second: (last.log.bytes - first.log.bytes).checked_div(seconds).unwrap_or(0),
        })
    }
}

impl Slots {
    pub(super) fn forget(&self, connector: &str) {
        self.0.lock().remove(connector);
    }
}

impl Herder {
    /// The slot of a source as it was last read. Begins to read it again if that is due.
    pub(super) fn slot(&self, name: &str, config: &Arc<Properties>) -> Option<Slot> {
        if !self.runs(name, None) {
            self.0.slots.forget(name);
            return None;
        }
        let env = self.worker().env();
        let now = env.now();
        let mut slots = self.0.slots.0.lock();
        let followed = slots.entry(name.to_owned()).or_insert_with(|| Followed {
            config: Arc::clone(config),
            due: now + FIRST_DELAY,
            samples: VecDeque::new(),
        });
        if followed.config != *config {
            followed.config = Arc::clone(config);
            followed.due = followed.due.min(now + FIRST_DELAY);
        }
        if now >= followed.due {
            followed.due = now + INTERVAL;
            let reading = self.clone().read_slot(name.to_owned(), Arc::clone(config));
            drop(env.spawn("read slot", reading));
        }
        followed.slot()
    }

    async fn read_slot(self, name: String, config: Arc<Properties>) {
        let result = self.retained_log(&config, None).await;
        let now = self.worker().env().now();
        let mut slots = self.0.slots.0.lock();
        let Some(followed) = slots.get_mut(&name) else { return };
        match result {
            Ok(log) => followed.add(log, now),
            Err(error) => {
                // The connector's own status has the reason, once it runs.
                tracing::debug!("cannot read the replication slot of connector {name}: {error}");
                if !matches!(error, Error::Retry(_)) {
                    followed.due = now + FAILED_INTERVAL;
                }
            }
        }
    }

    /// With an `offset`, the result also tells whether the log is where that has left it.
    pub(super) async fn retained_log(
        &self,
        config: &Properties,
        offset: Option<&JsonObject>,
    ) -> Result<Option<RetainedLog>, Error> {
        let Some(plugin @ Plugin::Source(source)) = self.plugin(config) else { return Ok(None) };
        let settings = self.worker().resolve(config, plugin);
        let settings = settings.map_err(|error| Error::Failed(error.to_string()))?;
        // Only now, since a tenant's config may have no internal setting.
        let mut values = settings.values().clone();
        if let Some(offset) = offset {
            values.insert(RetainedLog::OFFSET.to_owned(), serde_json::json!(offset).to_string());
        }
        let settings = Settings::from(values);
        tokio::select! {
            biased;
            result = source.retained_log(&settings) => result,
            () = self.worker().env().sleep(TIMEOUT) => {
                Err(Error::Retry("the database did not respond in time".to_owned()))
            }
        }
    }
}
