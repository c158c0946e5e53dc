//! The test of a connection, step by step.

use bytes::BufMut;
use connector::Report;
use connector_io::Error as RemoteError;
use env::Env;

use crate::connection::Connection;
use crate::settings::Address;

/// Connects, and notes each step that was good. `None` if one was not; then `later` are skipped.
pub(crate) async fn connect(
    env: &Env,
    address: &Address,
    report: &mut Report,
    later: &[&'static str],
) -> Option<Connection> {
    let place = format!("{}:{} accepts connections", address.host, address.port);
    let host = format!("{} is accessible", address.virtual_host);
    let mut steps = vec![
        ("address", place),
        ("login", format!("authenticated as {}", address.username)),
        ("virtual host", host),
    ];
    if address.tls().is_some() {
        steps.insert(1, ("TLS", "the server's certificate is trusted".to_owned()));
    }
    let opened = Connection::open(env, &address.with_short_timeouts()).await;
    let bad = opened.as_ref().err().map(|error| match error {
        RemoteError::Retriable(_) => "address",
        RemoteError::Tls(_) => "TLS",
        RemoteError::Auth(_) => "login",
        RemoteError::Rejected(_) | RemoteError::Fatal(_) => "virtual host",
    });
    let mut steps = steps.into_iter();
    for (name, detail) in steps.by_ref().take_while(|(name, _)| Some(*name) != bad) {
        report.good(name, detail);
    }
    match opened {
        Ok(connection) => Some(connection),
        Err(error) => {
            report.bad(bad.unwrap_or("address"), error.to_string());
            report.skipped(&steps.map(|(name, _)| name).collect::<Vec<_>>());
            report.skipped(later);
            None
        }
    }
}

/// The arguments that ask for a queue or an exchange without declaring one.
pub(crate) fn passive(name: &str, kind: Option<&str>) -> Vec<u8> {
    let mut arguments = vec![0, 0];
    amqp_codec::put_short(&mut arguments, name);
    if let Some(kind) = kind {
        amqp_codec::put_short(&mut arguments, kind);
    }
    arguments.put_u8(1);
    arguments.put_u32(0);
    arguments
}
