//! Shows the local and remote size of tiered topics, and the scheduled backups.

use serde_json::{Value, json};
use web::Response;

use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::survey::storage::Backups;

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let view = call.console.survey().latest_complete().await?;
    let list = call.console.problems().await;
    let snapshot = &view.snapshot;
    let topics = snapshot.storage.remote.iter().filter_map(|(name, remote)| {
        Some(json!({
            "name": &**name,
            "local_bytes": snapshot.topic(name)?.bytes,
            "remote_bytes": remote.bytes,
            "lag_bytes": remote.lag_bytes,
            "lag_ms": remote.lag_ms,
            "is_behind": remote.is_behind(),
        }))
    });
    let found: Vec<_> = list.raised().filter(|it| it.area == "storage").collect();
    let mut backups = snapshot.storage.backups.clone();
    if let (Some(backups), Some(created)) =
        (&mut backups, &*call.console.operations().created.lock())
    {
        backups.add_created(created, snapshot.time_ms);
    }
    answer(&json!({
        "time_ms": snapshot.time_ms,
        "failure": view.failure,
        "topics": topics.collect::<Vec<Value>>(),
        "damage": snapshot.storage.damage,
        "backups": backups,
        "backups_are_behind": backups.as_ref().is_some_and(Backups::is_behind),
        "has_backup_location": call.console.operations().location.get().is_some(),
        "problems": found,
    }))
}
