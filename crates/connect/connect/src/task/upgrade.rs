//! Tells a sink that has written under Ottla 0.3.0 or earlier, or under Kafka Connect, from a new one.
//!
//! Later releases store the sink's *origin* in its record before its first commit. So a sink with
//! committed offsets and without an origin is an earlier one. The first task decides that, and all
//! others copy its answer.

use client_core::{Admin, Cluster};
use connector::{Error, Warnings};
use wire::Str;

use super::commands::{Commands, stopped};
use super::{BACKOFF, Context};

/// The key of the assumption.
pub(crate) const ORIGIN: &str = "origin";
const UPGRADED: &str = "upgraded";
const NEW: &str = "new";

pub(super) fn is_upgraded(record: &Warnings) -> bool {
    record.assumed(ORIGIN).as_deref() == Some(UPGRADED)
}

/// Puts the origin into the task's record, unless the task has to stop first.
///
/// # Errors
/// The sink may not read its group's offsets.
pub(super) async fn note_origin(
    context: &Context,
    mut commands: Commands,
    cluster: &Cluster,
    group: &Str,
) -> Result<(), Error> {
    let mut backoff = BACKOFF;
    loop {
        let found = tokio::select! {
            biased;
            () = stopped(&mut commands) => return Ok(()),
            found = context.watch("starting", Box::pin(find(context, cluster, group))) => found,
        };
        match found {
            Ok(origin) => {
                context.counts.errors.warnings().assume(ORIGIN, &origin);
                return Ok(());
            }
            Err(Error::Retry(reason)) => context.wait(&reason, &mut commands, &mut backoff).await,
            Err(error) => return Err(error),
        }
    }
}

async fn find(context: &Context, cluster: &Cluster, group: &Str) -> Result<String, Error> {
    let store = context.worker.offsets();
    let stored = || {
        let mut parts = store.record_parts(&context.id.connector).into_values();
        parts.find_map(|mut part| part.assumptions.remove(ORIGIN))
    };
    if let Some(origin) = stored() {
        return Ok(origin);
    }
    let offsets = Admin::new(cluster).group_offsets(group, None).await.map_err(|error| {
        let text = format!("cannot read the offsets of group {group}: {error}");
        if error.may_pass() { Error::Retry(text) } else { Error::Failed(text) }
    })?;
    // In this order: if another task has committed those offsets, it has stored the origin before.
    store.catch_up().await.map_err(|error| Error::Retry(error.message))?;
    let origin =
        stored().unwrap_or_else(|| if offsets.is_empty() { NEW } else { UPGRADED }.to_owned());
    context.counts.restore(&context.worker, &context.id).await;
    context.counts.errors.warnings().assume(ORIGIN, &origin);
    context.save_record().await?;
    Ok(origin)
}
