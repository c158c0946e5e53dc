//! Asks the brokers for their load and their disk space.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Admin, LogDirs};
use reassignment::goals::Disk;
use wire::extension::report::LOAD;

use super::within;
use crate::machine::{Counters, Key, Report};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Counts of requests, by their latency in microseconds.
type Histogram = BTreeMap<u64, u64>;

/// Keeps each broker's last histogram.
#[derive(Default)]
pub(super) struct Reports(BTreeMap<i32, Histogram>);

impl Reports {
    /// Leaves out a broker that fails, hangs, or is of a release without the report.
    pub(super) async fn collect(
        &mut self,
        admin: &Admin,
        brokers: Vec<i32>,
    ) -> BTreeMap<i32, Report> {
        let ask = |id| async move { Some((id, within(admin, TIMEOUT, ask(admin, id)).await??)) };
        let responses = futures_util::future::join_all(brokers.into_iter().map(ask)).await;
        let (earlier, mut reports) = (std::mem::take(&mut self.0), BTreeMap::new());
        for (id, (report, histogram)) in responses.into_iter().flatten() {
            let latency = p99(earlier.get(&id).unwrap_or(&Histogram::new()), &histogram);
            reports.insert(id, Report { latency, ..report });
            self.0.insert(id, histogram);
        }
        reports
    }
}

async fn ask(admin: &Admin, id: i32) -> Option<(Report, Histogram)> {
    let log = |error: &client_core::Error| tracing::debug!("no report from broker {id}: {error}");
    let entries = admin.report(id, LOAD).await.inspect_err(log).ok()?;
    let dirs = admin.describe_log_dirs(id, Some(Vec::new())).await.inspect_err(log).ok()?;
    let (mut report, mut histogram) = (space(&dirs), Histogram::new());
    for bucket in entries.iter().find(|(name, _)| **name == *"produce")?.1.split_whitespace() {
        let (micros, count) = bucket.split_once(':')?;
        *histogram.entry(micros.parse().ok()?).or_default() += count.parse::<u64>().ok()?;
    }
    let rows = entries.iter().filter(|(name, _)| name.starts_with("replicas."));
    report.replicas =
        rows.flat_map(|(_, rows)| rows.split(',')).map(replica).collect::<Option<_>>()?;
    Some((report, histogram))
}

fn replica(row: &str) -> Option<(Key, Counters)> {
    let mut words = row.split(' ');
    let key = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
    let mut number = || words.next()?.parse().ok();
    Some((key, Counters { size: number()?, bytes_in: number()?, bytes_out: number()? }))
}

fn space(dirs: &LogDirs) -> Report {
    let (mut report, mut counted) = (Report::default(), Vec::new());
    for dir in
        dirs.iter().filter(|it| it.total_bytes > 0 && it.usable_bytes >= 0 && !it.is_cordoned)
    {
        let total = dir.total_bytes as u64;
        let disk = Disk { total, used: total.saturating_sub(dir.usable_bytes as u64) };
        // Directories with the same figures are taken to share a file system.
        if !counted.contains(&disk) {
            counted.push(disk);
            let sum = report.disk.get_or_insert(Disk { total: 0, used: 0 });
            *sum = Disk {
                total: sum.total.saturating_add(total),
                used: sum.used.saturating_add(disk.used),
            };
            report.fullest = report.fullest.max(disk.used as f64 / total as f64);
        }
    }
    report
}

fn p99(before: &Histogram, after: &Histogram) -> Duration {
    let new = |(micros, count): (&u64, &u64)| {
        (*micros, count.saturating_sub(*before.get(micros).unwrap_or(&0)))
    };
    let mut slower = after.iter().map(new).map(|it| it.1).sum::<u64>() / 100;
    for (micros, count) in after.iter().rev().map(new) {
        let Some(left) = slower.checked_sub(count) else { return Duration::from_micros(micros) };
        slower = left;
    }
    Duration::ZERO
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latency_is_that_of_the_requests_since_the_last_report() {
        let before = Histogram::from([(10, 5), (900, 500)]);
        let after = Histogram::from([(10, 200), (50, 4), (900, 501)]);
        assert_eq!(p99(&before, &after), Duration::from_micros(50));
        assert_eq!(p99(&after, &after), Duration::ZERO);
    }
}
