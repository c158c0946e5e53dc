//! Stores the offsets of a source task: after its records, or in one transaction with them.

use connector::{Error, SourceOffsets, SourceTask};

use super::errors::{Cause, Subject};
use super::sent::Offsets;
use super::source::{SourceRun, produce_failure};
use super::transaction::{Boundary, Transactions, failed};

impl SourceRun<'_> {
    /// Notes which of the records that were sent are safe.
    pub(super) async fn collect(&mut self, task: &mut dyn SourceTask) -> Result<(), Error> {
        self.committed.collect(task);
        while let Some((error, offset)) = self.sent.collect(task) {
            if self.transactions.is_some() {
                // None of the transaction is written, so none can be left out alone.
                return Err(self.aborted(&error));
            }
            let failure = produce_failure(&error);
            if failure.cause == Cause::Record {
                self.suspend_transactions();
            }
            if !self.sent.first_topic().is_some_and(|it| self.rejected.park(it, &failure, false)) {
                self.errors.skip(&failure, Subject::Polled(&offset)).await?;
            }
            self.sent.pass();
        }
        Ok(())
    }

    /// Stores the offsets of what is safe, and tells the source.
    pub(super) async fn commit(&mut self, task: &mut dyn SourceTask) -> Result<(), Error> {
        if self.transactions.is_some() {
            self.commit_transaction().await?;
            return self.report_commits(task).await;
        }
        let began = self.context.env.now();
        let collected = self.collect(task).await;
        let offsets = self.sent.safe();
        if offsets.is_empty() {
            return collected;
        }
        if let Err(error) = self.context.save_record().await {
            self.context.counts.committed(began, self.context.env.now(), false);
            tracing::warn!("task {}: offset commit failed: {error}", self.context.id);
            return collected;
        }
        let stored = offsets.iter().cloned().map(|(partition, offset)| (partition, Some(offset)));
        let stored = self.offsets.write(&self.context.id.connector, stored.collect());
        let limit = self.context.worker.settings().flush_timeout;
        let stored = tokio::time::timeout(limit, stored).await;
        self.context.counts.committed(began, self.context.env.now(), matches!(stored, Ok(Ok(()))));
        match stored {
            Ok(Ok(())) => self.sent.stored(),
            // They are stored with the next ones.
            Ok(Err(error)) => {
                tracing::warn!("task {}: offset commit failed: {error}", self.context.id);
                return collected;
            }
            Err(_) => {
                tracing::warn!("task {}: offset commit timed out", self.context.id);
                return collected;
            }
        }
        collected.and(self.tell_source(task, offsets).await)
    }

    /// Writes the offsets after all records into the open transaction, if any, and commits it.
    pub(super) async fn commit_transaction(&mut self) -> Result<(), Error> {
        let Some(transactions) = self.transactions.as_mut().filter(|it| it.is_open && !it.has_part)
        else {
            return Ok(());
        };
        let context = self.context;
        let began = context.env.now();
        transactions.committed = Some(began);
        context.save_new_facts().await?;
        let offsets = self.sent.all();
        let stored = offsets.iter().cloned().map(|(partition, offset)| (partition, Some(offset)));
        let records = self.offsets.records(&context.id.connector, stored.collect());
        let ended = Box::pin(transactions.commit(&self.producer, records)).await;
        context.counts.committed(began, context.env.now(), ended.is_ok());
        if let Err(error) = ended {
            return Err(self.aborted(&error));
        }
        self.committed.append(&mut self.sent);
        Ok(())
    }

    /// Tells the source which records have been committed.
    pub(super) async fn report_commits(&mut self, task: &mut dyn SourceTask) -> Result<(), Error> {
        if self.committed.is_empty() {
            return Ok(());
        }
        self.committed.collect(task);
        let offsets = self.committed.all();
        self.committed.clear();
        self.tell_source(task, offsets).await
    }

    /// Commits the records so far ahead of time, unless a setting says when. Also in the middle of a
    /// poll, if the caller knows that the source can resume there.
    pub(super) async fn commit_paced(&mut self) -> Result<(), Error> {
        let is_paced = |it: &&mut Transactions| it.boundary == Boundary::Paced;
        let Some(transactions) = self.transactions.as_mut().filter(is_paced) else { return Ok(()) };
        transactions.has_part = false;
        Box::pin(self.commit_transaction()).await
    }

    /// The error for a transaction that cannot be committed.
    fn aborted(&mut self, error: &client_core::Error) -> Error {
        if let Some(transactions) = &mut self.transactions {
            transactions.has_part = true;
        }
        let first = self.sent.failure();
        let error = first.as_deref().unwrap_or(error);
        let failure = produce_failure(error);
        if failure.cause != Cause::Record {
            failed(error)
        } else if self.suspend_transactions() {
            Error::Retry(format!("{}; skipping it without a transaction", failure.message))
        } else {
            Error::Failed(format!("{}; its transaction was aborted", failure.message))
        }
    }

    async fn tell_source(
        &mut self,
        task: &mut dyn SourceTask,
        offsets: Offsets,
    ) -> Result<(), Error> {
        match task.committed(&SourceOffsets::new(offsets)).await {
            Err(Error::Retry(reason)) => {
                tracing::warn!("task {}: {reason}", self.context.id);
                Ok(())
            }
            other => other,
        }
    }

    /// Waits until everything that was sent is safe, then stores offsets.
    pub(super) async fn settle(&mut self, task: &mut dyn SourceTask) -> Result<(), Error> {
        if self.transactions.is_none() {
            let limit = self.context.worker.settings().flush_timeout;
            // What is not safe by then is only read again.
            let _ = tokio::time::timeout(limit, self.producer.flush()).await;
        }
        self.commit(task).await
    }

    /// Stores the last offsets. After a failure nothing is said of it: the first one counts.
    pub(super) async fn end(
        &mut self,
        task: &mut dyn SourceTask,
        is_good: bool,
    ) -> Result<(), Error> {
        let is_whole = self.transactions.as_ref().is_none_or(|it| !it.has_part);
        let ended = self.settle(task).await;
        // Only after all records of a poll there is an offset for them; these are read again.
        if let Some(transactions) = self.transactions.as_ref().filter(|it| it.is_open) {
            let limit = self.context.worker.settings().flush_timeout;
            let _ = tokio::time::timeout(limit, transactions.abort(&self.producer)).await;
        }
        if is_good && is_whole && ended.is_ok() {
            self.cut_now().await;
        }
        if is_good { ended } else { Ok(()) }
    }
}
