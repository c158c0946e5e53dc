//! The log files of the plan's topics on the simulated disk.

use std::path::{Path, PathBuf};

use env::{Files, SimDisk};

use crate::faults;
use crate::history::Partition;
use crate::plan::{Plan, TopicPlan};

/// A log file with its base offset.
pub(crate) type LogFile = (i64, PathBuf);

/// Returns the segments of some topics' logs, ordered by offset.
pub(crate) fn of(
    disk: &SimDisk,
    plan: &Plan,
    wanted: impl Fn(&TopicPlan) -> bool,
) -> Vec<(Partition, Vec<LogFile>)> {
    let files = disk.files();
    let mut logs = Vec::new();
    for topic in plan.topics.iter().filter(|topic| wanted(topic)) {
        for index in 0..topic.partitions {
            for dir in (0..plan.dirs).map(faults::dir) {
                let log = PathBuf::from(dir).join(format!("{}-{index}", topic.name));
                let segments = segments(&files, &log);
                if !segments.is_empty() {
                    logs.push(((topic.name.clone(), index), segments));
                }
            }
        }
    }
    logs
}

/// Returns a number that grows when any log starts a new segment.
pub(crate) fn segments_begun(disk: &SimDisk, plan: &Plan) -> i64 {
    let last = |(_, segments): &(Partition, Vec<LogFile>)| segments.last().map_or(0, |last| last.0);
    of(disk, plan, |_| true).iter().map(last).sum()
}

/// Returns the segments of a log, ordered by offset; none if the log does not exist.
pub(crate) fn segments(files: &Files, log: &Path) -> Vec<LogFile> {
    let entries = files.read_dir(log).unwrap_or_default();
    let mut segments: Vec<LogFile> = entries
        .into_iter()
        .filter_map(|entry| {
            let offset = entry.name.strip_suffix(".log")?.parse().ok()?;
            Some((offset, log.join(&entry.name)))
        })
        .collect();
    segments.sort();
    segments
}
