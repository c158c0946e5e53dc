//! Finds what alerts are about.

use client_core::Admin;
use sorting::SharedSort as _;

use super::settings::Settings;
use crate::api::groups::{committed, look_up};
use crate::console::Console;
use crate::error::Error;
use crate::problems::{self, Kind, Problem};
use crate::survey::{ClusterSnapshot, Group};

/// Late groups that are told one by one, and those that are looked at.
const LATE_MAX: usize = 20;
const CHECKED_MAX: usize = 500;

/// What is wrong, and what could not be found out.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) problems: Vec<Problem>,
    pub(super) unknown: Vec<Kind>,
}

pub(crate) async fn find(
    console: &Console,
    settings: &Settings,
    looked: Result<&ClusterSnapshot, &Error>,
) -> Found {
    let mut found = Found::default();
    if settings.connectors {
        match console.connectors().await {
            Some(all) => found.problems.extend(all.iter().filter_map(Problem::failed_tasks)),
            None => found.unknown.push(Kind::Connector),
        }
    }
    let snapshot = match looked {
        Ok(snapshot) => snapshot,
        Err(error) => {
            found.problems.push(Problem::unreachable(&error.message));
            let of_snapshot = [
                Kind::Broker,
                Kind::Leader,
                Kind::Replica,
                Kind::Disk,
                Kind::Lag,
                Kind::Storage,
                Kind::Mirror,
                Kind::Push,
                Kind::Table,
            ];
            found.unknown.extend(of_snapshot);
            return found;
        }
    };
    if settings.partitions {
        problems::replicas(snapshot, &mut found.problems);
    }
    if settings.disk_percent > 0 {
        let room_min = f64::from(settings.disk_percent) / 100.0;
        problems::disks(snapshot, room_min, &mut found.problems);
    }
    problems::balancer(snapshot, &mut found.problems);
    problems::storage(snapshot, &mut found.problems);
    problems::mirrors(snapshot, &mut found.problems);
    problems::pushes(snapshot, &mut found.problems);
    problems::tables(snapshot, &mut found.problems);
    if settings.lag_seconds > 0 && late(console, settings, snapshot, &mut found).await.is_err() {
        found.unknown.push(Kind::Lag);
    }
    found
}

/// Finds groups that have not read what is older than it may be.
async fn late(
    console: &Console,
    settings: &Settings,
    snapshot: &ClusterSnapshot,
    found: &mut Found,
) -> Result<(), Error> {
    let is_behind = |group: &&Group| group.lag() > 0 && !settings.excepts(&group.id);
    let mut groups: Vec<&Group> = snapshot.groups.iter().flatten().filter(is_behind).collect();
    groups.shared_sort_by_key(|group| std::cmp::Reverse(group.lag()));
    let admin = Admin::new(console.cluster());
    let limit_ms = i64::try_from(settings.lag_seconds).unwrap_or(i64::MAX).saturating_mul(1_000);
    let oldest_ms = snapshot.time_ms.saturating_sub(limit_ms).max(0);
    let mut count = 0;
    for group in groups.into_iter().take(CHECKED_MAX) {
        if !is_late(&admin, group, snapshot, oldest_ms).await? {
            continue;
        }
        count += 1;
        if count <= LATE_MAX {
            found.problems.push(Problem::late(&group.id, group.lag(), settings.lag_seconds));
        }
    }
    if count > LATE_MAX {
        found.problems.push(Problem::more_late(count - LATE_MAX));
    }
    Ok(())
}

async fn is_late(
    admin: &Admin,
    group: &Group,
    snapshot: &ClusterSnapshot,
    oldest_ms: i64,
) -> Result<bool, Error> {
    let mut committed = committed(admin, group).await?;
    let end = |topic: &str, partition| snapshot.topic(topic)?.partition(partition)?.end;
    committed.retain(|at, offset| end(&at.0, at.1).is_some_and(|end| *offset < end));
    // The first record that may still wait, if there is one.
    let firsts = look_up(admin, committed.keys(), oldest_ms).await?;
    Ok(committed.iter().any(|(at, offset)| {
        firsts.get(at).is_some_and(|first| first.offset < 0 || *offset < first.offset)
    }))
}
