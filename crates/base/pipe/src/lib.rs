//! Connections without a socket of their own, for the clients of a node's services.
//!
//! Client and server each get the two [`Halves`] that a socket would give them. So a broker serves
//! such a connection with the code of any other, and it has its own order of requests, login, quotas
//! and end. Only the way of its bytes differs:
//!
//! - [`in_process`]: to the broker in the same process, through memory.
//! - [`tunnel`]: to another broker, through a socket that many connections share.

pub mod in_process;
pub mod tunnel;

use env::{SocketReader, SocketWriter};

/// The two directions of one end of a connection. One task polls both.
pub type Halves = (SocketReader, SocketWriter);
