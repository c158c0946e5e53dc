//! Clock, random numbers, files and sockets: real ones, or simulated ones.
//!
//! Engines and drivers reach the outside world only through [`Env`]. It has two variants that
//! behave alike. One uses the machine's files, sockets and threads. The other runs in a `Sim`
//! with one thread, virtual time, seeded random numbers, connections in memory, and disks in memory
//! that lose unsynced data. The same server code runs on both. The simulator needs the feature `sim`.
//!
//! No other code in a node starts a thread or a program, reads a clock, or opens a file or a socket.
//!
//! The same seed gives the same simulated run. This needs code that does not depend on the
//! iteration order of std's hash maps, and that writes `select!` with `biased`.

mod backoff;
mod clock;
#[cfg(test)]
mod conformance;
mod cores;
mod data_thread;
mod env;
mod erased;
mod executor;
mod files;
mod memory;
mod network;
mod open_files;
mod platform;
mod poll;
mod processes;
mod program;
mod random;
#[cfg(feature = "sim")]
mod sim;
mod task;
mod termination;
mod threads;
mod usage;
pub mod watch;

pub use backoff::Backoff;
pub use clock::{Clock, Instant};
pub use cores::cores;
pub use env::{Env, OsOptions, Worker};
pub use executor::Executor;
pub use files::{
    ColdReads, DirEntry, File, FileLayer, FileLock, Files, LockError, Metadata, OpenOptions, Space,
    TempDir, cold_reads_of_thread,
};
#[cfg(feature = "sim")]
pub use files::{DiskFault, DiskOperation, SimDisk, SimWrite, WriteObserver};
pub use memory::{Allocator, Metered, current_account, enable_memory_guard};
pub use network::{
    AllowedHosts, Datagrams, DetachedSocket, EarlyListener, Layer, ListenError, ListenOptions,
    Listener, Network, Port, Socket, SocketReader, SocketWriter, layered,
};
#[cfg(feature = "sim")]
pub use network::{Sent, SimNetwork};
pub use open_files::{DescriptorShares, FileCache, Priority, is_out_of_descriptors};
pub use platform::SYSTEM_CA_FILE;
pub use poll::{Wait, WaitError};
pub use processes::Process;
pub use program::Program;
pub use random::Random;
#[cfg(feature = "sim")]
pub use sim::{Sim, SimNode};
pub use task::{Blocking, Task, TaskError, panic_message};
pub use termination::Termination;
pub use usage::Usage;
