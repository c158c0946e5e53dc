//! Why RabbitMQ did not do something.

use connector::Error;

#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Trouble {
    /// It is away, busy, or has ended the connection for a reason that passes.
    #[error("{0}")]
    Away(String),
    #[error("{0}")]
    Tls(String),
    #[error("{0}")]
    Login(String),
    /// It refuses something else, and only a person can help.
    #[error("RabbitMQ says: {text}{}", hint(*.code, .text))]
    Refused { code: u16, text: String },
}

/// The code of AMQP for a message that a condition of the server does not allow.
pub(crate) const PRECONDITION: u16 = 406;
const ACCESS: u16 = 403;
const NOT_FOUND: u16 = 404;
const NOT_ALLOWED: u16 = 530;

/// What to do about a refusal.
fn hint(code: u16, text: &str) -> &'static str {
    match code {
        NOT_FOUND if text.contains("no queue") => ". Declare the queue, or correct its name",
        NOT_FOUND if text.contains("no exchange") => ". Declare the exchange, or correct its name",
        ACCESS => ". Give the user the right with `rabbitmqctl set_permissions`",
        NOT_ALLOWED if text.contains("vhost") => ". Look at rabbitmq.virtual.host",
        _ => "",
    }
}

impl Trouble {
    /// The reason that the server gave when it closed a channel or the connection.
    pub(crate) fn closed(code: u16, text: &str) -> Self {
        // A node of a cluster that is down, a queue that starts again, and acknowledgements that
        // came too late have codes of errors that last.
        const PASSING: [&str; 3] = ["down or inaccessible", "stopped by supervisor", "timed out"];
        let lasts = matches!(code, PRECONDITION | ACCESS | NOT_FOUND | NOT_ALLOWED | 402);
        match lasts && !PASSING.iter().any(|known| text.contains(known)) {
            true => Trouble::Refused { code, text: text.to_owned() },
            false => Trouble::Away(format!("RabbitMQ has ended the connection: {text}")),
        }
    }

    pub(crate) fn strange() -> Self {
        let text = "what answers does not speak AMQP 0-9-1, the protocol of RabbitMQ's port 5672";
        Trouble::Away(text.to_owned())
    }
}

impl From<crate::values::Malformed> for Trouble {
    fn from(_: crate::values::Malformed) -> Self {
        Trouble::strange()
    }
}

impl From<Trouble> for Error {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::Away(reason) => Error::Retry(reason),
            lasting => Error::Failed(lasting.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_passes_is_tried_again() {
        let text =
            "NOT_FOUND - home node 'a' of durable queue 'q' in vhost '/' is down or inaccessible";
        assert!(matches!(Error::from(Trouble::closed(404, text)), Error::Retry(_)));
        assert!(matches!(Error::from(Trouble::closed(320, "CONNECTION_FORCED")), Error::Retry(_)));
        let lasting = Error::from(Trouble::closed(404, "NOT_FOUND - no queue 'q' in vhost '/'"));
        let text = "RabbitMQ says: NOT_FOUND - no queue 'q' in vhost '/'. Declare the queue, or \
                    correct its name";
        assert!(matches!(&lasting, Error::Failed(reason) if reason == text), "{lasting}");
    }
}
