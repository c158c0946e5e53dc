//! Plans and checks a definition of standard SQL without any effect, for a transaction that defers it.

use std::sync::Arc;

use sql::{CommandPlan, Plan};

use super::command::{check_limit, check_ownership, check_written_rules, permissions};
use super::dropped_topics::check_unprotected;
use super::sinks::check_columns;
use crate::commands::{Action, Entry, Snapshot};
use crate::error::{ApiError, Result};
use crate::facts;
use crate::queries::written_topics;
use crate::session::Session;
use crate::standard::{Call, Severity};

/// Returns the catalog after the definition, and its plan; `None` if it has nothing to do.
pub(crate) async fn rehearse(
    session: &Session,
    before: &Snapshot,
    call: &Call,
) -> Result<Option<(Snapshot, CommandPlan)>> {
    let Session { server, user, .. } = session;
    server.check_running()?;
    let mut plan = match session.plan_command(before, call, &mut facts::empty(user)).await? {
        Plan::Command(plan) => plan,
        Plan::Unchanged(message) => {
            session.notices.push(Severity::Notice, message);
            return Ok(None);
        }
        _ => return Err(ApiError::server("The statement is not a command")),
    };
    let action = Action::Statement(Box::new(plan.command.clone()));
    let mut entry = Entry::new(before.version, 0, &plan.id, action);
    entry.set_owner(user.owner());
    entry.properties.clone_from(session.properties());
    let (after, applied) =
        before.after(&entry, before.version, (&server.config.settings, &server.host))?;
    let started = applied.start.as_ref().map(|it| it.plan().map(Arc::as_ref)).transpose()?;
    for topic in started.into_iter().flat_map(written_topics) {
        server.check_writable("write to", topic)?;
        plan.writes.push(topic.clone());
    }
    plan.delete_topics.iter().try_for_each(|topic| server.check_writable("delete", topic))?;
    check_limit(session, &before.catalog, &after.catalog)?;
    check_ownership(user, before, &after.catalog).await?;
    // The topics of earlier definitions may not exist yet.
    for (operation, topic) in permissions(&plan) {
        user.require_by_name(operation, topic).await?;
    }
    user.require_delete(&plan.delete_topics, &plan.delete_subjects).await?;
    let written = applied.start.as_ref().and_then(|it| it.sink.as_deref());
    Box::pin(check_columns(session, &before.catalog, written)).await?;
    Box::pin(check_unprotected(session, &plan.delete_topics)).await?;
    Box::pin(session.check_new_names(&before.catalog, &after.catalog)).await?;
    if let Some(query) = &applied.start {
        after.catalog.check_reader(query)?;
    }
    session.owner_for(started).await?;
    check_written_rules(session, started).await?;
    Ok(Some((after, plan)))
}
