//! The request to end the process.

use std::io;

use tokio::signal::unix::{SignalKind, signal as listen};

/// The signal that asked the process to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Termination {
    /// SIGTERM, from a service manager or `kill`.
    Terminate,
    /// SIGINT, from Ctrl-C.
    Interrupt,
}

pub(crate) async fn signal() -> io::Result<Termination> {
    let mut terminate = listen(SignalKind::terminate())?;
    let mut interrupt = listen(SignalKind::interrupt())?;
    Ok(tokio::select! {
        biased;
        _ = terminate.recv() => Termination::Terminate,
        _ = interrupt.recv() => Termination::Interrupt,
    })
}
