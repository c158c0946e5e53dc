//! The routes of the change history and the trash.

use web::api::Route;

use super::{asking, change, get, text};
use crate::api::changes;
use crate::call::Action;

pub(super) const ROUTES: &[Route<Action>] = &[
    asking(
        "/api/changes",
        |call| Box::pin(changes::list(call)),
        "List administrative changes with their old and new values",
        &[
            text("search", "part of a resource's or user's name"),
            text("all", "true: also automatic changes"),
        ],
    ),
    asking(
        "/api/changes/{id}/undo",
        |call| Box::pin(changes::plan(call)),
        "Plan the undo of a change",
        &[
            text("new_name", "another name for a deleted topic"),
            text("append", "true: append the records of the new topic of that name"),
            text("with_later", "true: undo all of your changes from this one on"),
            text("reset_groups", "true: set back the groups that skipped the restored records"),
        ],
    ),
    change(
        ("POST", "/api/changes/{id}/undo"),
        |call| Box::pin(changes::execute(call)),
        "Undo a change",
        Some("Undo"),
        "Response",
    ),
    get(
        "/api/trash",
        |call| Box::pin(changes::trash(call)),
        "List the deleted topics in the trash",
    ),
    change(
        ("POST", "/api/trash/{id}/restore"),
        |call| Box::pin(changes::restore(call)),
        "Restore a deleted topic",
        Some("RestoredTopic"),
        "Response",
    ),
];
