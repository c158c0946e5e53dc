//! What the tests of all databases have in common.

use std::fmt::Display;
use std::time::Duration;

use connector::{Outcome, Record, Report, SettingError, Settings};
use env::Env;
use tokio::time::error::Elapsed;

use crate::settings::HOSTNAME;

/// A whole test ends within this time.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(9);
/// The test of a copy, whose database may be far away, has [`TEST_TIMEOUT`] for each request.
const COPY_TEST_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a host may take to accept a connection.
const REACH_TIMEOUT: Duration = Duration::from_secs(5);
/// How many tables are named.
const NAMES_MAX: usize = 10;
/// How many rows are shown.
pub(crate) const SAMPLES: usize = 3;
/// How many tables are asked for rows; those before may be empty.
pub(crate) const SAMPLE_TABLES: usize = 20;

pub(crate) fn test_timeout(settings: &Settings) -> Duration {
    if settings.given("ottla.copy").is_some() { COPY_TEST_TIMEOUT } else { TEST_TIMEOUT }
}

/// Completes a report whose steps have these names: an error belongs to the first step that was not
/// noted, and those after it were skipped.
pub(crate) fn complete(
    mut report: Report,
    names: &[&'static str],
    tested: Result<Result<(), String>, Elapsed>,
) -> Report {
    let at = |report: &Report| report.steps.len().min(names.len());
    if let Err(reason) = tested.unwrap_or_else(|_| Err("timed out".to_owned())) {
        let name = names.get(at(&report)).or_else(|| names.last()).copied().unwrap_or_default();
        report.bad(name, reason);
    }
    let done = at(&report);
    report.skipped(&names[done..]);
    report
}

/// Runs a login for config validation. As in Debezium, any failure is an error at the host name.
pub(crate) async fn validate_connection(
    login: impl Future<Output = Result<(), impl Display>>,
) -> Vec<SettingError> {
    let reason = match tokio::time::timeout(TEST_TIMEOUT, login).await {
        Ok(Ok(())) => return Vec::new(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "timed out".to_owned(),
    };
    vec![SettingError::new(HOSTNAME.name, format!("cannot connect: {reason}"))]
}

/// Notes whether something accepts connections at an address.
pub(crate) async fn address(
    env: &Env,
    (host, port): (&str, u16),
    report: &mut Report,
) -> Result<(), String> {
    let reached = connector_io::connect(env, host, port, REACH_TIMEOUT).await;
    drop(reached.map_err(|error| error.to_string())?);
    report.good("address", format!("{host}:{port} accepts connections"));
    Ok(())
}

/// Notes the tables that would be followed; their names have this form.
pub(crate) fn tables(names: &[String], form: &str, report: &mut Report) -> Result<(), String> {
    if names.is_empty() {
        return Err(format!("no table matches; check that table.include.list has the form {form}"));
    }
    report.good("tables", format!("{}: {}", names.len(), some(names)));
    Ok(())
}

/// Turns the last step into a warning, if there are any.
pub(crate) fn warn(report: &mut Report, warnings: Vec<String>) {
    if let Some(step) = report.steps.last_mut().filter(|_| !warnings.is_empty()) {
        let earlier = matches!(step.outcome, Outcome::Warning).then(|| step.detail.clone());
        let shown: Vec<String> = earlier.into_iter().chain([joined(warnings)]).collect();
        (step.outcome, step.detail) = (Outcome::Warning, shown.join(". "));
    }
}

/// Joins the first of some sentences.
pub(crate) fn joined(sentences: Vec<String>) -> String {
    let more = sentences.len().saturating_sub(NAMES_MAX);
    let more = (more > 0).then(|| format!("And {more} more"));
    Vec::from_iter(sentences.into_iter().take(NAMES_MAX).chain(more)).join(". ")
}

/// Lists the first of some names.
pub(crate) fn some(names: &[String]) -> String {
    let more = if names.len() > NAMES_MAX { ", …" } else { "" };
    format!("{}{more}", names[..names.len().min(NAMES_MAX)].join(", "))
}

/// Notes the records that the connector would write for the first rows.
pub(crate) fn samples(records: Vec<Record>, report: &mut Report) {
    match records.len() {
        0 => report.good("samples", "the tables have no rows yet"),
        1 => report.good("samples", "read 1 sample row"),
        count => report.good("samples", format!("read {count} sample rows")),
    }
    report.samples = records;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_belongs_to_the_step_that_was_under_way() {
        let mut report = Report::default();
        report.good("address", "it answers".to_owned());
        let names = ["address", "login", "tables"];
        let report = complete(report, &names, Ok(Err("wrong password".to_owned())));
        let shown = report.steps.iter().map(|step| format!("{} {}", step.name, step.detail));
        let shown: Vec<String> = shown.collect();
        assert_eq!(shown[..2], ["address it answers", "login wrong password"]);
        assert!(shown.len() == 3 && !report.passed());
    }
}
