//! What a handler wants sent back.

use std::time::Duration;

/// What becomes of a request. Most handlers return their response as it is.
#[derive(Debug)]
pub enum Reply<T> {
    /// Send this response.
    Send(T),
    /// Send this response, which holds the client up for as long.
    Throttled(T, Duration),
    /// Send this response to another broker: quotas are not for those.
    Unmetered(T),
    /// Send nothing and keep the connection (Produce with acks=0).
    Silence,
    /// Send nothing and close the connection; the reason goes to the log.
    Close(&'static str),
}

/// How far a request is when its handler returns.
#[derive(Debug)]
pub enum Handled<R, F> {
    /// It is done.
    Done(Reply<R>),
    /// The rest has to wait.
    Waits(F),
}

impl<T> From<T> for Reply<T> {
    fn from(response: T) -> Self {
        Self::Send(response)
    }
}
