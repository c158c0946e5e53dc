//! Asks all group coordinators whether the groups of a partition have committed up to an offset.
//!
//! Any partition of `__consumer_offsets` may have such a group. So each of their leaders gets one
//! request, which names the partitions that it has to answer for.

mod share_groups;
mod unread;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::Instant;
use group::{CheckCommits, CheckedOffset, CommitStatus, GROUP_TOPIC};
use peers::Purpose;
use wire::extension::Extension as _;
use wire::extensions::{CheckCommitsRequest, CheckCommitsResponse, check_commits_request};
use wire::messages::DescribeClusterRequest;
use wire::{ErrorCode, Response};

use crate::commands::Refused;
use crate::other_brokers::{RemoteRequest, Waiting};
use crate::request::Request;
use crate::state::Broker;

pub(crate) use unread::Awaited;

/// How long a check waits for a coordinator.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct RemoteCommitCheck {
    shards: Vec<i32>,
    offsets: Arc<[CheckedOffset]>,
}

impl RemoteRequest for RemoteCommitCheck {
    type Answer = Vec<CommitStatus>;

    const PURPOSE: Purpose = Purpose::CommitChecks;

    fn waiting(broker: &Broker) -> &Waiting<Self> {
        &broker.remote_requests.commit_checks
    }

    fn fits(&self, others: &[Self]) -> bool {
        others.first().is_none_or(|it| it.shards == self.shards)
    }

    fn request(checks: &[Self]) -> wire::Request {
        let offsets = checks.iter().flat_map(|it| it.offsets.iter()).map(|it| {
            check_commits_request::CheckedOffset {
                topic_id: it.topic_id,
                partition: it.partition,
                offset: it.offset,
                ..Default::default()
            }
        });
        let message = CheckCommitsRequest {
            shards: checks.first().map(|it| it.shards.clone()).unwrap_or_default(),
            offsets: offsets.collect(),
            ..CheckCommitsRequest::default()
        };
        let unknown_tagged_fields = message.to_tags().unwrap_or_default();
        DescribeClusterRequest { unknown_tagged_fields, ..Default::default() }.into()
    }

    fn answers(checks: &[Self], response: Response) -> Vec<Option<Self::Answer>> {
        let Response::DescribeCluster(response) = response else { return Vec::new() };
        let message = CheckCommitsResponse::from_tags(&response.unknown_tagged_fields);
        if message.is_none() {
            // Apache Kafka does not know the check. Its groups may be behind, but no job is known
            // there, and the retention of all topics must not wait for one.
            let behind = |check: &Self| Some(vec![CommitStatus::Behind; check.offsets.len()]);
            return checks.iter().map(behind).collect();
        }
        let results = message.and_then(Result::ok).unwrap_or_default().results;
        let mut statuses = results.into_iter().map(decode);
        let mut answers = Vec::new();
        for check in checks {
            let own: Vec<_> = statuses.by_ref().take(check.offsets.len()).collect();
            answers.push((own.len() == check.offsets.len()).then_some(own));
        }
        answers
    }
}

fn encode(status: CommitStatus) -> i8 {
    match status {
        CommitStatus::NoGroup => 0,
        CommitStatus::Committed => 1,
        CommitStatus::Unknown => 2,
        CommitStatus::Behind => 3,
        CommitStatus::ExpiredBehind => 4,
        CommitStatus::JobBehind => 5,
    }
}

fn decode(code: i8) -> CommitStatus {
    match code {
        0 => CommitStatus::NoGroup,
        1 => CommitStatus::Committed,
        2 => CommitStatus::Unknown,
        4 => CommitStatus::ExpiredBehind,
        5 => CommitStatus::JobBehind,
        _ => CommitStatus::Behind,
    }
}

/// Adds the statuses of further groups. Without any, they are unknown.
fn combine(statuses: &mut [CommitStatus], more: Option<Vec<CommitStatus>>) {
    let mut more = more.into_iter().flatten();
    for status in statuses {
        *status = (*status).max(more.next().unwrap_or(CommitStatus::Unknown));
    }
}

