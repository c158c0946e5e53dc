//! The routes of brokers, reassignments, storage and mirror links.

use web::api::Route;

use super::{FOLD, asking, change, get, paged, text};
use crate::api::{brokers, memory, mirrors, moves, settings, storage};
use crate::call::Action;

pub(super) const ROUTES: &[Route<Action>] = &[
    get(
        "/api/brokers",
        |call| Box::pin(brokers::list(call)),
        "List brokers, log directories and the controller quorum",
    ),
    get(
        "/api/memory",
        |call| Box::pin(memory::show(call)),
        "Get the memory pool of each broker, by service and job",
    ),
    asking(
        "/api/mirrors",
        |call| Box::pin(mirrors::show(call)),
        "Get the mirror links, with their lag and problems",
        &[text("brief", "true leaves out the lists of topics and groups")],
    ),
    asking(
        "/api/mirror-topics/{link}",
        |call| Box::pin(mirrors::topics(call)),
        "List a page of the topics of a mirror link",
        paged!("name, partitions, lag_records or lag_ms"),
    ),
    asking(
        "/api/storage",
        |call| Box::pin(storage::show(call)),
        "Get the local and remote size and the upload lag of tiered topics, and the backups",
        paged!("name, local_bytes, remote_bytes, lag_bytes or lag_ms", FOLD),
    ),
    get(
        "/api/cluster-settings",
        |call| Box::pin(settings::of_cluster(call)),
        "Get the cluster settings, the brokers that differ, and the step of a key rotation",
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
