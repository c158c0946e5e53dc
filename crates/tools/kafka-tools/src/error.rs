//! The errors of the tools.

use env::Termination;

/// The reason why a tool failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The command line is invalid. The usage follows the message.
    #[error(transparent)]
    Usage(#[from] crate::options::Refused),
    /// An argument is invalid. Only this message is printed.
    #[error("{0}")]
    Refused(String),
    /// The pattern of a date has no meaning.
    #[error(transparent)]
    DatePattern(#[from] convert::PatternError),
    /// A file cannot be read.
    #[error("{path}: {reason}")]
    File { path: String, reason: String },
    /// A setting has an invalid value.
    #[error("Invalid value {value} for configuration {name}: {allowed}")]
    Invalid { name: String, value: String, allowed: String },
    /// The cluster has refused a request. The message begins with the name of Java's exception.
    #[error("{}", crate::exception::shown(.0))]
    Client(#[from] client_core::Error),
    /// The error was printed already.
    #[error("failed")]
    AlreadyReported,
    /// A signal ended the tool, which must end with this exit code.
    #[error("terminated by a signal")]
    Ended(u8),
    /// The input cannot be read, or the output cannot be written.
    #[error("{0}")]
    Io(#[from] std::io::Error),
}

impl Error {
    pub fn invalid(name: &str, value: &str, allowed: &str) -> Self {
        let own = str::to_owned;
        Self::Invalid { name: own(name), value: own(value), allowed: own(allowed) }
    }
}

/// Returns the exit code that shells expect after a signal.
pub(crate) fn exit_code_after(asked: Termination) -> u8 {
    match asked {
        Termination::Interrupt => 130,
        Termination::Terminate => 143,
    }
}

#[cfg(test)]
mod tests {
    use wire::ErrorCode;

    #[test]
    fn an_empty_message_is_replaced_by_the_text_of_its_code() {
        let code = ErrorCode::GroupAuthorizationFailed;
        let reason = |message| client_core::Error::refused(code.code(), Some(message)).to_string();
        assert_eq!(reason(""), code.text());
        assert_eq!(reason("denied"), "denied");
    }
}
