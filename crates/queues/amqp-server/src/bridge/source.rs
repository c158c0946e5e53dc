//! Publishes the records of a topic to its exchange. The nodes share the partitions as a consumer group.
//!
//! **Invariant:** an offset is committed only after every copy of the earlier records is stored.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use amqp_core::arguments::Overflow;
use amqp_core::bridge::Via;
use amqp_core::topology::Route;
use amqp_core::{Code, Message, Schedule};
use client_core::{ConsumedRecord, Consumer, ConsumerConfig, Header, Isolation, OffsetReset};
use env::Backoff;

use super::current;
use super::encryption::Keys;
use super::masks::Masks;
use super::worker::Worker;
use crate::error::{OrException, Result, not_found};
use crate::ticket::{Outcome, Ticket};

const POLL_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_MIN: Duration = Duration::from_millis(20);
const RETRY_MAX: Duration = Duration::from_secs(2);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// A shorter wait for a destination is ordinary backpressure.
const REPORT_AFTER: Duration = Duration::from_secs(5);
/// No more records are routed while this many copies are not stored.
const TRANSFERS_MAX: usize = 10_000;

/// A message for one destination, so that a retry gives the others no duplicates.
struct Transfer {
    route: Route,
    message: Message,
    via: Option<Header>,
}

pub(super) async fn run(worker: &Worker, stop: impl Future<Output = ()>) {
    let (Worker { node, bridge, .. }, mut stop) = (worker, pin!(stop));
    let mut pause = Duration::ZERO;
    loop {
        let mut consumer = Consumer::long_lived(&worker.account.cluster, config(worker));
        let work = async {
            node.env.sleep(std::mem::replace(&mut pause, RETRY_MAX)).await;
            worker.until_blocked(false).await;
            tokio::select! {
                biased;
                () = worker.until_blocked(true) => {}
                Err(error) = read(worker, &mut consumer) => worker.report(Some(error.reason)),
            }
        };
        let is_stopped = tokio::select! {
            biased;
            () = &mut stop => true,
            () = work => false,
        };
        tokio::select! {
            biased;
            _ = consumer.close() => {}
            () = node.env.sleep(CLOSE_TIMEOUT) => {}
        }
        // The group is not deleted: a new exchange of this name may have its start offsets there.
        if is_stopped || current(node, bridge).is_none() {
            return;
        }
    }
}

fn config(worker: &Worker) -> ConsumerConfig {
    ConsumerConfig {
        group_id: Some(worker.group()),
        // For added partitions, and a topic that was created again.
        offset_reset: OffsetReset::Earliest,
        isolation: Isolation::ReadCommitted,
        auto_commit_interval: None,
        session_timeout: Duration::from_secs(10),
        heartbeat_interval: Duration::from_secs(2),
        fetch_wait_max: Duration::from_secs(2),
        fetch_bytes_max: 4 << 20,
        metadata_age_max: Duration::from_secs(5),
        may_create_topics: false,
        ..ConsumerConfig::default()
    }
}

fn has_destination(Worker { node, bridge, .. }: &Worker) -> bool {
    let topology = node.catalog.read();
    topology.is_source(&bridge.vhost, &bridge.exchange)
        || topology
            .exchange(&bridge.vhost, &bridge.exchange)
            .is_some_and(|it| it.alternate.is_some())
}

async fn read(worker: &Worker, consumer: &mut Consumer) -> Result<Infallible> {
    let node = &worker.node;
    let mut keys = Keys::default();
    let masks = Masks::new(worker);
    consumer.subscribe(std::slice::from_ref(&worker.bridge.topic));
    loop {
        // A paused member keeps the group's offsets from expiring.
        consumer.set_paused(!has_destination(worker));
        let records = consumer.poll(POLL_TIMEOUT).await.or_exception()?;
        if records.is_empty() {
            if !consumer.assignment().is_empty() {
                worker.report(None);
            }
            continue;
        }
        node.catalog.sync().await?;
        node.check_active()?;
        if !has_destination(worker) {
            records
                .iter()
                .rev()
                .for_each(|it| consumer.seek(&(it.topic.clone(), it.partition), it.offset));
            continue;
        }
        keys.follow(worker).await?;
        publish(worker, consumer, records, &mut keys, &masks).await?;
        worker.report(None);
    }
}

async fn publish(
    worker: &Worker,
    consumer: &mut Consumer,
    records: Vec<ConsumedRecord>,
    keys: &mut Keys,
    masks: &Masks,
) -> Result<()> {
    let (mut pending, mut result) = (Vec::new(), Ok(()));
    // The records before one that is too large are committed, so that they are not repeated.
    let is_too_large = |it: &ConsumedRecord| {
        it.value.as_ref().is_some_and(|body| body.len() > worker.node.config.message_bytes_max)
    };
    let count = records.iter().position(is_too_large).unwrap_or(records.len());
    for ConsumedRecord { topic, partition, offset, .. } in records.iter().skip(count).rev() {
        consumer.seek(&(topic.clone(), *partition), *offset);
        let reason =
            format!("offset {offset} of partition {partition} exceeds amqp.message.max.bytes");
        result = Err(Code::PreconditionFailed.because(reason));
    }
    let mut rest = records.into_iter().take(count);
    let mut routed = 0;
    while let Some(mut record) = rest.next() {
        let position = ((record.topic.clone(), record.partition), record.offset);
        let first = pending.len();
        let mut checked = masks.apply(&mut record).await;
        if checked.is_ok() {
            route(worker, record, &mut pending)?;
            checked = check_keys(worker, keys, &pending[first..]).await;
        }
        if let Err(error) = checked {
            // As for a record that is too large, no destination gets this one or a later one.
            pending.truncate(first);
            let later = rest.by_ref().rev().map(|it| ((it.topic, it.partition), it.offset));
            later.chain([position]).for_each(|(at, offset)| consumer.seek(&at, offset));
            result = Err(error);
            break;
        }
        routed += 1;
        if pending.len() >= TRANSFERS_MAX {
            store(worker, consumer, std::mem::take(&mut pending)).await?;
        }
    }
    store(worker, consumer, pending).await?;
    worker.node.bridges.read.add(routed);
    match consumer.commit().await {
        Err(error) if !error.may_pass() && !error.is_fenced() => Err(error).or_exception(),
        _ => result,
    }
}

