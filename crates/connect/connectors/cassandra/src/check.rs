//! The test of a connection, step by step.

use connector::Report;
use connector_io::Error as RemoteError;
use env::Env;
use scylla::value::MaybeUnset;

use crate::session::{Connection, Writer};
use crate::settings::Config;

/// Looks whether a task could write with these settings. It changes nothing.
pub(crate) async fn check(env: &Env, config: &Config) -> Report {
    let mut report = Report::default();
    let address = config.address.with_short_timeouts();
    let place = format!("connected to {} on port {}", address.hosts.join(" or "), address.port);
    let mut steps = vec![("address", place), ("login", "authentication succeeded".to_owned())];
    steps.push(("data center", "the data center matches loadBalancing.localDc".to_owned()));
    if address.has_tls() {
        steps.insert(1, ("TLS", "the node's certificate is trusted".to_owned()));
    }
    let opened = Connection::open(env, &address).await;
    let bad = opened.as_ref().err().map(|error| match error {
        RemoteError::Retriable(_) => "address",
        RemoteError::Tls(_) => "TLS",
        RemoteError::Auth(_) => "login",
        RemoteError::Rejected(_) | RemoteError::Fatal(_) => "data center",
    });
    let count = steps.iter().position(|(name, _)| Some(*name) == bad).unwrap_or(steps.len());
    for (name, detail) in &steps[..count] {
        report.good(name, detail.clone());
    }
    let session = match opened {
        Ok(session) => session,
        Err(error) => {
            report.bad(bad.unwrap_or("address"), error.to_string());
            let later: Vec<&'static str> =
                steps.iter().skip(count + 1).map(|(name, _)| *name).collect();
            report.skipped(&later);
            report.skipped(&["tables", "rights"]);
            return report;
        }
    };
    let mut writers = Vec::new();
    for table in &config.tables {
        match session.writer(table).await {
            Ok(writer) => writers.push(writer),
            Err(error) => {
                report.bad("tables", error.to_string());
                report.skipped(&["rights"]);
                return report;
            }
        }
    }
    report.good("tables", "all mapped columns exist");
    for writer in &writers {
        match may_write(&session, writer).await {
            Ok(()) => {}
            Err(error) => {
                report.bad("rights", error.to_string());
                return report;
            }
        }
    }
    report.good("rights", "the user has write permission");
    report
}

/// Writes a row whose key is null. Cassandra checks the permission first and then rejects the row,
/// so the table stays as it is.
async fn may_write(session: &Connection, writer: &Writer) -> Result<(), RemoteError> {
    if writer.key.is_empty() {
        // What a custom statement does with nulls is unknown.
        return Ok(());
    }
    let nulls = vec![MaybeUnset::Set(None); writer.insert.get_variable_col_specs().len()];
    match session.execute(&writer.insert, nulls).await {
        Err(RemoteError::Rejected(_)) => Ok(()),
        result => result,
    }
}
