//! Handles of started tasks.

use std::any::Any;
use std::marker::PhantomData;
use std::panic::{RefUnwindSafe, UnwindSafe, resume_unwind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::task::{JoinError, JoinHandle};

use crate::data_thread::JobHandle;
use crate::erased::{AnyOutput, downcast};

/// A running task. Await it to get its result. Dropping the handle does not stop the task.
#[derive(Debug)]
pub struct Task<T> {
    name: &'static str,
    handle: TaskHandle,
    output: PhantomData<fn() -> T>,
}

#[derive(Debug)]
pub(crate) enum TaskHandle {
    Tokio(JoinHandle<AnyOutput>),
    Job(JobHandle),
}

impl TaskHandle {
    fn poll(
        &mut self,
        name: &'static str,
        cx: &mut Context<'_>,
    ) -> Poll<Result<AnyOutput, TaskError>> {
        let result = match self {
            Self::Tokio(handle) => ready!(Pin::new(handle).poll(cx)).map_err(panic_of),
            Self::Job(handle) => ready!(Pin::new(&mut handle.result).poll(cx))
                .map_or(Err(None), |result| result.map_err(Some)),
        };
        Poll::Ready(result.map_err(|panic| match panic {
            Some(panic) => TaskError::Panicked { name, message: panic_message(&*panic) },
            None => TaskError::Aborted(name),
        }))
    }
}

// A task's own panic is caught, and its handle has no state that another could leave half changed.
impl<T> UnwindSafe for Task<T> {}
impl<T> RefUnwindSafe for Task<T> {}

/// The reason why a task has no result.
#[derive(Debug, thiserror::Error)]
pub enum TaskError {
    /// The task was aborted, or its executor or simulated process has ended.
    #[error("task {0} was aborted")]
    Aborted(&'static str),
    /// The task panicked. The panic hook has printed where.
    #[error("task {name} panicked: {message}")]
    Panicked {
        /// The name of the task.
        name: &'static str,
        /// The text of the panic.
        message: String,
    },
}

impl<T> Task<T> {
    pub(crate) fn new(name: &'static str, handle: TaskHandle) -> Self {
        Self { name, handle, output: PhantomData }
    }

    #[must_use]
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Drops the task when it waits the next time. Has no effect if it has ended.
    pub fn abort(&self) {
        match &self.handle {
            TaskHandle::Tokio(handle) => handle.abort(),
            TaskHandle::Job(handle) => handle.abort(),
        }
    }

    #[must_use]
    pub fn is_finished(&self) -> bool {
        match &self.handle {
            TaskHandle::Tokio(handle) => handle.is_finished(),
            TaskHandle::Job(handle) => handle.is_finished(),
        }
    }
}

impl<T: 'static> Future for Task<T> {
    type Output = Result<T, TaskError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let name = self.name;
        self.handle.poll(name, cx).map_ok(downcast)
    }
}

/// Work on the pool for blocking work. Await it to get its result; the work finishes in any case.
/// If it panics, the awaiting task panics, too. If the environment shuts down before the work
/// starts, the result never comes.
#[derive(Debug)]
pub struct Blocking<T>(JoinHandle<AnyOutput>, PhantomData<fn() -> T>);

impl<T> Blocking<T> {
    pub(crate) fn new(handle: JoinHandle<AnyOutput>) -> Self {
        Self(handle, PhantomData)
    }
}

impl<T: 'static> Future for Blocking<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        poll_blocking(&mut self.0, cx).map(downcast)
    }
}

fn poll_blocking(handle: &mut JoinHandle<AnyOutput>, cx: &mut Context<'_>) -> Poll<AnyOutput> {
    match ready!(Pin::new(handle).poll(cx)) {
        Ok(result) => Poll::Ready(result),
        Err(error) => match panic_of(error) {
            Some(panic) => resume_unwind(panic),
            // The environment is shutting down, so the awaiting task will be dropped, too.
            None => Poll::Pending,
        },
    }
}

fn panic_of(error: JoinError) -> Option<Box<dyn Any + Send>> {
    error.try_into_panic().ok()
}

/// Returns the text of a caught panic.
#[must_use]
pub fn panic_message(panic: &(dyn Any + Send)) -> String {
    match (panic.downcast_ref::<&str>(), panic.downcast_ref::<String>()) {
        (Some(text), _) => (*text).to_owned(),
        (_, Some(text)) => text.clone(),
        _ => "no panic message".to_owned(),
    }
}
