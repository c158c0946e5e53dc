//! Reads records as a member of a share group (KIP-932). Each record is delivered to one member,
//! which acknowledges it.

mod acknowledgements;
mod answer;
mod member;
mod session;
mod stream;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use sorting::CollectMap as _;
use tokio::sync::mpsc;
use wire::{Str, Uuid};

pub use acknowledgements::AcknowledgeType;
pub use stream::{ShareEvent, ShareHandle, ShareStream};

use super::Subscription;
use super::config::ConsumerConfig;
use super::offsets::TopicPartition;
use super::record::ConsumedRecord;
use super::topics::Topics;
use crate::CallFuture;
use crate::cluster::Cluster;
use crate::error::{Error, check};
use crate::retry_log::RetryLog;
use acknowledgements::Waiting;
use answer::Answer;
use member::Member;
use session::{Partitions, Session, SessionMember};

/// The maximum number of results that are kept for the caller. Older ones are dropped.
const RESULTS_MAX: usize = 10_000;

/// The result of acknowledgements in one partition.
#[derive(Debug)]
pub struct Acknowledged {
    pub partition: TopicPartition,
    /// In ascending order.
    pub offsets: Vec<i64>,
    /// An error if the leader rejected the acknowledgements.
    pub result: Result<(), Error>,
}

/// A member of a share group. It works only while it is polled; between polls it only sends
/// heartbeats.
pub struct ShareConsumer {
    cluster: Cluster,
    config: ConsumerConfig,
    group_id: Str,
    /// True if the next poll accepts the returned records.
    is_implicit: bool,
    subscription: Subscription,
    topics: Topics,
    member: Option<Member>,
    sessions: BTreeMap<i32, Session>,
    /// The retry log of each leader.
    retries: BTreeMap<i32, RetryLog>,
    /// The acquired records that were not returned yet.
    ready: VecDeque<ConsumedRecord>,
    /// The returned records that were not acknowledged yet.
    given: BTreeMap<TopicPartition, Vec<i64>>,
    waiting: Waiting,
    results: VecDeque<Acknowledged>,
    answers: (mpsc::Sender<Answer>, mpsc::Receiver<Answer>),
}

impl ShareConsumer {
    /// Creates a consumer for the group `group.id`. With `is_implicit`, the next poll or commit
    /// accepts all returned records (`share.acknowledgement.mode`).
    ///
    /// # Errors
    /// There is no `group.id`.
    pub fn new(
        cluster: &Cluster,
        config: ConsumerConfig,
        is_implicit: bool,
    ) -> Result<Self, Error> {
        let group_id = config.group_id.clone().ok_or(Error::NoGroup)?;
        Ok(Self {
            cluster: cluster.clone(),
            config,
            group_id,
            is_implicit,
            subscription: Subscription::Nothing,
            topics: Topics::default(),
            member: None,
            sessions: BTreeMap::new(),
            retries: BTreeMap::new(),
            ready: VecDeque::new(),
            given: BTreeMap::new(),
            waiting: Waiting::new(),
            results: VecDeque::new(),
            answers: mpsc::channel(1),
        })
    }

    /// Joins the group and subscribes to topics.
    pub fn subscribe(&mut self, topics: &[Str]) {
        self.subscription = Subscription::Topics(topics.to_vec());
        self.topics = Topics::default();
        let id = self.cluster.share_member_id();
        self.member = Some(Member::join(&self.cluster, &self.group_id, id, topics));
    }

