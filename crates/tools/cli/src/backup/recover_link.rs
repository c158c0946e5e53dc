//! `ottla recover --link`: fails over a standby, with its jobs held.

use backup::{FenceRecord, Fencing, Intent, Recovery, RecoveryStatus, RestoreOptions};
use client_core::Cluster;
use kafka_tools::error::Error;
use mirror::{Command, LinkReport, Links, Scope};

use super::recover::{lost_after, refused, show_jobs};
use super::restore::Restore;
use super::{failed, note, warn};
use crate::Context;
use crate::mirror::{Prepared, Saving};
use crate::show::counted;

pub(super) async fn fail_over(
    context: &mut Context<'_>,
    cluster: &Cluster,
    name: &str,
    status: &RecoveryStatus,
    restore: &Restore,
    options: &RestoreOptions,
    fencing: Fencing,
) -> Result<(), Error> {
    let links = Links::open(cluster).await.map_err(refused)?;
    let mut link = links.report(name).map_err(refused)?;
    let scope = Scope { fence: fencing, ..Scope::default() };
    let mut prepared = None;
    if !link.phase.has_ended() {
        let saving = Saving {
            cut_all_topics: restore.cut_all_topics.clone(),
            passphrase: options.passphrase.clone(),
        };
        let command = Command::Failover;
        let preparing =
            Prepared::new(context, &links, name, command, scope.clone(), saving, restore.execute);
        let plan = &prepared.insert(Box::pin(preparing).await?).plan;
        plan.steps.iter().try_for_each(|step| note(context, step))?;
        plan.warnings.iter().for_each(|text| warn(context, text));
    } else if status.held.is_none() {
        return Err(Error::Refused(format!("mirror link {name} has ended, and the jobs run")));
    }
    show_jobs(context, &link.jobs, Intent::Replacement)?;
    note(context, &loss_of(&link, context.env.clock().wall_ms()))?;
    if !restore.execute {
        return Ok(());
    }
    let fences = match &prepared {
        Some(prepared) => prepared.fences,
        None => links.decide_fence(name, Command::Failover, &scope).await.map_err(refused)?,
    };
    let mut recovery = Recovery {
        fence: Some(fences),
        link: Some(name.to_owned()),
        cluster_id: link.source_cluster_id.clone(),
        addresses: link.source.split(',').map(|it| it.trim().to_owned()).collect(),
        needs_verification: true,
        ..Recovery::default()
    };
    recovery.hold(cluster).await.map_err(failed)?;
    if let Some(prepared) = prepared {
        link = Box::pin(prepared.carry_out(context, &links)).await?;
    }
    link.problems.iter().chain(&link.inexact).for_each(|text| warn(context, text));
    link.not_copied.iter().for_each(|text| warn(context, &format!("not copied: {text}")));
    let (cluster_id, topic_ids) = (&link.source_cluster_id, &link.source_topic_ids);
    let record = FenceRecord::of_failover(cluster, cluster_id, topic_ids).await;
    recovery.replaces = Some(record.map_err(failed)?);
    recovery.hold(cluster).await.map_err(failed)?;
    verify_link(&link)?;
    recovery.needs_verification = false;
    recovery.hold(cluster).await.map_err(failed)?;
    note(context, &format!("Verified {}.", counted(link.topics.len() as u64, "topic")))
}

fn verify_link(link: &LinkReport) -> Result<(), Error> {
    if !link.phase.has_ended() {
        return Err(Error::Refused(format!("mirror link {} is {}", link.name, link.phase.name())));
    }
    let incomplete = (link.topics.iter()).filter(|it| it.is_first_copy || it.is_broken());
    let names = Vec::from_iter(incomplete.map(|it| it.name.as_str())).join(", ");
    if names.is_empty() {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "these mirrors may lack records of any age: {names}; to accept that, run \
         `ottla recover --activate --force`, with --fence to fence the source"
    )))
}

/// The lag is the last measurement, which says nothing about the time since the source was cut off.
fn loss_of(link: &LinkReport, now_ms: i64) -> String {
    let Some(complete_ms) = link.complete_ms else {
        return "Lost: unknown, because the link has not measured its lag yet.".to_owned();
    };
    let incomplete = link.topics.iter().filter(|it| it.is_first_copy || it.is_broken());
    let older = match incomplete.count() as u64 {
        0 => String::new(),
        count => format!(" Older records are missing too, in {}.", counted(count, "topic")),
    };
    let known = counted(link.lag_records, "record");
    format!("{} The last known lag was {known}.{older}", lost_after(complete_ms, now_ms))
}
