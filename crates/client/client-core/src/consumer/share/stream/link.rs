//! The share session of a stream with one leader. Its requests are pipelined.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use env::Instant;
use tokio::sync::oneshot;
use wire::extension::Extension;
use wire::extensions::QueueProbe;
use wire::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchResponse};
use wire::{ApiKey, Str, Uuid};

use super::super::AcknowledgeType;
use super::super::acknowledgements::Waiting;
use super::super::session::{Partitions, Session, SessionMember};
use crate::CallFuture;
use crate::connection::Connection;
use crate::consumer::config::ConsumerConfig;
use crate::consumer::offsets::TopicPartition;
use crate::error::Error;

/// The first version with record limits and renewals.
const VERSION: i16 = 2;
const RECORD_LIMIT: i8 = 1;
const RENEW: i8 = 4;

/// Offsets by partition.
pub(super) type Offsets = BTreeMap<TopicPartition, BTreeSet<i64>>;

/// Callers of `flush`, who are woken when the last clone is dropped.
pub(super) type Flushes = Arc<Vec<oneshot::Sender<()>>>;

/// A fetch that should be sent.
#[derive(Clone, Copy)]
pub(super) struct Demand<'a> {
    pub(super) partitions: &'a Partitions,
    pub(super) count: usize,
    /// It does not wait for records.
    pub(super) is_single: bool,
}

pub(super) enum Reply {
    /// With [`Demand::is_single`].
    Fetched(ShareFetchResponse, bool),
    /// With the offsets whose locks the request has renewed.
    Acknowledged(ShareAcknowledgeResponse, Offsets),
}

/// What every request needs.
pub(super) struct Sender<'a> {
    pub(super) member: &'a SessionMember,
    pub(super) config: &'a ConsumerConfig,
    pub(super) ids: &'a BTreeMap<Str, Uuid>,
}

pub(super) struct Link {
    session: Session,
    /// Responses in the order of their requests.
    replies: VecDeque<CallFuture<'static, Reply>>,
    /// The [`Demand::is_single`] of the running fetch.
    fetching: Option<bool>,
    /// Whether the leader accepts [`AcknowledgeType::PutBack`].
    pub(super) is_queue: bool,
    /// The records that this session has acquired, and for which it has no acknowledgement.
    pub(super) locked: Offsets,
    /// Acknowledgements that are not sent yet.
    pub(super) waiting: Waiting,
    /// When they are due.
    pub(super) send_at: Option<Instant>,
    pub(super) renew_at: Option<Instant>,
    /// After an error the next fetch waits until this time.
    pub(super) paused_until: Option<Instant>,
}

impl Link {
    pub(super) fn new(connection: Connection) -> Result<Self, Error> {
        if connection.version(ApiKey::ShareFetch, VERSION)? < VERSION {
            return Err(Error::Unsupported(ApiKey::ShareFetch));
        }
        Ok(Self {
            session: Session::new(connection),
            replies: VecDeque::new(),
            fetching: None,
            is_queue: false,
            locked: Offsets::new(),
            waiting: Waiting::new(),
            send_at: None,
            renew_at: None,
            paused_until: None,
        })
    }

    pub(super) fn is_idle(&self) -> bool {
        self.replies.is_empty()
    }

    /// Whether a request without a fetch has no response yet.
    pub(super) fn is_acknowledging(&self) -> bool {
        self.replies.len() > usize::from(self.fetching.is_some())
    }

    pub(super) fn has_session(&self) -> bool {
        self.session.is_open()
    }

    /// Whether the connection has ended, or its authentication is about to.
    pub(super) fn is_broken(&self) -> bool {
        self.replies.is_empty() && !self.session.connection.is_open()
    }

    pub(super) fn poll_reply(&mut self, cx: &mut Context<'_>) -> Poll<Result<Reply, Error>> {
        let Some(front) = self.replies.front_mut() else { return Poll::Pending };
        let reply = std::task::ready!(front.as_mut().poll(cx));
        self.replies.pop_front();
        if matches!(reply, Ok(Reply::Fetched(..))) {
            self.fetching = None;
        }
        Poll::Ready(reply)
    }

