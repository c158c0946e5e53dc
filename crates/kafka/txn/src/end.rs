//! EndTxn (kafka-semantics 145 to 147).

use crate::error::Error;
use crate::request::{EndTxn, Response};
use crate::state::{Context, Entry, State};
use crate::transaction::{ProducerIdAndEpoch, Status, Transaction};
use crate::version::TransactionVersion;

/// The decision about EndTxn.
enum End {
    /// Ends the transaction.
    Prepared(Transaction),
    /// The transaction has ended: the request was repeated, or there is nothing to abort.
    Repeated,
}

impl State {
    pub(crate) fn end(&mut self, request: &EndTxn, ctx: &mut Context<'_>) {
        let entry = self.transactions.get(&request.transactional_id);
        let bumps_epoch = request.client_version.bumps_epoch();
        let (end, current) = match entry.filter(|entry| entry.current.is_some() || bumps_epoch) {
            None => (Err(Error::InvalidProducerIdMapping), ProducerIdAndEpoch::NONE),
            Some(entry) => {
                let end = if bumps_epoch {
                    end_with_bump(entry, request, ctx.now_ms)
                } else {
                    end_without_bump(entry, request, ctx.now_ms)
                };
                let producer = entry.current.as_ref().map(Transaction::producer);
                (end, producer.unwrap_or(ProducerIdAndEpoch::NONE))
            }
        };
        if end.is_ok()
            && let Some(newest) = self.connections(&request.transactional_id)
        {
            newest.on_end(request.connection, request.commits);
        }
        // Older clients keep their epoch.
        let told = |producer| if bumps_epoch { producer } else { ProducerIdAndEpoch::NONE };
        match end {
            Err(error) => ctx.out.answer(Response::EndTxn(Err(error))),
            Ok(End::Repeated) => ctx.out.answer(Response::EndTxn(Ok(told(current)))),
            Ok(End::Prepared(next)) => {
                let producer = next.complete(ctx.now_ms).producer();
                self.write(&request.transactional_id, next, ctx);
                ctx.out.answer_committed(Response::EndTxn(Ok(told(producer))));
            }
        }
    }
}

/// Versions 0 to 4 keep the epoch.
fn end_without_bump(entry: &Entry, request: &EndTxn, now_ms: i64) -> Result<End, Error> {
    let current = entry.current.as_ref().ok_or(Error::InvalidProducerIdMapping)?;
    if current.producer_id != request.producer.id {
        return Err(Error::InvalidProducerIdMapping);
    }
    if current.producer_epoch != request.producer.epoch {
        return Err(Error::ProducerFenced);
    }
    if entry.is_changing() {
        return Err(Error::ConcurrentTransactions);
    }
    let connections = entry.connections.as_ref();
    let is_delayed =
        connections.is_some_and(|it| it.is_superseded(request.producer, request.connection));
    let is_for_next = connections.is_some_and(|it| it.has_attempted_next(request.producer));
    match (current.status, request.commits) {
        (Status::Ongoing, _) if is_delayed => Err(Error::SupersededConnection),
        (Status::Ongoing, commits) => {
            Ok(End::Prepared(current.prepare(commits, TransactionVersion::V0, None, now_ms)))
        }
        (Status::CompleteCommit, true) | (Status::CompleteAbort, false) => Ok(End::Repeated),
        // The next transaction has no partitions, because adding them failed.
        (Status::CompleteCommit, false) if is_for_next => Ok(End::Repeated),
        (Status::PrepareCommit | Status::PrepareAbort, _) => Err(Error::ConcurrentTransactions),
        (Status::Empty | Status::CompleteCommit | Status::CompleteAbort, _) => {
            Err(Error::InvalidTxnState)
        }
    }
}

/// Version 5 bumps the epoch with every end, so the epoch shows whether a request is repeated. An
/// abort is valid without a transaction, because the client may not know whether one began.
fn end_with_bump(entry: &Entry, request: &EndTxn, now_ms: i64) -> Result<End, Error> {
    // This comes first, because the running change may give the producer another id.
    if entry.is_changing() {
        return Err(Error::ConcurrentTransactions);
    }
    let current = entry.current.as_ref().ok_or(Error::InvalidProducerIdMapping)?;
    let ProducerIdAndEpoch { id, epoch } = request.producer;
    let rotated =
        current.previous_producer_id == id && epoch == i16::MAX - 1 && current.producer_epoch == 0;
    let bumped = i32::from(current.producer_epoch) == i32::from(epoch) + 1;
    if current.producer_id != id && !rotated {
        return Err(Error::InvalidProducerIdMapping);
    }
    let is_complete = matches!(current.status, Status::CompleteCommit | Status::CompleteAbort);
    let is_repeated = bumped || rotated;
    if current.producer_epoch != epoch && !(is_complete && is_repeated) {
        return Err(Error::ProducerFenced);
    }
    match (current.status, request.commits, is_repeated) {
        (Status::Ongoing, commits, _) => prepare(current, commits, request, now_ms),
        (Status::CompleteCommit, true, true) | (Status::CompleteAbort, false, true) => {
            Ok(End::Repeated)
        }
        (Status::CompleteCommit | Status::CompleteAbort, false, false)
        | (Status::Empty, false, _) => prepare(current, false, request, now_ms),
        (Status::PrepareCommit | Status::PrepareAbort, _, _) => Err(Error::ConcurrentTransactions),
        (Status::CompleteCommit, true, false)
        | (Status::CompleteCommit, false, true)
        | (Status::CompleteAbort | Status::Empty, true, _) => Err(Error::InvalidTxnState),
    }
}

fn prepare(
    current: &Transaction,
    commits: bool,
    request: &EndTxn,
    now_ms: i64,
) -> Result<End, Error> {
    let next_producer_id = if current.is_epoch_exhausted() {
        Some(request.new_producer_id.ok_or(Error::ProducerIdNeeded)?)
    } else {
        None
    };
    let version = request.client_version;
    Ok(End::Prepared(current.prepare(commits, version, next_producer_id, now_ms)))
}
