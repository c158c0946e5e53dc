//! Whether a source task writes in transactions, and how it changes that while it runs.
//!
//! A change needs no restart of the source. The task first stores the offsets of all that it has sent,
//! and then takes another producer, so no record is repeated or lost at the change.

use std::time::Duration;

use client_core::{Cluster, Producer};
use connector::{Error, SettingError, Settings, Source, SourceRecord, SourceTask};
use env::Instant;
use wire::Str;

use super::Context;
use super::source::SourceRun;
use super::transaction::{Boundary, COMMIT_PAUSE, TransactionalId, Transactions, failed};
use crate::client_settings::{ClientSettings, Purpose};
use crate::connector_settings::EXACTLY_ONCE_SUPPORT;
use crate::exactly_once::{is_authorized, overrides_producer};
use crate::settings::{Mode, WorkerSettings};

/// How long a task stays at-least-once after the brokers have rejected a record that it may skip.
const SUSPENSION: Duration = Duration::from_secs(60);
const NOT_ENABLED: &str = "This worker does not have exactly-once source support enabled.";

/// What a task needs for transactions. It has none if they are ruled out for good.
pub(super) struct Guarantee {
    boundary: Boundary,
    id: TransactionalId,
    offsets_topic: Str,
    /// A client with the worker's login. `None` if a setting enables exactly-once.
    worker: Option<Cluster>,
    has_owner: bool,
    /// Whether the task must not run without transactions.
    is_required: bool,
    /// Whether `linger.ms` is set.
    has_linger: bool,
    suspended_until: Option<Instant>,
}

fn is_required(connector: &Settings) -> bool {
    let support = connector.given(EXACTLY_ONCE_SUPPORT.name);
    support.is_some_and(|it| it.trim().eq_ignore_ascii_case("required"))
}

fn may_default(worker: &WorkerSettings, source: &dyn Source, connector: &Settings) -> bool {
    worker.chooses_guarantee()
        && source.can_replay()
        && !overrides_producer(connector.values().keys())
}

/// Whether the last record of a source partition has no offset. Earlier ones need none: a new CDC
/// source, for example, has its first offset at the end of its first poll.
fn ends_without_offset(records: &[SourceRecord]) -> bool {
    let Some(first) = records.iter().position(|it| it.source_offset.is_empty()) else {
        return false;
    };
    let mut ended = Vec::new();
    for record in records[first..].iter().rev() {
        if !ended.contains(&&record.source_partition) {
            if record.source_offset.is_empty() {
                return true;
            }
            ended.push(&record.source_partition);
        }
    }
    false
}

/// Validates a source's settings for exactly-once.
pub(crate) fn check_guarantee(
    worker: &WorkerSettings,
    source: &dyn Source,
    connector: &Settings,
) -> Result<(), SettingError> {
    if worker.exactly_once {
        return Boundary::new(worker, connector).map(drop);
    }
    let reason = if !is_required(connector) {
        return Ok(());
    } else if !worker.defaults_to_exactly_once() {
        NOT_ENABLED
    } else if !source.can_replay() {
        "The connector does not implement exactly-once, because it cannot read a record again."
    } else if overrides_producer(connector.values().keys()) {
        "A connector with its own login needs connect.exactly.once.source.support=enabled."
    } else {
        return Ok(());
    };
    Err(SettingError::new(EXACTLY_ONCE_SUPPORT.name, reason))
}

impl Guarantee {
    pub(super) fn new(
        context: &Context,
        source: &dyn Source,
        connector: &Settings,
    ) -> Result<Option<Self>, SettingError> {
        let worker = context.worker.settings();
        let Mode::Distributed(group) = &worker.mode else { return Ok(None) };
        if !worker.exactly_once && !may_default(worker, source, connector) {
            return Ok(None);
        }
        let own = ClientSettings { worker, connector: None, purpose: Purpose::Produce };
        let client = own.cluster(&format!("connector-offsets-{}", context.id))?;
        Ok(Some(Self {
            boundary: Boundary::new(worker, connector)?,
            id: TransactionalId::new(worker, &group.id, &context.id),
            offsets_topic: Str::copy_from(&group.offsets.name),
            worker: (!worker.exactly_once).then(|| Cluster::new(&context.env, client)),
            has_owner: worker.owner(|name| connector.given(name))?.is_some(),
            is_required: worker.exactly_once || is_required(connector),
            has_linger: ClientSettings { connector: Some(connector), ..own }
                .get("linger.ms")
                .is_some(),
            suspended_until: None,
        }))
    }
}