    /// Waits for records, for at most `timeout`. Also returns when there are new results for
    /// [`take_acknowledged`](Self::take_acknowledged).
    ///
    /// # Errors
    /// Only permanent errors: the group rejects the member, or records are invalid.
    pub fn poll(&mut self, timeout: Duration) -> CallFuture<'_, Vec<ConsumedRecord>> {
        Box::pin(async move {
            self.accept_given();
            let env = self.cluster.env().clone();
            let deadline = env.now() + timeout;
            loop {
                let wanted =
                    Box::pin(self.topics.refresh(&self.cluster, &self.config, &self.subscription));
                wanted.await?;
                if let Some(member) = &self.member
                    && let Some((code, message)) = &member.share.borrow().refused
                {
                    check(*code, message.as_deref())?;
                }
                if !self.ready.is_empty() {
                    return Ok(self.give_out());
                }
                if !self.results.is_empty() || env.now() >= deadline {
                    return Ok(Vec::new());
                }
                Box::pin(self.ask_leaders()).await;
                let wake = self.topics.due().map_or(deadline, |due| due.min(deadline));
                let Some(member) = &mut self.member else {
                    env.sleep_until(wake).await;
                    continue;
                };
                tokio::select! {
                    biased;
                    answer = self.answers.1.recv() => {
                        if let Some(answer) = answer {
                            self.take_answer(answer)?;
                        }
                    }
                    // If the heartbeats have ended, the check above returns the reason.
                    Ok(()) = member.share.changed() => {}
                    () = env.sleep_until(wake) => {}
                }
            }
        })
    }

    fn give_out(&mut self) -> Vec<ConsumedRecord> {
        let count = self.ready.len().min(self.config.poll_records_max);
        let records: Vec<ConsumedRecord> = self.ready.drain(..count).collect();
        for record in &records {
            let at = (record.topic.clone(), record.partition);
            self.given.entry(at).or_default().push(record.offset);
        }
        records
    }

    fn accept_given(&mut self) {
        if !self.is_implicit {
            return;
        }
        for (partition, offsets) in std::mem::take(&mut self.given) {
            let accepted = offsets.into_iter().map(|offset| (offset, AcknowledgeType::Accept));
            self.waiting.entry(partition).or_default().extend(accepted);
        }
    }

    /// Acknowledges a returned record. The next poll, commit or close sends the acknowledgement.
    pub fn acknowledge(&mut self, record: &ConsumedRecord, kind: AcknowledgeType) {
        let at = (record.topic.clone(), record.partition);
        if let Some(given) = self.given.get_mut(&at) {
            given.retain(|offset| *offset != record.offset);
        }
        self.waiting.entry(at).or_default().insert(record.offset, kind);
    }

    /// Returns the results of acknowledgements since the last call.
    pub fn take_acknowledged(&mut self) -> VecDeque<Acknowledged> {
        std::mem::take(&mut self.results)
    }

    /// Sends all acknowledgements and waits for their results, which
    /// [`take_acknowledged`](Self::take_acknowledged) returns.
    ///
    /// # Errors
    /// Records that arrived in the meantime are invalid.
    pub fn commit(&mut self) -> CallFuture<'_, ()> {
        Box::pin(async move {
            self.accept_given();
            Box::pin(self.settle(false)).await
        })
    }

    /// Sends the acknowledgements, releases all other records, and leaves the group.
    ///
    /// # Errors
    /// The coordinator cannot be reached.
    pub fn close(&mut self) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let settled = Box::pin(self.settle(true)).await;
            // These end with the member, so a later subscription must not find them.
            (self.sessions, self.ready, self.given) = Default::default();
            self.answers = mpsc::channel(1);
            if let Some(member) = self.member.take() {
                member.leave().await?;
            }
            settled
        })
    }

    async fn settle(&mut self, is_last: bool) -> Result<(), Error> {
        while self.sessions.values().any(|session| session.is_waiting) {
            let Some(answer) = self.answers.1.recv().await else { break };
            self.take_answer(answer)?;
        }
        let Some(asker) = self.asker() else { return Ok(()) };
        let leaders: Vec<i32> = self.sessions.keys().copied().collect();
        for leader in leaders {
            let sent = self.take_waiting(leader);
            let ids = self.ids();
            let Some(session) = self.sessions.get_mut(&leader) else { continue };
            if !session.is_open() || (sent.is_empty() && !is_last) {
                self.note_lost(sent);
                continue;
            }
            let request = session.acknowledge(&asker, (&sent, &ids), is_last);
            let response = session.leader(&ids).call(&request).await;
            self.take_settled(leader, sent, response);
        }
        let left = std::mem::take(&mut self.waiting);
        self.note_lost(left);
        Ok(())
    }

    fn asker(&self) -> Option<SessionMember> {
        let member_id = self.member.as_ref()?.id.clone();
        Some(SessionMember { group_id: self.group_id.clone(), member_id })
    }

    /// Returns the ids of topics by name.
    fn ids(&self) -> BTreeMap<Str, Uuid> {
        let names = self.subscription.topics().unwrap_or_default();
        let id = |name: Str| self.topics.get(&name).map(|topic| (name.clone(), topic.id));
        names.into_iter().filter_map(id).collect_map()
    }

    /// Takes the unsent acknowledgements for a leader.
    fn take_waiting(&mut self, leader: i32) -> Waiting {
        let is_led =
            |at: &TopicPartition| self.topics.leader(at).is_some_and(|(id, _)| id == leader);
        let (of_leader, others) =
            std::mem::take(&mut self.waiting).into_iter().partition(|(at, _)| is_led(at));
        self.waiting = others;
        of_leader
    }

    /// Returns the assigned partitions by leader.
    fn assigned(&self) -> BTreeMap<i32, Partitions> {
        let mut wanted: BTreeMap<i32, Partitions> = BTreeMap::new();
        let Some(member) = &self.member else { return wanted };
        let share = member.share.borrow();
        for (name, id) in self.ids() {
            for partition in share.assigned.get(&id).into_iter().flatten() {
                if let Some((leader, _)) = self.topics.leader(&(name.clone(), *partition)) {
                    wanted.entry(leader).or_default().insert((id, *partition));
                }
            }
        }
        wanted
    }

    /// Sends the next fetch to each leader without an open request.
    async fn ask_leaders(&mut self) {
        let Some(asker) = self.asker() else { return };
        let mut wanted = self.assigned();
        for leader in self.sessions.keys() {
            wanted.entry(*leader).or_default();
        }
        for (leader, wanted) in wanted {
            if self.sessions.get(&leader).is_some_and(|session| session.is_waiting) {
                continue;
            }
            if self.sessions.get(&leader).is_none_or(|session| !session.connection.is_open()) {
                let lost = self.take_waiting(leader);
                self.note_lost(lost);
                // A former leader may be unresponsive, and there is nothing to fetch from it.
                if wanted.is_empty() {
                    self.sessions.remove(&leader);
                    continue;
                }
                match self.cluster.broker(leader).await {
                    Ok(connection) => self.sessions.insert(leader, Session::new(connection)),
                    Err(error) => {
                        self.log_retry(leader, &error);
                        self.topics.stale(self.cluster.env().now() + self.config.retry_backoff);
                        self.sessions.remove(&leader);
                        continue;
                    }
                };
            }
            let sent = self.take_waiting(leader);
            let ids = self.ids();
            let Some(session) = self.sessions.get_mut(&leader) else { continue };
            if wanted.is_empty() && sent.is_empty() && session.is_idle() {
                continue;
            }
            let sent = if session.is_open() {
                sent
            } else {
                self.results.extend(answer::lost(sent));
                Waiting::new()
            };
            let request = session.fetch(&asker, &self.config, &wanted, (&sent, &ids));
            session.is_waiting = true;
            let timeout = self.cluster.config().request_timeout + self.config.fetch_wait_max;
            let backoff = self.config.retry_backoff;
            let question = answer::LeaderRequest { leader, sent, request, timeout, backoff };
            let (sender, connection) = (self.answers.0.clone(), session.leader(&ids));
            let ask = question.ask(self.cluster.env().clone(), connection, sender);
            drop(self.cluster.env().spawn("share fetch", Box::pin(ask)));
        }
    }

    fn log_retry(&mut self, leader: i32, why: &dyn std::fmt::Display) {
        let (now, group) = (self.cluster.env().now(), &self.group_id);
        let log = self.retries.entry(leader).or_default();
        log.failed(now, format_args!("share session of {group} with broker {leader}: {why}"));
    }

    fn note(&mut self, result: Acknowledged) {
        if self.results.len() >= RESULTS_MAX {
            self.results.pop_front();
        }
        self.results.push_back(result);
    }

    /// Reports acknowledgements whose session has ended. Their records are delivered again.
    fn note_lost(&mut self, lost: Waiting) {
        answer::lost(lost).for_each(|result| self.note(result));
    }
}
