//! The errors of the controller.

use std::borrow::Cow;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error with Apache Kafka's text, if Kafka has one.
///
/// Tools print the text, and some match on it, so it is part of the protocol.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason:?}: {message:?}")]
pub struct Error {
    /// The reason, which decides the error code.
    pub reason: Reason,
    pub message: Message,
}

/// The text that goes with an error code.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// The response field is null.
    Absent,
    /// The standard text of the error code.
    Standard,
    Text(Cow<'static, str>),
}

/// The reason of an error, which is an error code of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    BrokerIdNotRegistered,
    ClusterAuthorizationFailed,
    GroupAuthorizationFailed,
    ControllerIdNotRegistered,
    DelegationTokenExpired,
    DelegationTokenNotFound,
    DelegationTokenOwnerMismatch,
    DuplicateBrokerRegistration,
    DuplicateResource,
    ElectionNotNeeded,
    EligibleLeadersNotAvailable,
    FencedLeaderEpoch,
    InconsistentClusterId,
    IneligibleReplica,
    InvalidConfig,
    InvalidPartitions,
    InvalidRegistration,
    InvalidReplicaAssignment,
    InvalidReplicationFactor,
    InvalidRequest,
    InvalidTopic,
    InvalidUpdateVersion,
    NewLeaderElected,
    NoReassignmentInProgress,
    NotController,
    NotLeaderOrFollower,
    PolicyViolation,
    PreferredLeaderNotAvailable,
    RequestTimedOut,
    ResourceNotFound,
    StaleBrokerEpoch,
    ThrottlingQuotaExceeded,
    TopicAlreadyExists,
    TopicAuthorizationFailed,
    TopicDeletionDisabled,
    UnacceptableCredential,
    UnknownServerError,
    UnknownTopicId,
    UnknownTopicOrPartition,
    UnsupportedSaslMechanism,
    UnsupportedVersion,
}

impl Error {
    /// Creates an error with its own text.
    pub fn new(reason: Reason, text: impl Into<Cow<'static, str>>) -> Self {
        Self { reason, message: Message::Text(text.into()) }
    }

    /// Creates an error with the standard text of its code.
    pub fn standard(reason: Reason) -> Self {
        Self { reason, message: Message::Standard }
    }

    /// Creates an error whose text field is null.
    pub fn without_text(reason: Reason) -> Self {
        Self { reason, message: Message::Absent }
    }
}
