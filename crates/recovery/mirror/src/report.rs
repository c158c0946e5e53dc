//! A link as commands, metrics and the console show it.

use job_status::{Endpoint, JobState, JobStatus};
use serde::Serialize;

use crate::access::{Item, Kind};
use crate::copy::REPORT_INTERVAL_MS;
use crate::link::{Goal, LinkOptions};
use crate::old_records;
use crate::rewind::{CutAll, UNSAVED};
use crate::state::{LinkState, State, Status};

/// A status that is older has no coordinator.
const STALE_MS: i64 = 120_000;
/// An unchanged status is written every 10 s. The age of one that is older than this counts as lag.
pub(crate) const OVERDUE_MS: i64 = 15_000;
/// Records that were lost to the source's retention count as a problem this long, to raise an alert.
const LOSS_ALERT_MS: i64 = 3_600_000;
const TOPIC_IDS_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// No broker has reported on it yet.
    Starting,
    Mirroring,
    Paused,
    /// It waits until the source's producers have stopped and everything is copied.
    Promoting,
    /// The topics are being opened to clients.
    Stopping,
    Promoted,
    FailedOver,
    /// The old source now mirrors this cluster.
    Reversed,
}

impl Phase {
    pub fn name(self) -> &'static str {
        match self {
            Phase::Starting => "starting",
            Phase::Mirroring => "mirroring",
            Phase::Paused => "paused",
            Phase::Promoting => "promoting",
            Phase::Stopping => "stopping",
            Phase::Promoted => "promoted",
            Phase::FailedOver => "failed over",
            Phase::Reversed => "reversed",
        }
    }

    /// Whether the topics belong to clients again.
    pub fn has_ended(self) -> bool {
        matches!(self, Phase::Promoted | Phase::FailedOver | Phase::Reversed)
    }
}

#[derive(Clone, Debug, Serialize)]
pub struct LinkReport {
    pub name: String,
    /// The source's bootstrap servers.
    pub source: String,
    pub source_cluster_id: String,
    pub has_credentials: bool,
    pub options: LinkOptions,
    pub phase: Phase,
    /// When a broker last reported on it.
    pub reported_ms: Option<i64>,
    /// When the source last answered.
    pub contact_ms: Option<i64>,
    /// Offsets that the source had then, and the mirror lacks.
    pub lag_records: i64,
    /// Apart from first copies, the mirror has everything that is older: records, topics, group offsets
    /// and ACLs. For a link that has ended, at its end.
    pub lag_ms: i64,
    pub ages: Ages,
    pub topics: Vec<TopicReport>,
    /// The groups whose offsets are copied.
    pub groups: usize,
    /// Those of them that have members on the source.
    pub active_groups: Vec<String>,
    /// What an operator has to fix.
    pub problems: Vec<String>,
    /// Records that were lost to the source's retention, and what a link cannot copy.
    pub not_copied: Vec<String>,
    /// What a promotion is waiting for.
    pub waiting_for: Option<String>,
    /// The services, users, tenants and queues that are copied.
    pub standby: Vec<String>,
    /// Whether some topics or groups are being promoted or failed over.
    pub is_switching_part: bool,
    /// The groups that have left the link.
    pub promoted_groups: Vec<String>,
    /// The time of the exact cut that a failover takes, or took, queries and transactions back to.
    pub cut_ms: Option<i64>,
    /// What a failover does not, or did not, take back exactly.
    pub inexact: Vec<String>,
    /// The source's jobs, if the link takes exact cuts.
    #[serde(skip)]
    pub jobs: Vec<job_status::Outline>,
    /// Apart from first copies, the mirror has all topics and records that the source had at this
    /// time. Unlike a lag, it stays true when the source is unreachable. `None` if it is unknown.
    #[serde(skip)]
    pub complete_ms: Option<i64>,
    /// The IDs that some of the mirrored topics have in the source, those of services first.
    #[serde(skip)]
    pub source_topic_ids: Vec<String>,
}

