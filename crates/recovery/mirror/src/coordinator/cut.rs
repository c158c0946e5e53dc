//! A consistent cut of the source: positions, and the log ends after they were read. It does no I/O.
//!
//! An application commits a position after its output. So once the mirror has reached those ends, it has
//! the output for every position, in whichever topic.

use std::collections::BTreeSet;

use system_topics::jobs::{is_of_amqp, is_repartition};

use super::Ends;
use super::groups::Readings;
use super::log_starts::LogStarts;
use crate::offsets::is_share_group;
use crate::services::applications;
use crate::state::LinkState;

/// The commit markers of a transaction are taken to be written within this time.
pub(crate) const MARKERS_MS: i64 = 5_000;
/// For the time that it takes to read the positions, and for the brokers' clocks.
const READING_MS: i64 = 2_000;

pub(super) struct Cut {
    /// Only those that need a commit; likewise for `positions` and `log_starts`.
    pub(super) groups: Readings,
    /// The ends of the topics with the positions of source connectors.
    pub(super) positions: Ends,
    pub(super) log_starts: LogStarts,
    pub(super) time_ms: i64,
    /// When the reading of the groups began, if it has missed none.
    pub(super) complete_ms: Option<i64>,
    /// Only of the topics whose mirror had not reached them yet.
    pub(super) ends: Ends,
    /// The ends at least [`MARKERS_MS`] later.
    pub(super) later_ends: Option<Ends>,
}

impl Cut {
    pub(super) fn sample(&mut self, time_ms: i64, source_ends: &Ends) {
        if self.later_ends.is_none() && time_ms - self.time_ms >= MARKERS_MS {
            let later = self.ends.keys().filter_map(|it| source_ends.get_key_value(it));
            self.later_ends = Some(later.map(|(it, ends)| (it.clone(), ends.clone())).collect());
        }
    }

    /// Whether a mirror topic with these high watermarks and last stable offsets has reached the cut.
    ///
    /// Offsets can become visible before the markers of their transaction reach the output, which a
    /// failover would abort. A transaction that stays open for longer was not committed at the cut.
    pub(super) fn is_reached(&self, topic: &str, ends: &[i64], stable: &[i64]) -> bool {
        let later = self.later_ends.as_ref().and_then(|later| later.get(topic));
        self.ends.get(topic).is_none_or(|it| reaches(stable, it))
            || later.is_some_and(|it| reaches(ends, it))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty() && self.positions.is_empty() && self.log_starts.is_empty()
    }

    /// Removes the positions that a gap after the cut has made unsafe, and returns notes for the status.
    ///
    /// A gap's records may have been unprocessed at the cut, so their results can be above its ends. Only
    /// earlier positions produce those records again. `latest` has the groups that the cut leaves out.
    pub(super) fn remove_incomplete(
        &mut self,
        state: &LinkState,
        latest: &Readings,
    ) -> Vec<String> {
        let gaps = state.findings.iter().filter(|(_, it)| it.time_ms + READING_MS >= self.time_ms);
        let topics = BTreeSet::from_iter(gaps.filter_map(|(key, _)| Some(key.rsplit_once('/')?.0)));
        let mut notes = Vec::new();
        for id in BTreeSet::from_iter(topics.iter().flat_map(|topic| self.owners(topic, latest))) {
            if self.groups.remove(id).is_some() || latest.contains_key(id) {
                self.log_starts.retain(|topic, _| applications(topic).all(|owner| owner != id));
                notes.push(format!(
                    "the latest offsets of group {id}: the source deleted records of its \
                     repartition topics before they were copied"
                ));
            }
        }
        // Exchanges, dead letter topics and redrives can move a record from any queue to any other.
        if let Some(topic) =
            topics.iter().find(|it| state.services.is_trimmed(it) && !is_repartition(it))
        {
            self.groups.retain(|id, it| !is_share_group(&it.listed) && !is_of_amqp(id));
            self.log_starts.retain(|topic, _| is_repartition(topic));
            notes.push(format!(
                "the latest acknowledgements of share groups: the source deleted records of topic \
                 {topic} before they were copied"
            ));
        }
        notes
    }

    /// Returns the groups that a repartition topic may belong to. One ID can be a prefix of another.
    fn owners<'a>(&self, topic: &'a str, latest: &Readings) -> Vec<&'a str> {
        let reads = |id: &&str| {
            let reading = self.groups.get(*id).or_else(|| latest.get(*id));
            reading.is_some_and(|it| it.positions.keys().any(|key| *key.0 == *topic))
        };
        let (readers, others): (Vec<_>, _) = applications(topic).partition(reads);
        if readers.is_empty() { others } else { readers }
    }
}

fn reaches(ends: &[i64], wanted: &[i64]) -> bool {
    wanted.iter().enumerate().all(|(index, wanted)| ends.get(index).unwrap_or(&0) >= wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_waits_for_commit_markers_but_not_for_a_long_transaction() {
        let at = |offset| Ends::from([("out".into(), vec![offset])]);
        let mut cut = Cut {
            groups: Readings::new(),
            positions: Ends::new(),
            log_starts: LogStarts::new(),
            time_ms: 0,
            complete_ms: None,
            ends: at(5),
            later_ends: None,
        };
        cut.sample(MARKERS_MS - 1, &at(5));
        assert!(cut.is_reached("out", &[5], &[5]) && !cut.is_reached("out", &[5], &[3]));
        cut.sample(MARKERS_MS, &at(6));
        assert!(cut.is_reached("out", &[6], &[3]) && !cut.is_reached("out", &[5], &[3]));
    }
}
