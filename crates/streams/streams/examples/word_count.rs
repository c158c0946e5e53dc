//! Counts the words of a topic, exactly once. The output has the word as its key, and the count as
//! decimal text.
//!
//! ```text
//! cargo run --release -p ottla-streams --example word_count -- BOOTSTRAP INPUT OUTPUT STATE_DIR
//! ```
//!
//! Further arguments are settings, such as `security.protocol=SASL_SSL`.
//!
//! A word is a run of letters, digits and underscores, in lower case. Start the same command with
//! another state directory to share the work.

use std::process::ExitCode;

use ottla_streams::{
    BoxError, Consumed, Grouped, KafkaStreams, Produced, StreamsBuilder, StreamsConfig, Topology,
};
use tokio::signal::unix::{SignalKind, signal};

fn topology(input: &str, output: &str) -> Result<Topology, BoxError> {
    let builder = StreamsBuilder::new();
    builder
        .stream::<Vec<u8>, Vec<u8>>(input, Consumed::default())
        .flat_map_values(|line| words(&String::from_utf8_lossy(&line)))
        .group_by(|_, word| word.cloned(), Grouped::default())
        .count()
        .to_stream()
        .map_values(|count| count.to_string())
        .to(output, Produced::default());
    Ok(builder.build()?)
}

fn words(line: &str) -> Vec<String> {
    let words = line.split(|it: char| !it.is_alphanumeric() && it != '_');
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

async fn run() -> Result<(), BoxError> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [bootstrap, input, output, state_dir, settings @ ..] = &arguments[..] else {
        return Err("usage: word_count BOOTSTRAP INPUT OUTPUT STATE_DIR [NAME=VALUE]...".into());
    };
    let mut config = StreamsConfig::new(&format!("word-count-{input}-{output}"), bootstrap);
    config.set("processing.guarantee", "exactly_once_v2")?.set("state.dir", state_dir)?;
    for setting in settings {
        let (name, value) = setting.split_once('=').ok_or("a setting must be NAME=VALUE")?;
        config.set(name, value)?;
    }

    let streams = KafkaStreams::new(topology(input, output)?, config)?;
    streams.start()?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        failed = streams.stopped() => failed?,
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
    Ok(streams.close().await?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Err(error) = run().await else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}