/// The parts of [`LinkReport::lag_ms`]. One is `None` if it has never been copied completely, or an
/// older broker coordinates the link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Ages {
    /// The largest lag of a topic.
    pub records_ms: i64,
    /// The list of topics, their partitions and their settings.
    pub topics_ms: Option<i64>,
    /// The offsets of groups.
    pub offsets_ms: Option<i64>,
    /// ACLs, quotas, users, tenants and group settings.
    pub access_ms: Option<i64>,
}

impl Ages {
    /// Also returns the link's lag.
    fn of(state: &LinkState, status: &Status, topics: &[TopicReport], now_ms: i64) -> (Self, i64) {
        let age = |copied_ms: i64| match &state.switch {
            Some(switch) if switch.is_planned => 0,
            Some(switch) => (switch.began_ms - copied_ms).max(0),
            None if copied_ms >= status.time_ms && now_ms - status.time_ms <= OVERDUE_MS => 0,
            // The clock of a command may be behind the coordinator's.
            None => (now_ms.max(status.time_ms) - copied_ms).max(0),
        };
        let records_ms = topics.iter().map(|topic| topic.lag_ms).max().unwrap_or(0);
        let Some(copied) = status.copied else {
            let offsets_ms = status.offsets_ms.filter(|_| status.groups > 0).map(age);
            let ages = Ages { records_ms, offsets_ms, ..Ages::default() };
            return (ages, records_ms.max(offsets_ms.unwrap_or(0)));
        };
        let parts = [copied.topics_ms, copied.offsets_ms, copied.access_ms].map(|it| it.map(age));
        // What was never copied is missing since before the first attempt.
        let lag_ms = parts.map(|it| it.unwrap_or_else(|| age(copied.began_ms - 1)));
        let [topics_ms, offsets_ms, access_ms] = parts;
        let ages = Ages { records_ms, topics_ms, offsets_ms, access_ms };
        (ages, lag_ms.into_iter().fold(records_ms, i64::max))
    }
}

#[derive(Clone, Debug, Serialize)]
pub struct TopicReport {
    pub name: String,
    pub partitions: i32,
    pub lag_records: i64,
    pub lag_ms: i64,
    /// The mirror has never caught up, so it may lack records that are older than its lag.
    pub is_first_copy: bool,
    /// The source has another topic of this name now.
    pub is_recreated: bool,
    /// The source has records below the mirror's log start, as after a restore from its trash.
    pub lacks_old_records: bool,
    /// The topic has left the link, and accepts writes.
    pub is_promoted: bool,
    /// The link has made the source's topic read-only.
    pub is_fenced: bool,
    pub stopped_partitions: Vec<i32>,
    /// Where the source's records end in each partition, once the link has stopped.
    pub ends: Option<Vec<i64>>,
    /// The partitions whose open transactions were aborted then.
    pub aborted_partitions: Vec<i32>,
}

impl TopicReport {
    /// Whether it lacks records that it will not get by catching up.
    pub fn is_broken(&self) -> bool {
        self.is_recreated || self.lacks_old_records || !self.stopped_partitions.is_empty()
    }
}

impl LinkReport {
    pub(crate) fn all(state: &State, now_ms: i64) -> Vec<Self> {
        state.links.iter().filter_map(|(name, link)| Self::of(name, link, now_ms)).collect()
    }

