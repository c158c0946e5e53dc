//! The API of the operations. A plan has a path of its own, so the audit log tells it from the
//! execution.

use serde_json::{Value, json};
use web::api::Route;

use super::{Mode, backups, jobs, links, restore, reverse, tier};
use crate::call::Action;
use crate::routes::{change, get};

const fn post(
    path: &'static str,
    action: Action,
    summary: &'static str,
    takes: &'static str,
) -> Route<Action> {
    change(("POST", path), action, summary, Some(takes), "Response")
}

pub(crate) const ROUTES: &[Route<Action>] = &[
    get(
        "/api/operations",
        |call| Box::pin(jobs::list(call)),
        "List this console's recent operations, with their progress and results",
    ),
    post(
        "/api/storage/backup/plan",
        |call| Box::pin(backups::create(call, Mode::Plan)),
        "Plan a backup",
        "Backup",
    ),
    post(
        "/api/storage/backup",
        |call| Box::pin(backups::create(call, Mode::Execute)),
        "Start a backup to the node's backup.url",
        "Backup",
    ),
    post(
        "/api/storage/restore/plan",
        |call| Box::pin(restore::restore(call, Mode::Plan)),
        "Plan a restore",
        "Restore",
    ),
    post(
        "/api/storage/restore",
        |call| Box::pin(restore::restore(call, Mode::Execute)),
        "Start a restore; the request needs the plan's pinned fields",
        "Restore",
    ),
    post(
        "/api/storage/verify/plan",
        |call| Box::pin(tier::verify(call, Mode::Plan)),
        "Plan a check of tiered storage",
        "TieredTopics",
    ),
    post(
        "/api/storage/verify",
        |call| Box::pin(tier::verify(call, Mode::Execute)),
        "Start a check of tiered storage for damaged ranges",
        "TieredTopics",
    ),
    post(
        "/api/storage/rebuild/plan",
        |call| Box::pin(tier::rebuild(call, Mode::Plan)),
        "Plan a rebuild of the remote log metadata",
        "TieredTopics",
    ),
    post(
        "/api/storage/rebuild",
        |call| Box::pin(tier::rebuild(call, Mode::Execute)),
        "Start a rebuild of the remote log metadata from the object store",
        "TieredTopics",
    ),
    post("/api/mirrors", |call| Box::pin(links::create(call)), "Create a mirror link", "NewLink"),
    post(
        "/api/mirrors/{link}/reverse/plan",
        |call| Box::pin(reverse::reverse(call, Mode::Plan)),
        "Plan the reversal of a mirror link",
        "Reversal",
    ),
    post(
        "/api/mirrors/{link}/reverse",
        |call| Box::pin(reverse::reverse(call, Mode::Execute)),
        "Make a link's old source a mirror of this cluster",
        "Reversal",
    ),
    post(
        "/api/mirrors/{link}/{command}/plan",
        |call| Box::pin(links::command(call, Mode::Plan)),
        "Plan a command for a mirror link: pause, resume, promote or failover",
        "LinkScope",
    ),
    post(
        "/api/mirrors/{link}/{command}",
        |call| Box::pin(links::command(call, Mode::Execute)),
        "Pause, resume, promote or fail over a mirror link",
        "LinkScope",
    ),
];

pub(crate) fn schemas() -> Vec<(&'static str, Value)> {
    let (text, flag) = (json!({"type": "string"}), json!({"type": "boolean"}));
    let texts = json!({"type": "array", "items": text});
    let object = |fields: Value| json!({"type": "object", "additionalProperties": false, "properties": fields});
    let login = object(json!({"tls": flag, "mechanism": text, "user": text, "password": text}));
    let restore = json!({
        "backup": text, "at_ms": {"type": ["integer", "null"]},
        "topic": text, "new_name": text, "exclude": texts,
    });
    vec![
        ("Backup", object(json!({"full": flag}))),
        ("Restore", object(restore)),
        ("TieredTopics", object(json!({"topics": texts, "read_data": flag}))),
        ("NewLink", object(json!({"name": text, "from": text, "login": login, "topics": texts}))),
        ("Reversal", object(json!({"old_source": login, "this_cluster": login}))),
        ("LinkScope", object(json!({"topics": texts, "groups": texts, "fence": flag}))),
    ]
}