async fn check_keys(worker: &Worker, keys: &mut Keys, transfers: &[Transfer]) -> Result<()> {
    for transfer in transfers {
        keys.check(worker, &transfer.route).await?;
    }
    Ok(())
}

fn route(worker: &Worker, record: ConsumedRecord, all: &mut Vec<Transfer>) -> Result<()> {
    let (Worker { node, bridge, .. }, ConsumedRecord { key, value, mut headers, .. }) =
        (worker, record);
    let via = Via::take(&bridge.topic, &mut headers);
    let routing_key = bridge.routing_key_of(key.as_ref(), &headers).into_bytes();
    let message = Message::from_record(&bridge.topic, key, value, &headers);
    let message =
        Message { exchange: bridge.exchange.clone(), routing_key, routing: None, ..message };
    let topology = node.catalog.reviewed();
    let exchange = topology.exchange(&bridge.vhost, &bridge.exchange);
    // A later exchange of this name may belong to somebody who must not see the records.
    let exchange = exchange.filter(|it| it.bridge.as_ref().is_some_and(|it| it.id == bridge.id));
    let exchange =
        exchange.ok_or_else(|| not_found("exchange", &bridge.vhost, &bridge.exchange))?;
    let find =
        |it: &Message| topology.route(&bridge.vhost, exchange, &it.key().text(), &it.properties());
    // A Kafka header that happens to be named `CC` is not a list of routing keys.
    let without_keys =
        || Message { routing: Some(bytes::Bytes::new()), ..message.clone() }.as_routed();
    let mut rest = find(&message).or_else(|_| find(&without_keys()))?;
    node.statistics.unroutable.add(rest.is_empty().into());
    let mut add = |route, via| all.push(Transfer { route, message: message.clone(), via });
    for queue in std::mem::take(&mut rest.queues) {
        let named = Vec::from_iter(rest.named.contains(&queue.id).then_some(queue.id));
        add(Route { queues: vec![queue], named, ..Route::default() }, None);
    }
    for sink in std::mem::take(&mut rest.topics) {
        match via.header_for(&sink.topic) {
            None => node.bridges.looped.add(1),
            header => add(Route { topics: vec![sink], ..Route::default() }, header),
        }
    }
    if !rest.is_empty() || !rest.delayed.is_empty() {
        add(rest, None);
    }
    Ok(())
}

/// Repeats each transfer until its destination has taken it.
async fn store(worker: &Worker, consumer: &mut Consumer, mut pending: Vec<Transfer>) -> Result<()> {
    let (env, mut backoff) = (&worker.node.env, Backoff::new(RETRY_MIN, RETRY_MAX));
    let report_at = env.now() + REPORT_AFTER;
    loop {
        worker.node.check_active()?;
        let outcomes: Vec<_> = pending.iter().map(|it| it.send(worker)).collect();
        let mut problem = None;
        for (transfer, outcome) in std::mem::take(&mut pending).into_iter().zip(outcomes) {
            if let Some(reason) = transfer.problem(outcome.await) {
                problem.get_or_insert(reason);
                pending.push(transfer);
            }
        }
        if pending.is_empty() {
            return Ok(());
        }
        if env.now() >= report_at {
            worker.report(problem);
        }
        consumer.set_paused(true);
        consumer.poll(backoff.next(env.random())).await.or_exception()?;
    }
}

impl Transfer {
    fn send(
        &self,
        Worker { node, bridge, account, .. }: &Worker,
    ) -> impl Future<Output = Outcome> + use<> {
        let (Self { route, message, via }, (ticket, outcome)) = (self, Ticket::awaited());
        if let Some(sink) = route.topics.first() {
            let is_taken = node.bridges.write(node, sink, (message, via.clone()), &ticket);
            ticket.finish(if is_taken { Outcome::Stored } else { Outcome::Refused });
        } else {
            let schedule = Schedule::of(&message.properties()).unwrap_or_default();
            let service = route.named.is_empty().then(|| node.service_account(&bridge.vhost));
            node.send(service.as_ref().unwrap_or(account), route, (message, schedule), ticket);
        }
        outcome
    }

    /// Returns why it has to be repeated.
    fn problem(&self, outcome: Outcome) -> Option<String> {
        match (outcome, self.route.queues.first(), self.route.topics.first()) {
            (Outcome::Stored, ..) => None,
            (Outcome::Failed(error), ..) => Some(error.reason),
            (_, Some(queue), _) => {
                let has_dead_letter = queue.settings.overflow == Overflow::RejectPublishDlx;
                (!has_dead_letter).then(|| format!("queue '{}' is full", queue.name))
            }
            (_, _, Some(sink)) => Some(format!("exchange '{}' rejects messages", sink.exchange)),
            _ => Some("a destination rejects messages".to_owned()),
        }
    }
}