    pub(crate) fn of(name: &str, state: &LinkState, now_ms: i64) -> Option<Self> {
        let (link, status) = (state.link.as_ref()?, state.status.clone().unwrap_or_default());
        let phase = phase(state, link.goal);
        let is_stale =
            state.status.is_some() && now_ms - status.time_ms > STALE_MS && !phase.has_ended();
        let (mut problems, mut not_copied) = (status.problems.clone(), status.not_copied.clone());
        let is_unsaved = phase == Phase::Stopping && link.cut_all == Some(CutAll::Unsaved);
        problems.retain(|it| is_unsaved || it != UNSAVED);
        problems.extend(is_stale.then(|| "no broker coordinates this link".to_owned()));
        let is_copying = matches!(phase, Phase::Starting | Phase::Mirroring | Phase::Promoting);
        let errors = state
            .errors
            .values()
            .filter(|it| is_copying && now_ms - it.time_ms < REPORT_INTERVAL_MS * 2);
        for text in errors.flat_map(|errors| &errors.texts) {
            if !problems.contains(text) {
                problems.push(text.clone());
            }
        }
        // While the link copies, a problem says why a topic has no mirror.
        let unmirrored = status.unmirrored.iter().filter(|_| !is_copying);
        not_copied.extend(unmirrored.map(|(name, records)| {
            format!("the source's topic {name} has no mirror (records: {records})")
        }));
        not_copied.extend(crate::rewind::removed_records(state));
        let is_switching_part = state.switch.is_none()
            && (state.waiting_part().is_some() || state.topics.values().any(|it| it.is_opening()));
        let is_unfenced = phase == Phase::FailedOver && state.fences.values().any(|is_set| !is_set);
        problems.extend(is_unfenced.then(|| {
            "the source is not fenced yet; that is retried until the link is deleted".to_owned()
        }));
        let topics = topics(state, &status, now_ms);
        let (ages, lag_ms) = Ages::of(state, &status, &topics, now_ms);
        let promoted = state.groups.keys().filter(|id| state.group_has_left(id));
        let is_planned = state.switch.as_ref().is_some_and(|it| it.is_planned);
        let mut report = LinkReport {
            name: name.to_owned(),
            source: link.servers.clone(),
            source_cluster_id: link.cluster_id.clone(),
            has_credentials: link.sealed.is_some(),
            options: link.options.clone(),
            phase,
            reported_ms: state.status.as_ref().map(|status| status.time_ms),
            contact_ms: status.contact_ms,
            lag_records: status.lag_records + status.unmirrored_records,
            lag_ms,
            ages,
            topics,
            groups: status.groups,
            active_groups: status.active_groups,
            problems,
            not_copied,
            waiting_for: status
                .waiting_for
                .filter(|_| phase == Phase::Promoting || is_switching_part),
            standby: standby(state),
            is_switching_part,
            promoted_groups: promoted.cloned().collect(),
            cut_ms: state.exact_cut.as_ref().filter(|_| !is_planned).map(|it| it.time_ms),
            jobs: state.jobs.as_ref().map(|it| it.queries.jobs.clone()).unwrap_or_default(),
            inexact: crate::rewind::inexact(state),
            complete_ms: complete_ms(state),
            source_topic_ids: source_topic_ids(state),
        };
        report.add_findings(state, is_copying, now_ms);
        report.add_old_records(state);
        Some(report)
    }

    /// `None` once the link has ended.
    pub(crate) fn into_job(self) -> Option<JobStatus> {
        let has_stopped = self.topics.iter().any(|it| !it.stopped_partitions.is_empty());
        let state = match self.phase {
            phase if phase.has_ended() => return None,
            _ if has_stopped => JobState::Failed,
            Phase::Paused => JobState::Paused,
            _ if !self.problems.is_empty() => JobState::Retrying,
            Phase::Starting => JobState::Starting,
            _ => JobState::Running,
        };
        let mirrors = self.topics.into_iter().filter(|it| !it.is_promoted);
        Some(JobStatus {
            kind: "link".to_owned(),
            name: self.name,
            state,
            reason: Some(self.problems.join("; ")).filter(|it| !it.is_empty()).or(self.waiting_for),
            // In other states, the source may have grown since it was measured.
            lag: (state == JobState::Running).then_some(self.lag_records),
            lag_ms: (state == JobState::Running).then_some(self.lag_ms),
            reads: vec![Endpoint::External(format!("kafka://{}", self.source))],
            writes: mirrors.map(|it| Endpoint::Topic(it.name)).collect(),
            ..JobStatus::default()
        })
    }

