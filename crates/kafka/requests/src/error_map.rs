//! Maps controller errors to Kafka's error codes and messages.

use metadata::controller::{Error, Message, Reason};
use wire::{ErrorCode, Str};

pub fn code(reason: Reason) -> ErrorCode {
    match reason {
        Reason::BrokerIdNotRegistered => ErrorCode::BrokerIdNotRegistered,
        Reason::ClusterAuthorizationFailed => ErrorCode::ClusterAuthorizationFailed,
        Reason::GroupAuthorizationFailed => ErrorCode::GroupAuthorizationFailed,
        Reason::ControllerIdNotRegistered => ErrorCode::ControllerIdNotRegistered,
        Reason::DelegationTokenExpired => ErrorCode::DelegationTokenExpired,
        Reason::DelegationTokenNotFound => ErrorCode::DelegationTokenNotFound,
        Reason::DelegationTokenOwnerMismatch => ErrorCode::DelegationTokenOwnerMismatch,
        Reason::DuplicateBrokerRegistration => ErrorCode::DuplicateBrokerRegistration,
        Reason::DuplicateResource => ErrorCode::DuplicateResource,
        Reason::ElectionNotNeeded => ErrorCode::ElectionNotNeeded,
        Reason::EligibleLeadersNotAvailable => ErrorCode::EligibleLeadersNotAvailable,
        Reason::FencedLeaderEpoch => ErrorCode::FencedLeaderEpoch,
        Reason::InconsistentClusterId => ErrorCode::InconsistentClusterId,
        Reason::IneligibleReplica => ErrorCode::IneligibleReplica,
        Reason::InvalidConfig => ErrorCode::InvalidConfig,
        Reason::InvalidPartitions => ErrorCode::InvalidPartitions,
        Reason::InvalidRegistration => ErrorCode::InvalidRegistration,
        Reason::InvalidReplicaAssignment => ErrorCode::InvalidReplicaAssignment,
        Reason::InvalidReplicationFactor => ErrorCode::InvalidReplicationFactor,
        Reason::InvalidRequest => ErrorCode::InvalidRequest,
        Reason::InvalidTopic => ErrorCode::InvalidTopicException,
        Reason::InvalidUpdateVersion => ErrorCode::InvalidUpdateVersion,
        Reason::NewLeaderElected => ErrorCode::NewLeaderElected,
        Reason::NoReassignmentInProgress => ErrorCode::NoReassignmentInProgress,
        Reason::NotController => ErrorCode::NotController,
        Reason::NotLeaderOrFollower => ErrorCode::NotLeaderOrFollower,
        Reason::PolicyViolation => ErrorCode::PolicyViolation,
        Reason::PreferredLeaderNotAvailable => ErrorCode::PreferredLeaderNotAvailable,
        Reason::RequestTimedOut => ErrorCode::RequestTimedOut,
        Reason::ResourceNotFound => ErrorCode::ResourceNotFound,
        Reason::StaleBrokerEpoch => ErrorCode::StaleBrokerEpoch,
        Reason::ThrottlingQuotaExceeded => ErrorCode::ThrottlingQuotaExceeded,
        Reason::TopicAlreadyExists => ErrorCode::TopicAlreadyExists,
        Reason::TopicAuthorizationFailed => ErrorCode::TopicAuthorizationFailed,
        Reason::TopicDeletionDisabled => ErrorCode::TopicDeletionDisabled,
        Reason::UnacceptableCredential => ErrorCode::UnacceptableCredential,
        Reason::UnknownServerError => ErrorCode::UnknownServerError,
        Reason::UnknownTopicId => ErrorCode::UnknownTopicId,
        Reason::UnknownTopicOrPartition => ErrorCode::UnknownTopicOrPartition,
        Reason::UnsupportedSaslMechanism => ErrorCode::UnsupportedSaslMechanism,
        Reason::UnsupportedVersion => ErrorCode::UnsupportedVersion,
    }
}

/// The error code and message for a response.
///
/// As in Kafka, UNKNOWN_SERVER_ERROR has no message, so that no internals leak.
pub fn to_wire(error: &Error) -> (i16, Option<Str>) {
    let code = code(error.reason);
    let text = match &error.message {
        _ if code == ErrorCode::UnknownServerError => None,
        Message::Absent => None,
        Message::Standard => Some(Str::from(code.text())),
        Message::Text(text) => Some(Str::copy_from(text)),
    };
    (code.code(), text)
}

/// Like [`to_wire`]; success maps to NONE without a message.
pub fn result_to_wire<T>(result: &Result<T, Error>) -> (i16, Option<Str>) {
    match result {
        Ok(_) => (ErrorCode::None.code(), None),
        Err(error) => to_wire(error),
    }
}
