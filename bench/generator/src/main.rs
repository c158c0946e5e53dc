//! The load generator of `bench/workloads.py`: `load COMMAND NAME=VALUE ...`.
//!
//! It sends prebuilt batches and reads only batch headers, so it costs less CPU than the broker.
//! Any error code, and any gap in offsets, ends it with a failure.
//!
//! | Command | Options |
//! |---|---|
//! | `create` | `server topic partitions replicas` |
//! | `delete` | `server topic` |
//! | `produce` | `server topic record_bytes batch_bytes batches_per_request compression requests rate consumers` |
//! | `consume` | `server topic consumers` |
//! | `bare` | `directory storage` |
//!
//! `produce` and `consume` print `begin` when they are connected, start after a line of input, and
//! print `end` with their figures. In between, the caller measures the broker's CPU time.

#![expect(clippy::print_stdout, reason = "the benchmark reads the output")]

mod bare;
mod batches;
mod connection;
mod consumer;
mod options;
mod producer;
mod run;
mod topic;

use options::Options;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let command = arguments.next().unwrap_or_default();
    let options = Options::parse(arguments)?;
    match command.as_str() {
        "create" => topic::create(&options),
        "delete" => topic::delete(&options),
        "produce" => run::produce(&options),
        "consume" => run::consume(&options),
        "bare" => bare::serve(&options),
        _ => Err("expected one of the commands create, delete, produce, consume and bare".into()),
    }
}
