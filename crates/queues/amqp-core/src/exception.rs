//! The errors with which a server closes a channel or a connection.

use std::fmt::Display;

use amqp_codec::Malformed;

/// A reply code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Code {
    ConnectionForced = 320,
    AccessRefused = 403,
    NotFound = 404,
    ResourceLocked = 405,
    PreconditionFailed = 406,
    FrameError = 501,
    CommandInvalid = 503,
    ChannelError = 504,
    UnexpectedFrame = 505,
    ResourceError = 506,
    NotAllowed = 530,
    NotImplemented = 540,
    InternalError = 541,
}

impl Code {
    pub fn name(self) -> &'static str {
        match self {
            Self::ConnectionForced => "CONNECTION_FORCED",
            Self::AccessRefused => "ACCESS_REFUSED",
            Self::NotFound => "NOT_FOUND",
            Self::ResourceLocked => "RESOURCE_LOCKED",
            Self::PreconditionFailed => "PRECONDITION_FAILED",
            Self::FrameError => "FRAME_ERROR",
            Self::CommandInvalid => "COMMAND_INVALID",
            Self::ChannelError => "CHANNEL_ERROR",
            Self::UnexpectedFrame => "UNEXPECTED_FRAME",
            Self::ResourceError => "RESOURCE_ERROR",
            Self::NotAllowed => "NOT_ALLOWED",
            Self::NotImplemented => "NOT_IMPLEMENTED",
            Self::InternalError => "INTERNAL_ERROR",
        }
    }

    /// Whether it closes the connection rather than one channel.
    pub fn closes_connection(self) -> bool {
        !(Self::AccessRefused..=Self::PreconditionFailed).contains(&self)
    }

    pub fn because(self, reason: impl Display) -> Exception {
        Exception { code: self, reason: reason.to_string() }
    }
}

/// Its text is the reply text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} - {reason}", code.name())]
pub struct Exception {
    pub code: Code,
    pub reason: String,
}

impl From<Malformed> for Exception {
    fn from(error: Malformed) -> Self {
        Code::FrameError.because(error)
    }
}