impl Broker {
    /// For each offset, whether every group of its partition, and at least one, has committed the
    /// records before it. Unknown if a coordinator does not tell in time.
    pub(crate) async fn commit_statuses(
        self: &Arc<Self>,
        offsets: Vec<CheckedOffset>,
    ) -> Vec<CommitStatus> {
        let offsets: Arc<[CheckedOffset]> = offsets.into();
        let deadline = self.env.now() + TIMEOUT;
        let mut by_leader = BTreeMap::<i32, Vec<i32>>::new();
        if let Some(topic) = self.image().topics.by_name(GROUP_TOPIC) {
            for (index, partition) in topic.partitions() {
                by_leader.entry(partition.leader).or_default().push(index);
            }
        }
        let own = by_leader.remove(&self.node_id).unwrap_or_default();
        let mut answers = Vec::new();
        for (leader, shards) in by_leader {
            let check = RemoteCommitCheck { shards, offsets: Arc::clone(&offsets) };
            answers.push(self.ask_broker(leader, check));
        }
        let mut statuses = self.check_shards(&own, &offsets, deadline).await;
        for answer in answers {
            let answer = tokio::select! {
                biased;
                answer = answer => answer,
                () = self.env.sleep_until(deadline) => Err(ErrorCode::NetworkException),
            };
            combine(&mut statuses, answer.ok());
        }
        statuses
    }

    async fn check_shards(
        self: &Arc<Self>,
        shards: &[i32],
        offsets: &Arc<[CheckedOffset]>,
        deadline: Instant,
    ) -> Vec<CommitStatus> {
        let call = |shard: &i32| self.groups.call_shard(*shard, CheckCommits(Arc::clone(offsets)));
        let answers: Vec<_> = shards.iter().map(call).collect();
        let mut statuses = vec![CommitStatus::NoGroup; offsets.len()];
        let mut share_groups = Vec::new();
        for answer in answers {
            let answer = tokio::select! {
                biased;
                answer = answer => answer.ok(),
                () = self.env.sleep_until(deadline) => None,
            };
            let (of_shard, groups) = answer.map(|it| (it.statuses, it.share_groups)).unzip();
            combine(&mut statuses, of_shard);
            share_groups.extend(groups.into_iter().flatten());
        }
        share_groups.retain(|(place, _)| statuses[*place] < CommitStatus::Behind);
        for (place, status) in self.check_share_groups(share_groups, offsets, deadline).await {
            statuses[place] = statuses[place].max(status);
        }
        statuses
    }
}

/// Runs another broker's check.
pub(crate) async fn handle(
    request: &Request,
    mut message: CheckCommitsRequest,
) -> Result<CheckCommitsResponse, Refused> {
    let (broker, topics) = (&request.broker, &request.image.topics);
    let offsets = message.offsets.iter().map(|it| CheckedOffset {
        topic: topics.by_id(it.topic_id).map(|topic| topic.name.clone()).unwrap_or_default(),
        topic_id: it.topic_id,
        partition: it.partition,
        offset: it.offset,
    });
    let offsets: Arc<[CheckedOffset]> = offsets.collect();
    let shard_count = topics.by_name(GROUP_TOPIC).map_or(0, |it| it.partition_count());
    let is_known = message.shards.len() <= shard_count;
    message.shards.truncate(shard_count);
    let deadline = broker.env.now() + TIMEOUT;
    let statuses = broker.check_shards(&message.shards, &offsets, deadline).await;
    // This broker's metadata may be behind that of the sender.
    let results = offsets.iter().zip(statuses).map(|(checked, status)| {
        let is_current = is_known && !checked.topic.is_empty();
        encode(if is_current { status } else { CommitStatus::Unknown })
    });
    Ok(CheckCommitsResponse { results: results.collect(), ..Default::default() })
}
