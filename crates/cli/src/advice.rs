//! Explains errors: the cause, and what the user can do. Only this module converts errors of the
//! client to text for the commands of `ottla`. The texts of Kafka's tools are in `exception`.

use std::io::ErrorKind;

use client::{Error as ClientError, Speaks};
use kafka_tools::error::Error;
use wire::ApiKey;

/// A cause, and a remedy if there is one.
struct Advice {
    cause: String,
    remedy: Option<String>,
}

impl Advice {
    fn new(cause: impl Into<String>, remedy: &str) -> Self {
        let remedy = Some(remedy.to_owned()).filter(|remedy| !remedy.is_empty());
        Self { cause: cause.into(), remedy }
    }
}

/// Formats an error: the cause, and the remedy on its own line.
pub(crate) fn shown(error: &Error) -> String {
    let Error::Client(error) = error else { return error.to_string() };
    let Advice { cause, remedy } = advice(error);
    match remedy {
        Some(remedy) => format!("{cause}\n  {remedy}"),
        None => cause,
    }
}

fn advice(error: &ClientError) -> Advice {
    match error {
        ClientError::NoBootstrapServer(reasons) => all_of(reasons),
        ClientError::Connection { address, source } => connection(address, source),
        ClientError::Unresolved { host, .. } => Advice::new(
            format!("the name {host} has no address"),
            "Is it spelled right? The name server or /etc/hosts has to know it.",
        ),
        ClientError::TimedOut { address, timeout_ms } => Advice::new(
            format!("{address} does not answer within {timeout_ms} ms"),
            "A firewall may drop what is sent there, or the node is overloaded: its log tells.",
        ),
        ClientError::Foreign { address, speaks } => foreign(address, *speaks),
        ClientError::Advertised { broker, source } => Advice::new(
            format!(
                "broker {broker} tells clients to come to another address, and that fails from \
                 here: {}",
                advice(source).cause
            ),
            "Set its advertised.listeners to an address that clients reach, such as \
             PLAINTEXT://its-name:9092.",
        ),
        ClientError::Unsupported(ApiKey::Metadata) => Advice::new(
            "that is the port of a controller, not of a broker",
            "Brokers have a port of their own, mostly 9092; name it with --server.",
        ),
        ClientError::Unsupported(api) => Advice::new(
            format!("the broker does not know {}", api.name()),
            "It is older than what is asked of it.",
        ),
        ClientError::Address(address) => Advice::new(
            format!("{address} is no address"),
            "An address is HOST:PORT, such as localhost:9092.",
        ),
        ClientError::Refused { code, message } => {
            let cause = if message.is_empty() { code.text() } else { message };
            Advice::new(cause, code.advice())
        }
        other => Advice { cause: other.to_string(), remedy: None },
    }
}

/// Lists the error of each server, with the remedy for the first.
fn all_of(reasons: &[ClientError]) -> Advice {
    let mut all = reasons.iter().map(advice);
    let Some(mut first) = all.next() else {
        return Advice::new("no server is named", "Name one with --server.");
    };
    for other in all {
        first.cause = format!("{}; {}", first.cause, other.cause);
    }
    first
}

fn connection(address: &str, source: &std::io::Error) -> Advice {
    match source.kind() {
        ErrorKind::ConnectionRefused => Advice::new(
            format!("nothing listens on {address}"),
            "`ottla start` starts a node on this machine; --server or OTTLA_SERVER names another.",
        ),
        ErrorKind::ConnectionReset | ErrorKind::UnexpectedEof => Advice::new(
            format!("{address} ends the connection without an answer"),
            "The listener may ask who you are (SASL); name one of PLAINTEXT, or look at the \
             broker's log.",
        ),
        ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => Advice::new(
            format!("there is no way to {address} from here"),
            "Is this machine in the network that the node is in?",
        ),
        _ => Advice::new(format!("{address}: {source}"), ""),
    }
}

fn foreign(address: &str, speaks: Speaks) -> Advice {
    match speaks {
        Speaks::Http => Advice::new(
            format!("{address} is a web server, not a broker"),
            "Brokers mostly listen on port 9092; 9404 is where a node tells its metrics.",
        ),
        Speaks::Tls => Advice::new(
            format!("{address} expects TLS, and this connection has none"),
            "Name a listener of PLAINTEXT; the broker's `listeners` say which there are.",
        ),
        Speaks::Other => Advice::new(
            format!("what listens on {address} is no Kafka broker"),
            "Brokers mostly listen on port 9092.",
        ),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn refused(address: &str) -> ClientError {
        let source = Arc::new(ErrorKind::ConnectionRefused.into());
        ClientError::Connection { address: address.to_owned(), source }
    }

    #[test]
    fn a_cause_comes_with_its_remedy() {
        let cases = [
            (refused("a:1"), "nothing listens on a:1", "ottla start"),
            (
                ClientError::NoBootstrapServer(vec![refused("a:1"), refused("b:2")]),
                "a:1; ",
                "OTTLA",
            ),
            (
                ClientError::Advertised { broker: 3, source: Box::new(refused("inside:9092")) },
                "broker 3 tells clients to come to another address, and that fails from here: \
                 nothing listens on inside:9092",
                "advertised.listeners",
            ),
            (ClientError::Unsupported(ApiKey::Metadata), "port of a controller", "9092"),
            (
                ClientError::Foreign { address: "a:1".to_owned(), speaks: Speaks::Tls },
                "a:1 expects TLS",
                "PLAINTEXT",
            ),
        ];
        for (error, cause, remedy) in cases {
            let text = shown(&Error::Client(error));
            let (first, second) = text.split_once('\n').unwrap();
            assert!(first.contains(cause) && second.contains(remedy), "{text}");
        }
    }
}
