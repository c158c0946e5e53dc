//! Quotas of clients: which one holds for whom, and how long a client that takes more has to wait
//! (kafka-semantics 176 to 183). Time is in ms from any beginning.

mod rate;
mod rules;
mod tokens;

pub use rate::Rate;
pub use rules::{QuotaKind, QuotaRules, Sharers, connection_rates};
pub use tokens::TokenBucket;

/// What a rate is measured over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaWindow {
    /// How many samples count, the one that is being filled included; at least 1.
    pub samples: u32,
    /// The length of a sample, at least 1 ms.
    pub sample_ms: u64,
}

impl QuotaWindow {
    /// A window as settings say it.
    pub fn new(samples: i32, sample_seconds: i32) -> Self {
        let sample_seconds = u64::try_from(sample_seconds).unwrap_or(1).max(1);
        let samples = u32::try_from(samples).unwrap_or(1).max(1);
        Self { samples, sample_ms: sample_seconds * 1_000 }
    }

    pub(crate) fn span_ms(self) -> u64 {
        self.sample_ms.saturating_mul(self.samples.into())
    }
}