impl SourceRun<'_> {
    /// # Errors
    /// The connector requires exactly-once, which the cluster does not allow at present.
    fn wants_transactions(&self) -> Result<bool, Error> {
        let Some(guarantee) = &self.guarantee else { return Ok(false) };
        let worker = self.context.worker.settings();
        if worker.exactly_once || worker.defaults_to_exactly_once() {
            return Ok(guarantee.suspended_until.is_none_or(|it| it <= self.context.env.now()));
        }
        if !guarantee.is_required {
            return Ok(false);
        }
        Err(Error::Retry(format!(
            "{}=required, but the group has a worker that is not a node, or not all brokers \
             support it",
            EXACTLY_ONCE_SUPPORT.name
        )))
    }

    /// Takes a new producer, so that nothing of the old one gets into a transaction. With
    /// transactions, no earlier task can write afterwards. Returns false if this task is an earlier one.
    pub(super) async fn open_producer(&mut self) -> Result<bool, Error> {
        self.open_plain_producer();
        if !self.wants_transactions()? {
            return Ok(true);
        }
        let Some(guarantee) = &self.guarantee else { return Ok(true) };
        if let Some(worker) = guarantee.worker.as_ref().filter(|_| !guarantee.is_required)
            && !is_authorized(worker, &guarantee.id.stored).await.map_err(|it| failed(&it))?
        {
            self.guarantee = None;
            return Ok(true);
        }
        let mut config = self.producer_config.clone();
        config.transactional_id = Some(guarantee.id.local.clone());
        config.isolates_invalid_records = false;
        if guarantee.boundary == Boundary::Paced && !guarantee.has_linger {
            // Records count only with the commit, which sends them.
            config.linger = COMMIT_PAUSE;
        }
        let producer = Producer::new(&self.topics.cluster, config);
        // An owner must not be able to write the offsets of other connectors.
        let worker = guarantee.worker.as_ref().filter(|_| guarantee.has_owner);
        let joined = worker.map(|it| producer.joined_by(it, guarantee.id.stored.clone()));
        let transactions = Transactions {
            boundary: guarantee.boundary,
            offsets_topic: guarantee.offsets_topic.clone(),
            offsets_producer: joined.transpose().map_err(|error| failed(&error))?,
            committed: None,
            is_open: false,
            has_part: false,
        };
        self.ownership.fence_earlier().await?;
        producer.init_transactions().await.map_err(|error| failed(&error))?;
        self.producer = producer;
        self.transactions = Some(transactions);
        self.ownership.holds().await
    }

    pub(super) async fn publish_guarantee(&mut self) {
        Box::pin(self.context.status.set_exactly_once(self.transactions.is_some())).await;
    }

    pub(super) fn open_plain_producer(&mut self) {
        self.transactions = None;
        self.producer = Producer::new(&self.topics.cluster, self.producer_config.clone());
    }

    /// Begins or ends the use of transactions if the cluster has changed. Returns false if the task
    /// has been replaced.
    pub(super) async fn review_guarantee(
        &mut self,
        task: &mut dyn SourceTask,
    ) -> Result<bool, Error> {
        if self.wants_transactions()? == self.transactions.is_some() {
            return Ok(true);
        }
        self.settle(task).await?;
        // Otherwise the brokers are slow, and the next review tries again.
        if self.sent.is_empty() { self.open_producer().await } else { Ok(true) }
    }

    /// Ends the use of transactions before records that no offset covers, which an abort would lose.
    pub(super) async fn check_offsets(
        &mut self,
        task: &mut dyn SourceTask,
        records: &[SourceRecord],
    ) -> Result<(), Error> {
        let is_optional = self.guarantee.as_ref().is_some_and(|it| !it.is_required);
        if is_optional && ends_without_offset(records) {
            if self.transactions.is_some() {
                self.settle(task).await?;
                self.open_plain_producer();
            }
            self.guarantee = None;
        }
        Ok(())
    }

    /// Notes that the brokers have rejected a record that the task may leave out. That aborts a whole
    /// transaction, so the task has to get past it without one. Returns false if it must not.
    pub(super) fn suspend_transactions(&mut self) -> bool {
        let may_skip = self.errors.tolerates || self.rejected.is_enabled();
        let guarantee = self.guarantee.as_mut().filter(|it| may_skip && !it.is_required);
        let Some(guarantee) = guarantee else { return false };
        guarantee.suspended_until = Some(self.context.env.now() + SUSPENSION);
        true
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use connector::JsonObject;

    use super::*;

    fn record(partition: &str, offset: Option<u64>) -> SourceRecord {
        let partition = JsonObject::from_iter([("name".to_owned(), partition.into())]);
        let offset = JsonObject::from_iter(offset.map(|it| ("number".to_owned(), it.into())));
        SourceRecord::checkpoint(Arc::new(partition), Arc::new(offset))
    }

    #[test]
    fn only_the_last_record_of_each_partition_needs_an_offset() {
        assert!(!ends_without_offset(&[record("a", None), record("a", Some(1))]));
        assert!(ends_without_offset(&[record("a", Some(1)), record("a", None)]));
        assert!(ends_without_offset(&[record("a", None), record("b", Some(1))]));
    }
}
