//! `DISMISS WARNINGS`, which ends the warnings of persistent queries about past events.

use std::collections::BTreeMap;

use security::Operation;
use serde_json::{Value as Json, json};
use sql::Plan;

use super::command::check_topics;
use super::entity;
use crate::commands::{Note, Snapshot};
use crate::error::{ApiError, Result};
use crate::session::{Parsed, Session};

/// Dismisses those of the query `id`, or of all. It needs the permissions of `PAUSE`.
pub(super) async fn warnings(
    session: &Session,
    snapshot: &Snapshot,
    parsed: &Parsed,
    id: Option<&str>,
) -> Result<Json> {
    let Session { server, user, .. } = session;
    let Plan::Command(plan) = session.plan_statement(snapshot, parsed).await? else {
        return Err(ApiError::server("The statement is not a command"));
    };
    check_topics(user, &plan).await?;
    let exact = id.and_then(|id| snapshot.catalog.query(id));
    let mut notes = Vec::new();
    for query in snapshot.catalog.queries() {
        let is_chosen = match exact {
            Some(exact) => exact.id == query.id,
            None => id.is_none_or(|id| query.id.eq_ignore_ascii_case(id)),
        };
        let Some(origin) = snapshot.queries.get(&*query.id).filter(|_| is_chosen) else { continue };
        if let Some(result) = query.result().filter(|_| !user.owns(origin))
            && let Err(denied) = user.require(Operation::Write, &result.topic).await
        {
            user.require_administrator("").await.map_err(|_| denied)?;
        }
        notes.push(Note {
            query: query.id.clone(),
            created: origin.created,
            dismisses: true,
            warnings: BTreeMap::new(),
            topic_ids: None,
        });
    }
    server.commands.latest().await?;
    for note in notes {
        if let Some(running) = server.queries.get(&note.query) {
            running.log.unstored.dismiss();
        }
        if !server.commands.record_of(&note.query).is_empty() {
            server.commands.append_note(note, snapshot.generation).await?;
        }
    }
    let status = json!({"status": "SUCCESS", "message": "Warnings dismissed.", "queryId": null});
    let body = json!({
        "commandId": plan.id,
        "commandStatus": status,
        "commandSequenceNumber": snapshot.version - 1,
    });
    Ok(entity("currentStatus", body))
}
