//! The schedule of the active controller's periodic tasks.

use std::time::Duration;

use config::Value;
use env::Instant;
use metadata::controller::Settings;
use requests::delegation_tokens;

/// How often restarted brokers are checked until they lead their partitions again.
const RETURN_PERIOD: Duration = Duration::from_secs(1);

/// When each of the periodic tasks is due. A period of zero means never.
#[derive(Debug)]
pub(crate) struct Timers {
    /// The idle time after which a no-op record is written, so that the high watermark advances.
    idle: Duration,
    /// How often leadership goes back to preferred replicas (kafka-semantics 61).
    balance: Duration,
    /// How often unclean elections are tried where they are allowed (kafka-semantics 58).
    unclean: Duration,
    /// How often expired delegation tokens are removed.
    tokens: Duration,
    no_op_at: Instant,
    balance_at: Instant,
    return_at: Instant,
    unclean_at: Instant,
    tokens_at: Instant,
}

impl Timers {
    pub(crate) fn new(settings: &Settings, now: Instant) -> Self {
        let replication = &settings.server.replication;
        let balance = if replication.auto_leader_rebalance_enable {
            seconds(replication.leader_imbalance_check_interval_seconds)
        } else {
            Duration::ZERO
        };
        let server = &settings.server;
        let tokens = match server.value("delegation.token.expiry.check.interval.ms") {
            Some(Value::Long(interval)) if delegation_tokens::secrets(server).is_some() => {
                millis(*interval)
            }
            _ => Duration::ZERO,
        };
        Self {
            tokens,
            idle: millis(settings.server.metadata_log.max_idle_interval_ms.into()),
            balance,
            unclean: millis(replication.unclean_leader_election_interval_ms),
            no_op_at: now,
            balance_at: now,
            return_at: now,
            unclean_at: now,
            tokens_at: now,
        }
    }

    /// Restarts all timers for a new epoch.
    pub(crate) fn restart(&mut self, now: Instant) {
        self.no_op_at = now + self.idle;
        self.balance_at = now + self.balance;
        self.return_at = now + RETURN_PERIOD;
        self.unclean_at = now + self.unclean;
        self.tokens_at = now + self.tokens;
    }

    /// When the next periodic task is due. A controller that is alone writes no no-op records.
    pub(crate) fn next(&self, is_alone: bool) -> Option<Instant> {
        let all = [
            (if is_alone { Duration::ZERO } else { self.idle }, self.no_op_at),
            (self.balance, self.balance_at),
            (self.unclean, self.unclean_at),
            (self.tokens, self.tokens_at),
        ];
        all.into_iter().filter(|(period, _)| !period.is_zero()).map(|(_, at)| at).min()
    }

    pub(crate) fn is_no_op_due(&self, now: Instant) -> bool {
        !self.idle.is_zero() && now >= self.no_op_at
    }

    pub(crate) fn is_balance_due(&self, now: Instant) -> bool {
        !self.balance.is_zero() && now >= self.balance_at
    }

    /// When to check whether restarted brokers can lead; `None` without auto leader rebalancing.
    pub(crate) fn next_return(&self) -> Option<Instant> {
        (!self.balance.is_zero()).then_some(self.return_at)
    }

    /// Schedules the next check of restarted brokers, at once if work remains.
    pub(crate) fn returned(&mut self, now: Instant, is_more: bool) {
        self.return_at = if is_more { now } else { now + RETURN_PERIOD };
    }

    pub(crate) fn is_unclean_election_due(&self, now: Instant) -> bool {
        !self.unclean.is_zero() && now >= self.unclean_at
    }

    pub(crate) fn are_tokens_due(&self, now: Instant) -> bool {
        !self.tokens.is_zero() && now >= self.tokens_at
    }

    pub(crate) fn removed_tokens(&mut self, now: Instant) {
        self.tokens_at = now + self.tokens;
    }

    /// A record was written, so the log is not idle.
    pub(crate) fn wrote(&mut self, now: Instant) {
        self.no_op_at = now + self.idle;
    }

    /// Schedules the next leader rebalance, at once if work remains.
    pub(crate) fn balanced(&mut self, now: Instant, is_more: bool) {
        self.balance_at = if is_more { now } else { now + self.balance };
    }

    /// Schedules the next unclean elections, at once if work remains.
    pub(crate) fn elected_unclean(&mut self, now: Instant, is_more: bool) {
        self.unclean_at = if is_more { now } else { now + self.unclean };
    }
}

fn millis(count: i64) -> Duration {
    Duration::from_millis(u64::try_from(count).unwrap_or(0))
}

fn seconds(count: i64) -> Duration {
    Duration::from_secs(u64::try_from(count).unwrap_or(0))
}
