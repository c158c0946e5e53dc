//! The errors of client telemetry.

/// The reason why a client gets no subscription, or why its push is refused (kafka-semantics 236,
/// 237).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// No client can have this id.
    #[error("invalid client instance ID")]
    InvalidInstanceId,
    /// The client has already sent its last push.
    #[error("the client has already sent its terminating request")]
    Terminated,
    /// The push interval has not passed yet.
    #[error("the push interval has not elapsed")]
    TooEarly,
    /// The subscriptions have changed, or the id belongs to another client.
    #[error("unknown subscription ID")]
    UnknownSubscriptionId,
    /// No codec has this id.
    #[error("unknown compression type {0}")]
    UnsupportedCompressionType(i8),
    /// The push is larger than `telemetry.max.bytes`.
    #[error("the payload of {length} bytes exceeds the limit of {max}")]
    TooLarge {
        /// In bytes.
        length: usize,
        /// In bytes.
        max: usize,
    },
}

impl Refusal {
    /// Tells whether the client may request its subscription again before its interval has passed.
    pub(crate) fn lets_ask_again(self) -> bool {
        matches!(self, Self::UnknownSubscriptionId | Self::UnsupportedCompressionType(_))
    }
}
