//! Validation and `connector test` of a source.

use std::sync::Arc;
use std::time::Duration;

use connector::{Record, Report, Setting, SettingError};
use env::Env;
use tokio::sync::mpsc;

use super::reader::{self, Batch, Reader};
use super::{Existing, Format, Plan, Start};
use crate::connection::Connection;
use crate::error::Error;

const SAMPLES: usize = 3;
const SAMPLES_TIMEOUT: Duration = Duration::from_secs(2);

/// Checks that the user can log in and may open the change stream.
pub(crate) async fn validate_connection(
    env: &Env,
    plan: &Plan,
    uri: &Setting,
) -> Vec<SettingError> {
    let error = match Connection::probe(env, plan.uri.clone()).get().await {
        Err(error) => Some(error),
        Ok(deployment) => {
            let opened = Reader { plan, deployment }.watch(&Start::Now, 0).await;
            opened.err().filter(|error| matches!(error, Error::Auth(_)))
        }
    };
    Vec::from_iter(error.map(|error| SettingError::new(uri.name, error.to_string())))
}

pub(crate) async fn test(env: &Env, plan: Plan, mut format: Box<dyn Format>) -> Report {
    let mut report = Report::default();
    let connection = Arc::new(Connection::probe(env, plan.uri.clone()));
    let Some(deployment) = connection.check(&mut report).await else {
        report.skipped(&["changes"]);
        return report;
    };
    let reader = Reader { plan: &plan, deployment };
    if let Err(error) = reader.watch(&Start::Now, 0).await {
        report.bad("changes", error.to_string());
        report.skipped(&["samples"]);
        return report;
    }
    let namespaces = reader.namespaces().await.unwrap_or_default();
    let is_captured = |it| plan.streams && matches!(plan.snapshot.command(it), Ok(Some(_)));
    let silent = namespaces.iter().filter(|(it, has_changes)| !has_changes && is_captured(it));
    let warnings: Vec<String> = silent.map(|(it, _)| reader::no_changes(it)).collect();
    if warnings.is_empty() {
        report.good("changes", "a change stream can be opened")
    } else {
        report.warning("changes", warnings.join("; "))
    }
    let (sender, mut batches) = mpsc::channel(1);
    drop(env.spawn(
        "mongodb reader",
        reader::run(connection, plan, Start::Snapshot(None), sender, Default::default()),
    ));
    match tokio::time::timeout(SAMPLES_TIMEOUT, batches.recv()).await {
        Ok(Some(batch)) => match batch.and_then(|batch| samples(&batch, format.as_mut())) {
            Ok(samples) => {
                report.good("samples", format!("read {} sample documents", samples.len()));
                report.samples = samples;
            }
            Err(error) => report.bad("samples", error.to_string()),
        },
        _ => report.warning("samples", "no document arrived within two seconds"),
    }
    report
}

fn samples(batch: &Batch, format: &mut dyn Format) -> Result<Vec<Record>, Error> {
    let mut samples = Vec::new();
    if let Batch::Snapshot { namespace, documents, position, .. } = batch {
        for document in documents.iter().take(SAMPLES) {
            let existing = Existing { namespace, document, position, is_last: false };
            samples.extend(format.existing(&existing)?.map(|sample| sample.record));
        }
    }
    Ok(samples)
}
