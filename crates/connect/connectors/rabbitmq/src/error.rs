//! Why RabbitMQ did not do something.

use connector_io::Error as RemoteError;

/// The code of AMQP for a message that a condition of the server does not allow.
const PRECONDITION: u16 = 406;
const ACCESS: u16 = 403;
const NOT_FOUND: u16 = 404;
const NOT_ALLOWED: u16 = 530;

/// What to do about a refusal.
fn hint(code: u16, text: &str) -> &'static str {
    match code {
        NOT_FOUND if text.contains("no queue") => ". Declare the queue, or correct its name",
        NOT_FOUND if text.contains("no exchange") => ". Declare the exchange, or correct its name",
        ACCESS => ". Grant the permission with `rabbitmqctl set_permissions`",
        NOT_ALLOWED if text.contains("vhost") => ". Check rabbitmq.virtual.host",
        _ => "",
    }
}

/// Classifies the reply code with which the server closed a channel or the connection.
/// `PRECONDITION_FAILED` is the only code that becomes [`RemoteError::Rejected`].
pub(crate) fn closed(code: u16, text: &str) -> RemoteError {
    // A cluster node that is down, a restarting queue and an acknowledgement timeout are
    // transient, but have the reply codes of permanent errors.
    const TRANSIENT: [&str; 3] = ["down or inaccessible", "stopped by supervisor", "timed out"];
    let is_permanent = matches!(code, PRECONDITION | ACCESS | NOT_FOUND | NOT_ALLOWED | 402);
    if !is_permanent || TRANSIENT.iter().any(|known| text.contains(known)) {
        return RemoteError::Retriable(format!("RabbitMQ closed the connection: {text}"));
    }
    let message = format!("RabbitMQ error: {text}{}", hint(code, text));
    match code {
        PRECONDITION => RemoteError::Rejected(message),
        _ => RemoteError::Fatal(message),
    }
}

pub(crate) fn protocol_error() -> RemoteError {
    let text = "the server's response is not valid AMQP 0-9-1, which RabbitMQ serves on port 5672 \
                by default";
    RemoteError::Retriable(text.to_owned())
}

pub(crate) fn malformed(_: amqp_codec::Malformed) -> RemoteError {
    protocol_error()
}

#[cfg(test)]
mod tests {
    use connector::Error;

    use super::*;

    #[test]
    fn what_passes_is_tried_again() {
        let text =
            "NOT_FOUND - home node 'a' of durable queue 'q' in vhost '/' is down or inaccessible";
        assert!(matches!(Error::from(closed(404, text)), Error::Retry(_)));
        assert!(matches!(Error::from(closed(320, "CONNECTION_FORCED")), Error::Retry(_)));
        let lasting = Error::from(closed(404, "NOT_FOUND - no queue 'q' in vhost '/'"));
        let text = "RabbitMQ error: NOT_FOUND - no queue 'q' in vhost '/'. Declare the queue, or \
                    correct its name";
        assert!(matches!(&lasting, Error::Failed(reason) if reason == text), "{lasting}");
    }
}