    /// Sends the next request, if one is due. At most one fetch and one other request are in flight.
    pub(super) async fn step(
        &mut self,
        sender: &Sender<'_>,
        demand: Option<Demand<'_>>,
        now: Instant,
    ) -> Result<(), Error> {
        let is_due = |at: Option<Instant>| at.is_some_and(|at| at <= now);
        if is_due(self.renew_at) && !self.is_acknowledging() {
            self.renew(sender).await?;
        }
        if self.is_acknowledging() {
            return Ok(());
        }
        self.paused_until = self.paused_until.filter(|until| *until > now);
        let has_acknowledgements = is_due(self.send_at);
        // A running fetch ends if its records are not wanted any more, a single fetch is next, or it
        // lacks partitions that the broker has become the leader of.
        let is_in_the_way = self.fetching == Some(false)
            && demand.is_none_or(|it| it.is_single || !self.session.has(it.partitions));
        match demand.filter(|_| self.fetching.is_none() && self.paused_until.is_none()) {
            Some(demand) => self.fetch(sender, demand, has_acknowledgements).await,
            None if has_acknowledgements || is_in_the_way => self.flush(sender, None).await,
            None => Ok(()),
        }
    }

    async fn fetch(
        &mut self,
        sender: &Sender<'_>,
        demand: Demand<'_>,
        has_acknowledgements: bool,
    ) -> Result<(), Error> {
        let Demand { partitions, count, is_single } = demand;
        let sent = if has_acknowledgements { self.take_waiting() } else { Waiting::new() };
        let mut request =
            self.session.fetch(sender.member, sender.config, partitions, (&sent, sender.ids));
        request.max_records = i32::try_from(count).unwrap_or(i32::MAX);
        request.batch_size = request.max_records;
        request.share_acquire_mode = RECORD_LIMIT;
        request.unknown_tagged_fields = QueueProbe::default().to_tags()?;
        if is_single {
            request.max_wait_ms = 0;
        }
        self.session.advance();
        let answer = self.session.leader(sender.ids).begin(&request, VERSION).await?;
        let hold = if is_single { Duration::ZERO } else { sender.config.fetch_wait_max };
        let mut answer = answer.held_for(hold);
        let reply = async move { Ok(Reply::Fetched(answer.wait().await?, is_single)) };
        self.replies.push_back(Box::pin(reply));
        self.fetching = Some(is_single);
        Ok(())
    }

    /// Sends the waiting acknowledgements, if any. The request ends the wait of a running fetch.
    pub(super) async fn flush(
        &mut self,
        sender: &Sender<'_>,
        flushes: Option<Flushes>,
    ) -> Result<(), Error> {
        let sent = self.take_waiting();
        let request = self.session.acknowledge(sender.member, (&sent, sender.ids), false);
        self.send(sender, &request, Offsets::new(), flushes).await
    }

    /// Sends the waiting acknowledgements, and ends the session.
    pub(super) async fn close(&mut self, sender: &Sender<'_>) -> Result<(), Error> {
        let sent = self.take_waiting();
        let request = self.session.acknowledge(sender.member, (&sent, sender.ids), true);
        self.send(sender, &request, Offsets::new(), None).await
    }

    /// Renews all locks.
    async fn renew(&mut self, sender: &Sender<'_>) -> Result<(), Error> {
        self.renew_at = None;
        self.locked.retain(|_, offsets| !offsets.is_empty());
        if self.locked.is_empty() {
            return Ok(());
        }
        let all = self.locked.iter().map(|(at, offsets)| {
            (at.clone(), offsets.iter().map(|offset| (*offset, AcknowledgeType::Accept)).collect())
        });
        let all: Waiting = all.collect();
        let mut request = self.session.acknowledge(sender.member, (&all, sender.ids), false);
        request.is_renew_ack = true;
        let partitions = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for batch in partitions.flat_map(|partition| &mut partition.acknowledgement_batches) {
            batch.acknowledge_types = vec![RENEW];
        }
        self.send(sender, &request, self.locked.clone(), None).await
    }

    async fn send(
        &mut self,
        sender: &Sender<'_>,
        request: &ShareAcknowledgeRequest,
        renewed: Offsets,
        flushes: Option<Flushes>,
    ) -> Result<(), Error> {
        self.session.advance();
        let mut answer = self.session.leader(sender.ids).begin(request, VERSION).await?;
        self.replies.push_back(Box::pin(async move {
            let response = answer.wait().await?;
            drop(flushes);
            Ok(Reply::Acknowledged(response, renewed))
        }));
        Ok(())
    }

    fn take_waiting(&mut self) -> Waiting {
        self.send_at = None;
        std::mem::take(&mut self.waiting)
    }

    /// Waits for all responses.
    pub(super) async fn drain(mut self) {
        while let Some(reply) = self.replies.pop_front() {
            if reply.await.is_err() {
                return;
            }
        }
    }
}
