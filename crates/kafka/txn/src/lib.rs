//! The transaction coordinator as a pure machine.
//!
//! [`Shard`] is the machine, [`Request`] lists what it can be asked, [`Record`] is what it stores.

mod add;
mod connections;
mod effect;
mod end;
mod ending;
mod error;
mod init;
mod look;
mod periodic;
mod record;
mod request;
mod settings;
mod shard;
mod state;
mod transaction;
mod version;
mod waiters;

pub use effect::{AfterWrite, Effect, Markers, Timer};
pub use error::Error;
pub use record::Record;
pub use request::{
    AddPartitions, AwaitSettled, DescribeTransaction, DescribedTransaction, EndTxn, InitProducerId,
    ListTransactions, ListedTransaction, MarkerResult, MarkersWritten, ProducerIdAllocated,
    Request, Response, TimeOut, VerifyPartitions, VersionChanged,
};
pub use settings::Settings;
pub use shard::{Shard, TRANSACTION_TOPIC};
pub use transaction::{ProducerIdAndEpoch, Status, TopicPartition, Transaction, is_status_name};
pub use version::TransactionVersion;
