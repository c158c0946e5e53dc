//! Shows many problems of one kind as one.
//!
//! Applications with random group IDs leave thousands of abandoned groups, each of which is a
//! problem. Only what people read is folded: metrics and alerts keep a subject for each problem.

use crate::words::grouped;
use crate::{Kind, Problem};

/// So many problems of one kind are still shown one by one.
const UNFOLDED_MAX: usize = 5;
const EXAMPLES: usize = 3;

/// One line of a list that people read.
#[derive(Debug, PartialEq, Eq)]
pub enum Entry<'a> {
    One(&'a Problem),
    Many(Fold<'a>),
}

/// Problems with the same kind, severity and state. It is never empty.
#[derive(Debug, PartialEq, Eq)]
pub struct Fold<'a>(Vec<&'a Problem>);

/// Replaces each set of many similar problems with one entry, at the position of its first problem.
/// Everything else keeps its order.
///
/// Pass only what the reader may see, since a count reveals what it counts.
pub fn fold<'a>(problems: impl IntoIterator<Item = &'a Problem>) -> Vec<Entry<'a>> {
    // The table of kinds bounds the number of sets, so searching them keeps this linear.
    let mut sets: Vec<Fold<'a>> = Vec::new();
    let mut candidates = Vec::new();
    for problem in problems {
        let known = sets.iter().position(|set| set.is_like(problem));
        let index = known.unwrap_or_else(|| {
            sets.push(Fold(Vec::new()));
            sets.len() - 1
        });
        sets[index].0.push(problem);
        if sets[index].0.len() <= UNFOLDED_MAX {
            candidates.push((index, problem));
        }
    }
    let mut entries = Vec::new();
    for (index, problem) in candidates {
        let members = &mut sets[index].0;
        match members.len() {
            // Its first problem has taken the set.
            0 => {}
            1..=UNFOLDED_MAX => entries.push(Entry::One(problem)),
            _ => entries.push(Entry::Many(Fold(std::mem::take(members)))),
        }
    }
    entries
}

impl<'a> Fold<'a> {
    fn is_like(&self, problem: &Problem) -> bool {
        let first = self.first();
        first.kind == problem.kind
            && first.severity == problem.severity
            && first.state == problem.state
    }

    /// It has the kind, the severity and the state of all.
    pub fn first(&self) -> &'a Problem {
        self.0[0]
    }

    pub fn problems(&self) -> &[&'a Problem] {
        &self.0
    }

    pub fn examples(&self) -> &[&'a Problem] {
        &self.0[..EXAMPLES]
    }

    /// When the oldest began.
    pub fn since_ms(&self) -> i64 {
        self.0.iter().map(|it| it.since_ms).min().unwrap_or_default()
    }

    /// The advice of the kind, since that of one problem may name its subject.
    pub fn advice(&self) -> &'static str {
        self.first().kind.row().advice
    }

    /// Such as `30,000 consumer groups are behind`.
    pub fn title(&self) -> String {
        let count = grouped(self.0.len());
        let kind = self.first().kind;
        match plural(kind) {
            Some(text) => format!("{count} {text}"),
            None => format!("{count} problems of type {}", kind.name()),
        }
    }
}

/// What follows the count in a title. `None` for the kinds of which a cluster has only a few.
fn plural(kind: Kind) -> Option<&'static str> {
    Some(match kind {
        Kind::BrokerDown => "brokers are down",
        Kind::BrokerFenced => "brokers are fenced",
        Kind::BrokerDegraded => "brokers are degraded",
        Kind::BrokerDemoted => "brokers are demoted",
        Kind::ClassNotEnforced => "brokers do not enforce a configured Java class",
        Kind::StrayRecords => "brokers keep records that their partitions may have lost",
        Kind::RecordsDamaged => "topics have damaged records",
        Kind::DiskOffline => "log directories are offline",
        Kind::DiskAlmostFull => "log directories are almost full",
        Kind::BackupLacksTopic => "topics could not be backed up",
        Kind::GroupLate => "consumer groups are behind",
        Kind::GroupNotCommitting => "consumer groups have never committed an offset",
        Kind::LagUnknown => "groups have a lag that cannot be measured",
        Kind::UnreadRecordsDeleted => "groups had records deleted before they read them",
        Kind::DeadLetters => "queues have dead letters",
        Kind::ConnectorFailed => "connectors have failed",
        Kind::CopyDiffers => "copies differ from their databases",
        Kind::QueryFailed => "SQL queries or views have failed",
        Kind::PushFailing => "push subscriptions are failing",
        Kind::IcebergTableFailing => "Iceberg tables are not being written",
        Kind::ErasureOverdue => "Iceberg tables keep deleted rows beyond their deadline",
        Kind::MirrorProblem => "mirror links have a problem",
        Kind::MirrorBehind => "mirror links are behind",
        Kind::FaultInLog => "lasting faults are in the brokers' logs",
        Kind::SingleReplica => "topics have only one replica",
        Kind::LargeBacklog => "consumer groups have a large backlog",
        Kind::GroupRebalancing => "consumer groups are in a rebalance",
        Kind::JobFailed => "jobs have failed",
        Kind::JobBehind => "jobs are behind",
        Kind::JobSkipping => "jobs are skipping records",
        Kind::JobWarning => "jobs have a warning",
        Kind::JobNotRunning => "jobs are not running",
        Kind::JobPaused => "jobs are paused",
        Kind::Other => "resources are affected by problems elsewhere",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Resource, State};

    fn problems(kind: Kind, count: usize) -> Vec<Problem> {
        let problem = |at| Problem::new(kind, &format!("g{at}"), Resource::Cluster, 9 - at as i64);
        (0..count).map(problem).collect()
    }

    fn titles(problems: &[Problem]) -> Vec<String> {
        let title = |entry| match entry {
            Entry::One(problem) => problem.subject.clone(),
            Entry::Many(many) => many.title(),
        };
        fold(problems).into_iter().map(title).collect()
    }

    #[test]
    fn five_are_listed_and_six_are_folded() {
        assert_eq!(titles(&problems(Kind::GroupLate, 5)), ["g0", "g1", "g2", "g3", "g4"]);
        assert_eq!(titles(&problems(Kind::GroupLate, 6)), ["6 consumer groups are behind"]);
        assert_eq!(titles(&problems(Kind::JobsHeld, 1_000)), ["1,000 problems of type JobsHeld"]);
    }

    #[test]
    fn a_fold_hides_no_other_kind_or_state() {
        let mut all = problems(Kind::GroupLate, 9);
        all[1].state = State::Unknown;
        all[7].kind = Kind::LagUnknown;
        assert_eq!(titles(&all), ["7 consumer groups are behind", "g1", "g7"]);
        let Entry::Many(many) = fold(&all).remove(0) else { panic!("not folded") };
        assert!(many.examples().iter().map(|it| &it.subject).eq(["g0", "g2", "g3"]));
        assert_eq!(many.since_ms(), 1);
    }
}
