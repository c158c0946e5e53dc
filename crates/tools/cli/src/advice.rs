//! Explains errors: the cause, and what the user can do. Only this module converts errors of the
//! client to text for the commands of `ottla`. The texts of Kafka's tools are in `exception`.

use std::io::ErrorKind;

use client_core::{Error as ClientError, Speaks};
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;
use wire::{ApiKey, ErrorCode};

/// How the error of a handshake with an expired certificate reads.
const EXPIRED: &str = "the certificate expired on";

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
            format!("cannot resolve host name {host}"),
            "Check the spelling, and that DNS or /etc/hosts has an entry for it.",
        ),
        ClientError::TimedOut { address, timeout_ms } => Advice::new(
            format!("no response from {address} within {timeout_ms} ms"),
            "Check that no firewall blocks the port, and check the node's log for signs of \
             overload.",
        ),
        ClientError::Foreign { address, speaks } => foreign(address, *speaks),
        // The address is right, since the handshake has got as far as the certificate's dates.
        ClientError::Advertised { broker, source } if source.to_string().contains(EXPIRED) => {
            Advice::new(
                format!("cannot connect to broker {broker}: {}", advice(source).cause),
                "Replace its keystore; it is reloaded without a restart.",
            )
        }
        ClientError::Advertised { broker, source } => Advice::new(
            format!(
                "the advertised address of broker {broker} is not reachable from this host: {}",
                advice(source).cause
            ),
            "Set its advertised.listeners to an address that clients can reach, such as \
             PLAINTEXT://broker-host:9092.",
        ),
        ClientError::Unsupported(ApiKey::Metadata) => Advice::new(
            "the address belongs to a controller listener, not a broker",
            "Pass the address of a broker listener (usually port 9092) with --server.",
        ),
        ClientError::Unsupported(api) => Advice::new(
            format!("the broker does not support the {} API", api.name()),
            "Upgrade the broker to a version that supports it.",
        ),
        ClientError::Address(address) => Advice::new(
            format!("{address} is not a valid address"),
            "Use HOST:PORT, such as localhost:9092.",
        ),
        ClientError::Refused { code, message } => {
            let cause = if message.is_empty() { code.text() } else { message };
            Advice::new(cause, remedy(*code, cause))
        }
        other => Advice { cause: other.to_string(), remedy: None },
    }
}

/// The general advice for an error code covers all its causes; this picks what fits the message.
fn remedy(code: ErrorCode, message: &str) -> &'static str {
    match code {
        ErrorCode::InvalidRequest if message.contains("configs dynamically") => {
            "Set read-only settings in the node's properties file, then restart the node."
        }
        ErrorCode::InvalidRequest => "",
        ErrorCode::CorruptMessage if message.contains("when fetching offset") => {
            "`ottla status` names the damaged records, and the command that gives them up."
        }
        // This is how a listener without SASL responds to a handshake.
        ErrorCode::IllegalSaslState => {
            "This listener takes no login: leave out --user and the SASL settings, or use the port \
             of a SASL listener."
        }
        ErrorCode::InvalidTopicException if message.starts_with("Topic name is invalid") => {
            "Use a topic name of up to 249 letters, digits, dots, hyphens and underscores."
        }
        ErrorCode::InvalidConfig => {
            "`ottla config show topic NAME --all` lists a topic's settings; use `broker ID` or \
             `group NAME` for theirs."
        }
        // Some responses have no message, which could name the policy.
        ErrorCode::PolicyViolation if message == code.text() => "Ask the cluster's administrator.",
        // The trash rejects a restore with this code, and no policy is involved.
        ErrorCode::PolicyViolation if !message.to_lowercase().contains("policy") => "",
        // The message has its own remedy.
        _ if message.contains("`ottla ") => "",
        other => other.advice(),
    }
}

/// Explains a failed first connection of a client that uses TLS. The general advice assumes a
/// plaintext client.
pub(crate) fn on_connect(error: Error, properties: &Properties) -> Error {
    let protocol = properties.get("security.protocol").unwrap_or_default();
    let advice = match &error {
        Error::Client(error) if protocol.trim().to_ascii_uppercase().ends_with("SSL") => {
            with_tls(error)
        }
        _ => None,
    };
    advice.map_or(error, Error::Refused)
}

fn with_tls(error: &ClientError) -> Option<String> {
    match error {
        ClientError::NoBootstrapServer(reasons) => with_tls(reasons.first()?),
        ClientError::Foreign { address, speaks: Speaks::Tls } => Some(format!(
            "{address} uses TLS but did not accept this connection\n  The client certificate may \
             be missing or untrusted: set ssl.keystore.location to one signed by a CA in the \
             broker's truststore, or check the broker's log."
        )),
        // Ottla's PLAINTEXT listeners respond to HTTP too, so this may be a broker.
        ClientError::Foreign { address, speaks: Speaks::Http } => Some(format!(
            "{address} does not use TLS\n  Use the port of an SSL or SASL_SSL listener, or change \
             security.protocol."
        )),
        ClientError::Connection { address, source }
            if matches!(source.kind(), ErrorKind::ConnectionReset | ErrorKind::UnexpectedEof) =>
        {
            Some(format!(
                "{address} closed the connection during the TLS handshake\n  The listener \
                 probably does not use TLS: use the port of an SSL or SASL_SSL listener, or \
                 change security.protocol."
            ))
        }
        _ => None,
    }
}

