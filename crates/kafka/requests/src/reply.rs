//! The return types of handlers.

use std::time::Duration;

/// The outcome of a request. Most handlers return a plain response.
#[derive(Debug)]
pub enum Reply<T> {
    /// Send this response.
    Send(T),
    /// Send this response, and throttle the client for at least this long.
    Throttled(T, Duration),
    /// Send this response to a follower's fetch, exempt from quotas.
    Unmetered(T),
    /// Send nothing and keep the connection (Produce with acks=0).
    Silence,
    /// Send nothing and close the connection; the reason goes to the log.
    Close(&'static str),
}

/// The state of a request when its handler returns.
#[derive(Debug)]
pub enum Handled<R, F> {
    Done(Reply<R>),
    /// The future that completes the request.
    Waits(F),
}

impl<T> From<T> for Reply<T> {
    fn from(response: T) -> Self {
        Self::Send(response)
    }
}
