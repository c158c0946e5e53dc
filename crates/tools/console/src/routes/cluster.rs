//! The routes of brokers, reassignments, storage and mirror links.

use web::api::Route;

use super::{change, get};
use crate::api::{brokers, mirrors, moves, settings, storage};
use crate::call::Action;

pub(super) const ROUTES: &[Route<Action>] = &[
    get(
        "/api/brokers",
        |call| Box::pin(brokers::list(call)),
        "List brokers, log directories and the controller quorum",
    ),
    get(
        "/api/mirrors",
        |call| Box::pin(mirrors::show(call)),
        "Get the mirror links, with their lag and problems",
    ),
    get(
        "/api/storage",
        |call| Box::pin(storage::show(call)),
        "Get the local and remote size and the upload lag of tiered topics, and the backups",
    ),
    get(
        "/api/brokers/{broker}/settings",
        |call| Box::pin(settings::of_broker(call)),
        "Get a broker's configs and their sources",
    ),
    change(
        ("PATCH", "/api/brokers/{broker}/settings"),
        |call| Box::pin(settings::change_broker(call)),
        "Alter a broker's dynamic configs; null resets one",
        Some("ConfigChanges"),
        "",
    ),
    get(
        "/api/moves",
        |call| Box::pin(moves::list(call)),
        "List partition reassignments and their progress",
    ),
    change(
        ("POST", "/api/moves"),
        |call| Box::pin(moves::start(call)),
        "Reassign partitions, or preview the reassignment",
        Some("Reassignment"),
        "Response",
    ),
    change(
        ("DELETE", "/api/moves"),
        |call| Box::pin(moves::cancel(call)),
        "Cancel all reassignments",
        None,
        "",
    ),
];
