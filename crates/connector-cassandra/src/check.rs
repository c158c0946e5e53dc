//! The test of a connection, step by step.

use connector::Report;
use env::Env;

use crate::session::{Session, Trouble, Writer};
use crate::settings::{Plan, Table};
use crate::wire::{Bound, Reply, Requests};

/// Looks whether a task could write with these settings. It changes nothing.
pub(crate) async fn check(env: &Env, plan: &Plan) -> Report {
    let mut report = Report::default();
    let address = plan.address.impatient();
    let place = format!("{}, port {}, answers", address.hosts.join(" or "), address.port);
    let mut steps = vec![("address", place), ("login", "Cassandra takes it".to_owned())];
    steps.push(("data center", "it is the right one".to_owned()));
    if address.tls().is_some() {
        steps.insert(1, ("TLS", "the node's certificate is trusted".to_owned()));
    }
    let opened = Session::open(env, &address).await;
    let bad = opened.as_ref().err().map(|trouble| match trouble {
        Trouble::Away(_) => "address",
        Trouble::Tls(_) => "TLS",
        Trouble::Login(_) | Trouble::Forbidden(_) => "login",
        Trouble::Invalid(_) => "data center",
    });
    let count = steps.iter().position(|(name, _)| Some(*name) == bad).unwrap_or(steps.len());
    for (name, detail) in &steps[..count] {
        report.good(name, detail.clone());
    }
    let mut session = match opened {
        Ok(session) => session,
        Err(trouble) => {
            report.bad(bad.unwrap_or("address"), trouble.to_string());
            let later: Vec<&'static str> =
                steps.iter().skip(count + 1).map(|(name, _)| *name).collect();
            report.skipped(&later);
            report.skipped(&["tables", "rights"]);
            return report;
        }
    };
    let mut writers = Vec::new();
    for table in &plan.tables {
        match session.writer(table).await {
            Ok(writer) => writers.push(writer),
            Err(trouble) => {
                report.bad("tables", trouble.to_string());
                report.skipped(&["rights"]);
                return report;
            }
        }
    }
    report.good("tables", "all columns are there");
    for (table, writer) in plan.tables.iter().zip(&writers) {
        match may_write(&mut session, table, writer).await {
            Ok(()) => {}
            Err(trouble) => {
                report.bad("rights", trouble.to_string());
                return report;
            }
        }
    }
    report.good("rights", "the user may write");
    report
}

/// Writes a row whose key is null: Cassandra looks at the rights first and then refuses, so that the
/// table stays as it is.
async fn may_write(session: &mut Session, table: &Table, writer: &Writer) -> Result<(), Trouble> {
    if writer.key.is_empty() {
        // Nobody knows what a statement of the user's own does with nulls.
        return Ok(());
    }
    let mut requests = Requests::default();
    let nulls = vec![Bound::Null; writer.insert.variables.len()];
    requests.execute(&writer.insert.id, table.consistency, &nulls);
    match session.write(&requests).await?.pop() {
        Some(Reply::Error { code, text }) => match Trouble::of(code, &text) {
            Trouble::Invalid(_) => Ok(()),
            trouble => Err(trouble),
        },
        _ => Ok(()),
    }
}