    fn add_old_records(&mut self, state: &LinkState) {
        for (name, topic) in &state.topics {
            let Some((index, range)) = topic.missing.first_key_value() else { continue };
            let count = old_records::count(&topic.missing);
            let text = format!(
                "topic {name} lacks old records that the source has ({count}), such as offsets {} to {} \
                 of partition {index}",
                range.start,
                range.end - 1
            );
            self.lag_records += if topic.has_left() { 0 } else { count };
            if topic.has_left() || state.switch.is_some() {
                self.not_copied.push(text);
            } else {
                self.problems.push(format!("{text}; delete the mirror topic to copy it anew"));
            }
        }
    }

    fn add_findings(&mut self, state: &LinkState, is_copying: bool, now_ms: i64) {
        for (key, finding) in &state.findings {
            let Some((name, Ok(index))) = key.split_once('/').map(|(name, it)| (name, it.parse()))
            else {
                continue;
            };
            let at = self.topics.binary_search_by(|topic| topic.name.as_str().cmp(name));
            match (at, state.finding(name, index)) {
                (Ok(at), Some(_)) if finding.is_stopped && state.follows(name) => {
                    self.topics[at].stopped_partitions.push(index);
                    let advice = if is_copying {
                        "; save what only the mirror has, then delete it to copy the topic anew"
                    } else {
                        ""
                    };
                    self.problems
                        .push(format!("{name}-{index} has stopped: {}{advice}", finding.text));
                }
                (_, Some(_)) if !finding.is_stopped && state.services.expects_gaps(name) => {}
                (_, Some(_)) => {
                    let text = format!("{name}-{index}: {}", finding.text);
                    // Nothing can fix it, so it must not hold up a promotion.
                    let is_new = now_ms - finding.time_ms < LOSS_ALERT_MS;
                    self.problems
                        .extend((is_new && self.phase == Phase::Mirroring).then(|| text.clone()));
                    self.not_copied.push(text);
                }
                (_, None) => {}
            }
        }
    }
}

fn complete_ms(state: &LinkState) -> Option<i64> {
    let status = state.status.as_ref()?;
    let topics = state.topics.keys().filter(|name| state.follows(name));
    let of_list = status.copied.map(|it| it.topics_ms.unwrap_or(it.began_ms));
    let times = topics.map(|name| state.synced_ms(name)).chain(of_list);
    Some(times.fold(status.contact_ms?, i64::min)).filter(|ms| *ms > 0)
}

fn source_topic_ids(state: &LinkState) -> Vec<String> {
    let with_id = state.topics.iter().filter(|(_, topic)| !topic.source_id.is_empty());
    let of_services = with_id.clone().filter(|(name, _)| system_topics::is_reserved(name));
    let others = with_id.filter(|(name, _)| !system_topics::is_reserved(name));
    of_services.chain(others).take(TOPIC_IDS_MAX).map(|it| it.1.source_id.clone()).collect()
}

fn standby(state: &LinkState) -> Vec<String> {
    let copied = Item::of_keys(&state.copied);
    let count = |kind| copied.iter().filter(|it| it.kind() == kind).count();
    let counts = [
        ("users", copied.iter().filter(|it| matches!(it, Item::User(_))).count()),
        ("tenants", count(Kind::Tenant)),
        ("queues and other group settings", count(Kind::Group)),
        ("pushed topics", state.services.pushed.len()),
    ];
    let counts = counts
        .into_iter()
        .filter(|(_, count)| *count > 0)
        .map(|(what, count)| format!("{what} ({count})"));
    state.services.instances.iter().cloned().chain(counts).collect()
}

