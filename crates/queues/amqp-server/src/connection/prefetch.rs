//! The prefetch limit of each consumer of a channel (`basic.qos` without `global`).
//!
//! Clients mean two things by a `basic.qos` on a channel that has consumers. Some give each consumer
//! a limit of its own, and send it just before `basic.consume`; RabbitMQ applies it only to later
//! consumers. Others, such as Celery, adjust their running consumers. So a new limit reaches those
//! only once it is clear that no `basic.consume` follows it.

/// How long a `basic.consume` may take to follow its `basic.qos`.
const FOLLOW_MS_MAX: i64 = 1_000;

#[derive(Default)]
pub(super) struct Prefetch {
    /// 0 is no limit.
    count: u16,
    purpose: Purpose,
}

/// What the last `basic.qos` was for.
#[derive(Clone, Copy, Default)]
enum Purpose {
    #[default]
    NewConsumers,
    Unknown {
        since_ms: i64,
    },
    RunningConsumers,
}

impl Prefetch {
    pub(super) fn count(&self) -> u16 {
        self.count
    }

    /// Takes a `basic.qos`. Returns whether the running consumers get its limit now.
    pub(super) fn set(&mut self, count: u16, has_consumers: bool, now_ms: i64) -> bool {
        self.count = count;
        self.purpose = match self.purpose {
            _ if !has_consumers => Purpose::NewConsumers,
            Purpose::NewConsumers => Purpose::Unknown { since_ms: now_ms },
            Purpose::Unknown { .. } | Purpose::RunningConsumers => Purpose::RunningConsumers,
        };
        matches!(self.purpose, Purpose::RunningConsumers)
    }

    /// Returns the limit of a consumer that starts.
    pub(super) fn for_new_consumer(&mut self) -> u16 {
        self.purpose = Purpose::NewConsumers;
        self.count
    }

    /// Returns true once when no consumer has followed a `basic.qos` in time.
    pub(super) fn becomes_due(&mut self, now_ms: i64) -> bool {
        let Purpose::Unknown { since_ms } = self.purpose else { return false };
        let is_due = now_ms - since_ms >= FOLLOW_MS_MAX;
        if is_due {
            self.purpose = Purpose::RunningConsumers;
        }
        is_due
    }
}
