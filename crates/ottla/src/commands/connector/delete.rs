//! `ottla connector delete` and `drop-slot`.

use connect_client::{ConnectorSlot, ConnectorSlots, connector_path};
use web::Method;

use super::{Worker, printable};

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct NotDeleted(String);

/// What to print, and whether the command has done what it was asked for.
type Outcome = Result<(String, bool), NotDeleted>;

/// Deletes a connector, and then drops the replication slots that it has created.
pub(super) async fn connector(worker: &Worker, name: &str, yes: bool, keeps_slot: bool) -> Outcome {
    let path = connector_path(name, "/slots");
    let found = match worker.request(Method::GET, &path, None).await.and_then(|it| it.parse()) {
        Ok(found) => found,
        // Kafka Connect lacks the route, and a user may delete a connector without seeing its config.
        Err(error) if matches!(error.status(), Some(403..=405)) => ConnectorSlots::default(),
        Err(error) => return Err(NotDeleted(worker.explain(&error, &path))),
    };
    let ConnectorSlots { copy, slots } = found;
    if let Some(copy) = copy {
        return Err(NotDeleted(printable(&format!(
            "connector {name} is the source of copy {copy}; delete it with `ottla copy delete {copy}`"
        ))));
    }
    let drops = !keeps_slot && slots.iter().any(|it| it.is_own);
    if drops && !yes {
        let plan = format!("would delete connector {name}\n{}", lines("would drop", &slots));
        return Ok((plan + "add --yes to delete, or --keep-slot to keep the slot\n", false));
    }
    worker.change(Method::DELETE, connector_path(name, "")).await.map_err(NotDeleted)?;
    if !drops {
        return Ok((slots.iter().map(|it| kept(name, it)).collect(), true));
    }
    worker.change(Method::DELETE, path).await.map_err(|error| {
        NotDeleted(format!(
            "connector {name} is deleted, but {error}; try again with `ottla connector drop-slot \
             {name} --yes`"
        ))
    })?;
    Ok((format!("deleted connector {name}\n{}", lines("dropped", &slots)), true))
}

/// Drops or forgets the slots that deleted connectors of this name have left.
pub(super) async fn left_slots(worker: &Worker, name: &str, yes: bool, forgets: bool) -> Outcome {
    let path = connector_path(name, "/slots");
    let ConnectorSlots { mut slots, .. } = worker.get(&path).await.map_err(NotDeleted)?;
    slots.retain(|it| !it.is_in_use);
    if slots.is_empty() {
        return Err(NotDeleted(format!(
            "no deleted connector {name} has left a replication slot; to drop that of the existing \
             one, run `ottla connector delete {name}`"
        )));
    }
    if forgets {
        worker.change(Method::DELETE, format!("{path}?keepSlot=true")).await.map_err(NotDeleted)?;
        let line = |it: &ConnectorSlot| format!("forgot replication slot {}\n", it.identity);
        return Ok((printable(&String::from_iter(slots.iter().map(line))), true));
    }
    if !yes && slots.iter().any(|it| it.is_own) {
        return Ok((lines("would drop", &slots) + "add --yes to drop it\n", false));
    }
    worker.change(Method::DELETE, path).await.map_err(NotDeleted)?;
    Ok((lines("dropped", &slots), slots.iter().all(|it| it.is_own)))
}

fn lines(verb: &str, slots: &[ConnectorSlot]) -> String {
    let line = |slot: &ConnectorSlot| {
        let identity = &slot.identity;
        if slot.is_own {
            format!("{verb} replication slot {identity}, with its offsets and unread changes\n")
        } else {
            format!("replication slot {identity} is kept: {}\n", slot.manual_advice())
        }
    };
    printable(&String::from_iter(slots.iter().map(line)))
}

fn kept(connector: &str, slot: &ConnectorSlot) -> String {
    if !slot.is_own {
        return lines("", std::slice::from_ref(slot));
    }
    printable(&format!(
        "replication slot {} is kept, and retains WAL until `ottla connector drop-slot {connector}`\n",
        slot.identity
    ))
}
