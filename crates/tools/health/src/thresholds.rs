//! The thresholds that an operator sets on the console's Alerts page.

use client_core::{Cluster, Error, ErrorCode, StateTopic, Str};
use serde::Deserialize;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Thresholds {
    /// How long a record may wait for a group or a job; 0 for any time.
    pub lag_seconds: u64,
    /// Groups that may be late: names, or prefixes with a `*`.
    pub except_groups: Vec<String>,
    /// The free space that a disk needs.
    pub disk_percent: u8,
}

impl Default for Thresholds {
    fn default() -> Self {
        Self { lag_seconds: 300, except_groups: Vec::new(), disk_percent: 10 }
    }
}

impl Thresholds {
    /// Whether this group may have any lag.
    pub fn excepts(&self, group: &str) -> bool {
        self.lag_seconds == 0
            || self.except_groups.iter().any(|name| match name.strip_suffix('*') {
                Some(prefix) => group.starts_with(prefix),
                None => group == name,
            })
    }

    pub(crate) fn lag_ms(&self) -> i64 {
        let seconds = i64::try_from(self.lag_seconds).ok().filter(|it| *it > 0);
        seconds.unwrap_or(i64::MAX).saturating_mul(1_000)
    }
}

/// Follows the settings that the consoles of a cluster's nodes store.
#[derive(Default)]
pub(crate) struct StoredThresholds {
    /// `None` until the topic was read, or found missing.
    pub(crate) latest: Option<Thresholds>,
    end_offset: i64,
}

impl StoredThresholds {
    /// Changes nothing if it fails or is cancelled.
    pub(crate) async fn refresh(&mut self, cluster: &Cluster) -> Result<(), Error> {
        #[derive(Deserialize)]
        struct Value {
            settings: Thresholds,
        }
        let topic = StateTopic::new(cluster, Str::from_static(system_topics::ALERTS));
        let end_offset = match topic.end_offsets(vec![0], false).await {
            Ok(mut ends) => ends.remove(&0).unwrap_or(0),
            Err(Error::Refused {
                code: ErrorCode::UnknownTopicOrPartition | ErrorCode::TopicAuthorizationFailed,
                ..
            }) => 0,
            Err(error) => return Err(error),
        };
        if self.latest.is_some() && end_offset == self.end_offset {
            return Ok(());
        }
        let mut latest = Thresholds::default();
        if end_offset > 0 {
            let mut replay = topic.replay();
            while let Some(records) = replay.next(end_offset).await? {
                for record in records {
                    if record.key.as_deref() == Some(b"settings".as_slice())
                        && let Some(bytes) = &record.value
                        && let Ok(value) = serde_json::from_slice::<Value>(bytes)
                    {
                        latest = value.settings;
                    }
                }
            }
        }
        *self = Self { latest: Some(latest), end_offset };
        Ok(())
    }
}
