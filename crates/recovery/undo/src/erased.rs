//! Names what still has a copy of erased records.

use std::collections::BTreeSet;
use std::time::Duration;

use broker_reports::StorageReport;
use client_core::{Admin, CallFuture, Error, unless_withheld};
use system_topics::MIRROR_REMOVED;
use wire::{Str, Uuid};

const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// A topic that was erased, or whose removed records were.
#[derive(Clone, Debug)]
pub struct Erased {
    pub name: Str,
    pub id: Uuid,
}

impl Erased {
    /// Looks up those of the topics that exist. Call it before they are deleted.
    ///
    /// # Errors
    /// No broker responds.
    pub fn find<'a>(admin: &'a Admin, names: &'a [Str]) -> CallFuture<'a, Vec<Self>> {
        Box::pin(async move {
            let topics = admin.cluster().metadata(Some(names)).await?.topics;
            let found = topics.into_iter().filter(|it| !it.topic_id.is_zero());
            Ok(found.filter_map(|it| Some(Self { name: it.name?, id: it.topic_id })).collect())
        })
    }
}

/// Returns a line for each place that the erasure has not reached.
///
/// # Errors
/// A request has failed, so the list would be incomplete.
pub fn remaining_copies<'a>(admin: &'a Admin, topics: &'a [Erased]) -> CallFuture<'a, Vec<String>> {
    Box::pin(find(admin, topics))
}

async fn find(admin: &Admin, topics: &[Erased]) -> Result<Vec<String>, Error> {
    let mut lines = Vec::new();
    let late = unless_withheld(admin.brokers_late_to_erase().await)?.unwrap_or_default();
    for id in &late.down {
        lines.push(format!("broker {id} is down, and erases any copy when it returns"));
    }
    for id in &late.older {
        lines.push(format!("broker {id} runs an older release, and erases its copy once upgraded"));
    }
    let ids = Vec::from_iter(topics.iter().map(|it| it.id));
    for name in admin.copies_of_topics(&ids).await? {
        lines.push(format!("the topic {name} began as a branch or restored copy; erase there too"));
    }
    let names = admin.cluster().metadata(None).await?.topics.into_iter().filter_map(|it| it.name);
    for name in names.filter(|name| system_topics::matches(MIRROR_REMOVED, name.as_str())) {
        lines.push(format!("the topic {name} has what a failover removed, of any topic; erase it"));
    }
    let tables = match table_admin::list(admin.cluster(), true).await {
        Ok(tables) => tables,
        // Only the tables of deleted topics need the catalog.
        Err(_) => {
            unless_withheld(table_admin::list(admin.cluster(), false).await)?.unwrap_or_default()
        }
    };
    for table in tables {
        if topics.iter().any(|it| it.name.as_str() == table.topic) {
            lines.push(format!("the Iceberg table {} keeps its rows", table.table));
        }
    }
    lines.extend(other_clusters_and_backups(admin, topics).await?);
    Ok(lines)
}

async fn other_clusters_and_backups(
    admin: &Admin,
    topics: &[Erased],
) -> Result<BTreeSet<String>, Error> {
    let brokers = admin.cluster().metadata(Some(&[])).await?.brokers;
    let ids = Vec::from_iter(brokers.iter().map(|it| it.node_id));
    let (reports, gaps) =
        admin.read_reports::<StorageReport>(&ids, REPORT_TIMEOUT).await.into_parts();
    let mut lines = BTreeSet::new();
    for gap in gaps {
        if !gap.is_denied() {
            return Err(gap.error);
        }
        lines.insert(
            "any backups and mirrors; naming them needs DescribeConfigs on the cluster".to_owned(),
        );
    }
    for report in reports.into_values() {
        if let Some(backups) = report.backups.filter(|it| it.count > 0 || it.is_running) {
            lines.insert(format!(
                "the backups in {} keep their records until they are pruned; see `ottla backup prune`",
                backups.location
            ));
        }
        for host in report.mirrors {
            lines.insert(format!("the cluster at {host} mirrors this one; erase there too"));
        }
        for stray in report.strays {
            if topics.iter().any(|it| it.name.as_str() == stray.topic) {
                lines.insert(format!("broker {} has the stray log {}", stray.broker, stray.path));
            }
        }
    }
    Ok(lines)
}