/// Lists the error of each server, with the remedy for the first.
fn all_of(reasons: &[ClientError]) -> Advice {
    let mut all = reasons.iter().map(advice);
    let Some(mut first) = all.next() else {
        return Advice::new("no bootstrap server is configured", "Pass one with --server.");
    };
    for other in all {
        first.cause = format!("{}; {}", first.cause, other.cause);
    }
    first
}

fn connection(address: &str, source: &std::io::Error) -> Advice {
    match source.kind() {
        ErrorKind::ConnectionRefused => Advice::new(
            format!("connection to {address} refused"),
            "Start a local node with `ottla start`, or set another address with --server or \
             OTTLA_SERVER. For a secure node, pass the client.properties in its data directory \
             with --config; root finds that of the systemd service by itself.",
        ),
        ErrorKind::ConnectionReset | ErrorKind::UnexpectedEof => Advice::new(
            format!("{address} closed the connection without a response"),
            "The listener may require SASL authentication: pass --user or --config, or check the \
             broker's log. A broker also closes the connections of a tenant that has reached \
             max.connections.",
        ),
        ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => Advice::new(
            format!("no route to {address}"),
            "Check that this host can reach the node's network.",
        ),
        _ => Advice::new(format!("{address}: {source}"), ""),
    }
}

fn foreign(address: &str, speaks: Speaks) -> Advice {
    match speaks {
        Speaks::Http => Advice::new(
            format!("{address} is an HTTP server, not a Kafka broker"),
            "Brokers usually listen on port 9092; port 9404 is the metrics endpoint.",
        ),
        Speaks::Tls => Advice::new(
            format!("{address} requires TLS, but this connection is plaintext"),
            "Pass client properties that set security.protocol with --config, or use a PLAINTEXT \
             listener.",
        ),
        Speaks::Other => Advice::new(
            format!("the server at {address} is not a Kafka broker"),
            "Brokers usually listen on port 9092.",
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
    fn a_tls_client_is_not_told_that_it_is_plaintext() {
        let told = |pairs: &[String]| {
            let properties = Properties::of(&env::Files::os(), None, pairs).unwrap();
            let error = ClientError::Foreign { address: "a:1".to_owned(), speaks: Speaks::Tls };
            shown(&on_connect(error.into(), &properties))
        };
        assert!(told(&[]).contains("plaintext"));
        let text = told(&["security.protocol=SSL".to_owned()]);
        assert!(text.contains("client certificate") && !text.contains("plaintext"), "{text}");
    }

    #[test]
    fn only_an_error_that_names_a_policy_says_to_follow_it() {
        let told = |message: &str| {
            let message = message.to_owned();
            shown(&ClientError::Refused { code: ErrorCode::PolicyViolation, message }.into())
        };
        let gone = "The records are no longer in the trash.";
        assert_eq!(told(gone), gone);
        assert!(told("Topic t violates the topic policy.").contains("Follow the policy"));
    }

    #[test]
    fn a_reader_of_a_corrupt_batch_is_told_the_way_out() {
        let message = "Encountered corrupt message when fetching offset 5 for topic-partition t-0";
        let code = ErrorCode::CorruptMessage;
        let text = shown(&ClientError::Refused { code, message: message.to_owned() }.into());
        assert!(text.contains("ottla status") && !text.contains("without a key"), "{text}");
    }

    #[test]
    fn a_denial_is_not_blamed_on_a_missing_grant() {
        for code in [ErrorCode::TopicAuthorizationFailed, ErrorCode::GroupAuthorizationFailed] {
            let text = shown(&ClientError::refused(code.code(), None).into());
            assert!(text.contains("ottla why-denied") && !text.contains("--add"), "{text}");
        }
    }

    #[test]
    fn a_login_at_a_listener_without_sasl_is_not_blamed_on_the_client() {
        let error = ClientError::refused(ErrorCode::IllegalSaslState.code(), None);
        assert!(shown(&error.into()).contains("leave out --user"));
    }

    #[test]
    fn an_expired_certificate_is_not_blamed_on_the_advertised_address() {
        let source = Arc::new(std::io::Error::other("the certificate expired on 2020-01-02"));
        let source = Box::new(ClientError::Connection { address: "a:1".to_owned(), source });
        let text = shown(&ClientError::Advertised { broker: 3, source }.into());
        assert!(text.contains("keystore") && !text.contains("advertised"), "{text}");
    }

    #[test]
    fn a_cause_comes_with_its_remedy() {
        let cases = [
            (refused("a:1"), "connection to a:1 refused", "ottla start"),
            (
                ClientError::NoBootstrapServer(vec![refused("a:1"), refused("b:2")]),
                "a:1 refused; ",
                "OTTLA",
            ),
            (
                ClientError::Advertised { broker: 3, source: Box::new(refused("inside:9092")) },
                "the advertised address of broker 3 is not reachable from this host: connection \
                 to inside:9092 refused",
                "advertised.listeners",
            ),
            (ClientError::Unsupported(ApiKey::Metadata), "a controller listener", "9092"),
            (
                ClientError::Foreign { address: "a:1".to_owned(), speaks: Speaks::Tls },
                "a:1 requires TLS",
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
