//! Server startup errors.

use env::ListenError;

use crate::SecurityProtocol;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A TLS listener has no certificate and private key.
    #[error("listener {listener} uses {protocol} but has no TLS certificate and private key")]
    Unsupported {
        /// The name in `listeners`.
        listener: String,
        protocol: SecurityProtocol,
    },
    /// Binding or listening failed.
    #[error("listener {listener}: {source}")]
    Listen {
        /// The name in `listeners`.
        listener: String,
        /// Address, cause and what to do.
        #[source]
        source: ListenError,
    },
    /// A data thread ended while the server started on it.
    #[error("the data thread of listener {listener} has stopped")]
    ThreadGone {
        /// The name in `listeners`.
        listener: String,
    },
}
