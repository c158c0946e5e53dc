//! Rejects a query that would copy encrypted records into an existing topic without a key.

use std::slice::from_ref;

use client_core::Admin;
use sql::CommandPlan;
use wire::Str;

use crate::error::{ApiError, Result};
use crate::server::Server;

/// A topic that `is_new` has been created for this statement, with the key of its sources.
pub(super) async fn check(
    server: &Server,
    plan: &CommandPlan,
    is_new: impl Fn(&str) -> bool,
) -> Result<()> {
    let existing = |topics: &[String]| {
        Vec::from_iter(topics.iter().filter(|it| !is_new(it)).map(|it| Str::copy_from(it)))
    };
    let sinks = existing(&plan.writes);
    let sources = existing(&plan.reads);
    if sinks.is_empty() {
        return Ok(());
    }
    let admin = Admin::new(&server.own.cluster);
    let Some((setting, key)) = admin.encryption_of(&sources).await? else { return Ok(()) };
    for sink in &sinks {
        if admin.encryption_of(from_ref(sink)).await?.is_none() {
            return Err(ApiError::statement(format!(
                "The query reads an encrypted topic, and topic '{sink}' would store its records in \
                 clear. Write to a new topic, or to one that was created with {setting}={key}"
            )));
        }
    }
    Ok(())
}
