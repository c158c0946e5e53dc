//! Why a server does not start.

use env::ListenError;

use crate::SecurityProtocol;

/// A server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A listener asks for what this version does not speak.
    #[error("listener {listener} uses {protocol} but has no TLS certificate and private key")]
    Unsupported {
        /// The listener's name.
        listener: String,
        /// What it asks for.
        protocol: SecurityProtocol,
    },
    /// An address cannot be listened on.
    #[error("listener {listener}: {source}")]
    Listen {
        /// The listener's name.
        listener: String,
        /// Address, cause and what to do.
        #[source]
        source: ListenError,
    },
    /// A data thread ended while the server started on it.
    #[error("the data thread of listener {listener} has stopped")]
    ThreadGone {
        /// The listener's name.
        listener: String,
    },
}
