//! Takes a backup ahead of the schedule.

use std::collections::BTreeSet;

use backup::{CreateOptions, Created};
use client_core::{Admin, Cluster};
use object_storage::Store;
use serde::Deserialize;
use web::Response;
use wire::Str;

use super::jobs::{self, Kind, Outcome};
use super::{Mode, Plan, job_client};
use crate::api::authorization::{Right, need};
use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::words::count;

/// The node's `backup.url`, with the options of its scheduled backups.
#[derive(Clone, Debug)]
pub struct BackupLocation {
    pub store: Store,
    pub options: CreateOptions,
}

impl BackupLocation {
    /// The store is accessed with the node's credentials, so the brokers cannot guard it.
    pub(super) async fn of_administrator(call: &Call) -> Result<Self, Error> {
        need(call, Right::Alter).await?;
        let missing = || Error::new(409, "this console does not run in a node with backup.url");
        call.console.operations().location.lock().clone().ok_or_else(missing)
    }

    pub(super) fn has_secrets(&self) -> bool {
        self.options.passphrase.is_some() || self.options.key_store.is_some()
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    #[serde(default)]
    full: bool,
}

/// The backup becomes the newest, which a restore takes by default. So a user who would get less
/// into it than the schedule does is rejected.
pub(super) async fn create(mut call: Call, mode: Mode) -> Result<Response, Error> {
    let location = BackupLocation::of_administrator(&call).await?;
    let Request { full } = call.json().await?;
    if location.has_secrets() {
        need(&call, Right::ClusterAction).await?;
    }
    check_sees_all(&call).await?;
    let (store, options) = (location.store, CreateOptions { full, ..location.options });
    if mode == Mode::Plan {
        return answer(&plan(&store, &options));
    }
    let (cluster, console) = (job_client(&call), call.console.clone());
    jobs::start(&call, (Kind::Backup, "Backup".to_owned()), |progress| {
        Box::pin(async move {
            match backup::create(&cluster, &store, &options, &progress).await {
                Ok(created) => {
                    let (outcome, now_ms) = (outcome(&created), cluster.env().clock().wall_ms());
                    *console.operations().created.lock() = Some((created, now_ms));
                    outcome
                }
                Err(error) => Err(Error::from(error)).into(),
            }
        })
    })
}

fn plan(store: &Store, options: &CreateOptions) -> Plan {
    let upload = if options.full { "all records again" } else { "the records that no backup has" };
    let steps = vec![
        "Take a consistent cut of the topics, group offsets, settings and ACLs.".to_owned(),
        format!("Upload {upload} to {store}."),
    ];
    let warning = "Without `backup.passphrase`, the backup is not encrypted, and cannot have users and connectors.";
    let warnings = options.passphrase.is_none().then(|| warning.to_owned()).into_iter().collect();
    Plan { steps, warnings, ..Plan::default() }
}

fn outcome(created: &Created) -> Outcome {
    let (id, topics) = (&created.summary.id, count(created.summary.topics, "topic", "topics"));
    let done = format!("Created backup {id} with {topics}");
    let result = match created.failed.len() {
        0 if created.shortcomings.is_empty() => Ok(format!("{done}.")),
        0 => Err(Error::new(502, format!("{done}, but {}.", created.shortcomings.join("; ")))),
        failed => Err(Error::new(
            502,
            format!("{done}, but {} failed.", count(failed, "topic", "topics")),
        )),
    };
    let failed = created.failed.iter().map(ToString::to_string);
    let omitted = created.omitted.iter().map(|it| format!("The backup lacks {it}."));
    Outcome { result, warnings: failed.chain(omitted).chain(created.warnings.clone()).collect() }
}

/// Brokers leave the topics and groups that a user may not describe out of their lists.
async fn check_sees_all(call: &Call) -> Result<(), Error> {
    let own = &call.console.operations().own;
    // What is created or deleted meanwhile is in only one of the console's own lists.
    let (before, seen, after) =
        (names(own).await?, names(call.cluster()).await?, names(own).await?);
    match before.intersection(&after).filter(|name| !seen.contains(name)).count() {
        0 => Ok(()),
        hidden => {
            let hidden = count(hidden, "topic or group", "topics or groups");
            Err(Error::new(
                403,
                format!("the backup would lack {hidden} that you may not describe"),
            ))
        }
    }
}

async fn names(cluster: &Cluster) -> Result<BTreeSet<(&'static str, Str)>, Error> {
    let topics = cluster.snapshot(None).await?.topics.into_keys();
    let groups = Admin::new(cluster).list_groups(&[], &[]).await?.into_iter();
    Ok(topics.map(|name| ("topic", name)).chain(groups.map(|it| ("group", it.group_id))).collect())
}