fn phase(state: &LinkState, goal: Goal) -> Phase {
    match (&state.switch, goal) {
        (_, Goal::Reversed) => Phase::Reversed,
        (Some(switch), _) if switch.finished_ms.is_none() => Phase::Stopping,
        (Some(switch), _) if switch.is_planned => Phase::Promoted,
        (Some(_), _) => Phase::FailedOver,
        (None, Goal::Failover) => Phase::Stopping,
        (None, Goal::Promote) => Phase::Promoting,
        (None, Goal::Pause) => Phase::Paused,
        (None, Goal::Mirror) if state.status.is_none() => Phase::Starting,
        (None, Goal::Mirror) => Phase::Mirroring,
    }
}

fn topics(state: &LinkState, status: &Status, now_ms: i64) -> Vec<TopicReport> {
    let measured_ms = match &state.switch {
        Some(switch) => switch.began_ms,
        None if state.status.is_some() && now_ms - status.time_ms > OVERDUE_MS => now_ms,
        None => status.time_ms,
    };
    let report = |(name, topic): (&String, &crate::state::Topic)| {
        let (synced_ms, recreated) = (state.synced_ms(name), status.unmirrored.get(name));
        let lag_records = status.behind.get(name).map_or(0, |lag| lag.records)
            + old_records::count(&topic.missing);
        let is_continued = state.link.as_ref().is_some_and(|it| it.continued.contains_key(name));
        let is_first_copy =
            status.behind.contains_key(name) && synced_ms <= topic.since_ms && !is_continued;
        let behind_ms =
            measured_ms - if is_first_copy { topic.added_ms.max(synced_ms) } else { synced_ms };
        let is_promoted = state.switch.as_ref().is_some_and(|switch| switch.is_planned);
        TopicReport {
            name: name.clone(),
            partitions: topic.partitions,
            lag_records: recreated.copied().unwrap_or(lag_records),
            lag_ms: if is_promoted || topic.has_left() { 0 } else { behind_ms.max(0) },
            is_first_copy,
            is_recreated: recreated.is_some(),
            lacks_old_records: !topic.missing.is_empty(),
            is_promoted: topic.has_left() && !topic.is_opening(),
            is_fenced: state.fences.get(name) == Some(&true),
            stopped_partitions: Vec::new(),
            ends: topic.ends.clone(),
            aborted_partitions: topic.aborted.clone(),
        }
    };
    state.topics.iter().map(report).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::Link;

    /// A status of 100 s after the epoch, as older coordinators write it, and with further fields.
    fn report(more: &str, now_ms: i64) -> (i64, Ages) {
        let status = format!(
            r#"{{"time_ms":100000,"contact_ms":100000,"lag_records":0,"behind":{{}},"synced_ms":100000,
            "groups":1,"offsets_ms":30000,"problems":[],"not_copied":[],"active_groups":[],
            "waiting_for":null{more}}}"#
        );
        let status = Some(serde_json::from_str(&status).unwrap());
        let state = LinkState { link: Some(Link::default()), status, ..LinkState::default() };
        let report = LinkReport::of("dr", &state, now_ms).unwrap();
        (report.lag_ms, report.ages)
    }

    #[test]
    fn the_lag_is_not_zero_while_a_part_is_old_or_unknown() {
        let of_older = Ages { offsets_ms: Some(70_000), ..Ages::default() };
        assert_eq!(report("", 100_000), (70_000, of_older));
        let copied = |access_ms| {
            format!(
                r#","copied":{{"began_ms":90000,"topics_ms":100000,"offsets_ms":100000,"access_ms":{access_ms}}}"#
            )
        };
        assert_eq!(report(&copied("100000"), 110_000).0, 0);
        assert_eq!(report(&copied("100000"), 120_000).0, 20_000);
        assert_eq!(report(&copied("95000"), 101_000).0, 6_000);
        let (lag_ms, ages) = report(&copied("null"), 100_000);
        assert!(lag_ms >= 10_000 && ages.access_ms.is_none());
    }
}
