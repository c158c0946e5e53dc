//! Where an ad hoc query runs.
//!
//! A change of threads costs more than a small query. So a query begins in the task of its client, on the
//! thread that all connections share, and moves to the queries' threads once it has proven long or has to
//! block.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use client_core::BoxFuture;
use env::Env;
use sql::ResultRow;
use tokio::sync::mpsc;

use super::Ending;
use crate::error::{ApiError, Result};

/// A query also moves after this time, or with rows of this size, since its client waits for them.
const STAY_MAX: Duration = Duration::from_millis(20);
const ROWS_BYTES_MAX: usize = 64 << 10;

#[derive(Clone)]
pub(crate) struct QueryThread {
    pub(crate) workers: Env,
    has_left: Arc<AtomicBool>,
}

impl QueryThread {
    pub(crate) fn new(workers: Env, begins_on_workers: bool) -> Self {
        Self { workers, has_left: Arc::new(begins_on_workers.into()) }
    }

    /// Whether the query is on the workers, or will be at its next poll.
    pub(crate) fn has_left(&self) -> bool {
        self.has_left.load(Ordering::Relaxed)
    }

    /// Returns on the workers.
    pub(crate) async fn leave(&self) {
        if !self.has_left.swap(true, Ordering::Relaxed) {
            tokio::task::yield_now().await;
        }
    }

    /// Runs a query's work until it ends or has to move. Returns its first rows, and how it has ended.
    /// Work that has not ended must be spawned at once: it may hold a lock of a shared connection.
    pub(super) async fn begin(
        &self,
        work: &mut BoxFuture<'static, Result<Ending>>,
        batches: &mut mpsc::Receiver<Vec<ResultRow>>,
    ) -> (Vec<ResultRow>, Option<Result<Ending>>) {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        let running = poll_fn(|context| {
            while !self.has_left() && bytes < ROWS_BYTES_MAX {
                match catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context))) {
                    Ok(Poll::Pending) => {}
                    Ok(Poll::Ready(ending)) => return Poll::Ready(Some(ending)),
                    Err(_) => {
                        return Poll::Ready(Some(Err(ApiError::server("The query has panicked"))));
                    }
                }
                match batches.try_recv() {
                    Ok(batch) => {
                        bytes += batch.iter().map(ResultRow::bytes).sum::<usize>();
                        rows.extend(batch);
                    }
                    Err(_) if self.has_left() => {}
                    Err(_) => return Poll::Pending,
                }
            }
            Poll::Ready(None)
        });
        let ending = tokio::select! {
            biased;
            ending = running => ending,
            () = async { self.workers.sleep(STAY_MAX).await } => None,
        };
        self.has_left.store(true, Ordering::Relaxed);
        (rows, ending)
    }
}
