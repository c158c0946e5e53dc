//! The Nexmark queries q0 to q5, q7, q8 and q20, with a generator and a checker. `cargo xtask bench
//! --streams` runs them beside Kafka Streams and Flink.
//!
//! ```text
//! nexmark generate BOOTSTRAP INPUT EVENTS          fills INPUT-{person,auction,bid}; prints the results
//! nexmark run BOOTSTRAP QUERY INPUT OUTPUT STATE_DIR
//! nexmark check BOOTSTRAP QUERY OUTPUT RESULT      ends when OUTPUT has that result
//! ```

#![allow(clippy::print_stdout, reason = "the benchmark reads what this program prints")]

mod check;
mod expected;
mod generate;
mod queries;
mod rows;

use ottla_streams::{BoxError, KafkaStreams, StreamsConfig};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), BoxError> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["generate", bootstrap, input, events] => {
            generate::generate(bootstrap, input, events.parse()?).await
        }
        ["check", bootstrap, query, output, result] => {
            check::check(bootstrap, query, output, result).await
        }
        ["run", bootstrap, query, input, output, state_dir] => {
            let mut config = StreamsConfig::new(output, bootstrap);
            config.set("state.dir", state_dir)?;
            config.set("commit.interval.ms", "1000")?;
            config.set("producer.batch.size", "131072")?;
            if query.starts_with("keys-") {
                config.set("state.memory.max.bytes", "33554432")?;
            }
            let streams = KafkaStreams::new(queries::topology(query, input, output)?, config)?;
            streams.start()?;
            Ok(streams.stopped().await?)
        }
        _ => Err("usage: nexmark generate|run|check ...; see examples/nexmark/main.rs".into()),
    }
}
