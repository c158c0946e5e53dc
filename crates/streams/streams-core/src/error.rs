//! The one error type of topologies, tasks and stores.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use crate::{RecordMetadata, TaskId};

/// What serdes, processors and timestamp extractors fail with.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// The kind of an [`Error`] decides which handler sees it, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The topology is invalid, or a store is used with the wrong name or type.
    Topology,
    /// An input record cannot be decoded. Goes to the deserialization handler.
    Deserialization,
    /// A record has a negative timestamp, or the timestamp extractor failed.
    Timestamp,
    /// A processor failed or a closure panicked. Goes to the processing handler.
    Processing,
    /// An output record cannot be encoded or partitioned. Goes to the production handler.
    Serialization,
    /// The storage under a store failed.
    Storage,
    /// A store holds bytes that its serdes cannot decode, or a bounded buffer is full.
    Store,
    /// A service that a serde or processor needs did not answer. No record is blamed for it.
    Unavailable,
}

/// An error, with the task, node and input record where they are known.
#[derive(Clone)]
pub struct Error(Box<Details>);

#[derive(Clone)]
struct Details {
    kind: ErrorKind,
    message: String,
    is_panic: bool,
    cause: Option<Arc<dyn std::error::Error + Send + Sync>>,
    task: Option<TaskId>,
    node: Option<String>,
    record: Option<RecordMetadata>,
}

impl Error {
    /// Creates an error without a task, node or record.
    pub fn new(kind: ErrorKind, message: impl fmt::Display) -> Self {
        let message = message.to_string();
        Self(Box::new(Details {
            kind,
            message,
            is_panic: false,
            cause: None,
            task: None,
            node: None,
            record: None,
        }))
    }

    /// For implementations of [`Storage`](crate::Storage).
    pub fn storage(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Storage, message)
    }

    /// For a serde or processor whose failure is not the record's fault: it bypasses the handlers.
    pub fn unavailable(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Unavailable, message)
    }

    /// The kind, which decides the handler.
    pub fn kind(&self) -> ErrorKind {
        self.0.kind
    }

    /// Sets what [`Self::cause`] returns, and keeps the message.
    #[must_use]
    pub fn with_cause(mut self, cause: impl std::error::Error + Send + Sync + 'static) -> Self {
        self.0.cause = Some(Arc::new(cause));
        self
    }

    /// Whether a serde, processor or extractor has panicked, which may not be the record's fault.
    pub fn is_panic(&self) -> bool {
        self.0.is_panic
    }

    /// The message without task, node and record.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// The error that a serde, processor or extractor returned.
    pub fn cause(&self) -> Option<&(dyn std::error::Error + Send + Sync + 'static)> {
        self.0.cause.as_deref()
    }

    /// The task in which the error occurred.
    pub fn task(&self) -> Option<TaskId> {
        self.0.task
    }

    /// The name of the topology's node in which the error occurred.
    pub fn node(&self) -> Option<&str> {
        self.0.node.as_deref()
    }

    /// The input record that was being processed; none in a punctuation.
    pub fn record(&self) -> Option<&RecordMetadata> {
        self.0.record.as_ref()
    }

    pub(crate) fn topology(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Topology, message)
    }

    /// Wraps an error of user code. One of ours that passed through it keeps its kind.
    pub(crate) fn wrap(kind: ErrorKind, what: &dyn fmt::Display, cause: BoxError) -> Self {
        match cause.downcast::<Self>() {
            Ok(ours) => *ours,
            Err(cause) => {
                let mut error = Self::new(kind, format_args!("{what}: {cause}"));
                error.0.cause = Some(cause.into());
                error
            }
        }
    }

    pub(crate) fn processing(cause: BoxError) -> Self {
        Self::wrap(ErrorKind::Processing, &"the processor failed", cause)
    }

    pub(crate) fn at(mut self, task: TaskId, node: &str, record: Option<&RecordMetadata>) -> Self {
        self.0.task = Some(task);
        self.0.node = Some(node.to_owned());
        self.0.record = record.cloned();
        self
    }
}

/// Runs user code, and turns its panic into an error of `kind`.
#[inline]
pub(crate) fn catch_panic<T>(kind: ErrorKind, run: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| Err(panicked(kind, panic)))
}

#[cold]
fn panicked(kind: ErrorKind, panic: Box<dyn std::any::Any + Send>) -> Error {
    // A closure of the DSL has no result for an error, so it may unwind with one.
    if let Some(error) = panic.downcast_ref::<Error>() {
        return error.clone();
    }
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    let mut error = Error::new(kind, format_args!("panicked: {}", text.unwrap_or("no message")));
    error.0.is_panic = true;
    error
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.message)?;
        if let (Some(task), Some(node)) = (self.0.task, &self.0.node) {
            write!(f, " (task {task}, node {node}")?;
            if let Some(RecordMetadata { topic, partition, offset }) = &self.0.record {
                write!(f, ", topic {topic}, partition {partition}, offset {offset}")?;
            }
            f.write_str(")")?;
        }
        Ok(())
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {self}", self.0.kind)
    }
}

impl std::error::Error for Error {}
