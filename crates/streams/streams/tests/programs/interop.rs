//! The applications of `interop/streams/test_runtime.py`: `interop mixed|count|many NAME=VALUE...`.
//!
//! They read `<application.id>-input`, print their states, and close on SIGTERM.

use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use ottla_streams::serdes::StringSerde;
use ottla_streams::{
    BoxError, Consumed, Embedding, Grouped, JoinWindows, KStream, KafkaStreams, LocalState, Mode,
    Produced, SessionWindows, StreamJoined, StreamsBuilder, StreamsConfig, Suppressed, TimeWindows,
    Topology, Windowed,
};
use tokio::signal::unix::{SignalKind, signal};

fn say(line: std::fmt::Arguments<'_>) {
    _ = writeln!(std::io::stdout(), "{line}");
}

/// The same as `interop/java/StreamsPeer.java`. All names are generated, as they mostly are.
fn mixed(id: &str) -> Result<Topology, BoxError> {
    let builder = StreamsBuilder::new();
    let write = |stream: KStream<String, String>, name: &str| {
        stream.to(&format!("{id}-{name}"), Produced::default());
    };
    let name = |key: Option<&Windowed<String>>, _: Option<&String>| {
        key.map(|own| format!("{} {}..{}", own.key, own.window.start, own.window.end))
    };
    let seconds = Duration::from_secs;
    let input = builder.stream::<String, String>(&format!("{id}-input"), Consumed::default());
    write(input.clone(), "copies");
    let counts = input.group_by(|_, word| word.cloned(), Grouped::default()).count();
    write(counts.to_stream().map_values(|count| count.to_string()), "counts");
    let by_user = input.group_by_key(Grouped::with(StringSerde, StringSerde));
    let windows = by_user.windowed_by(TimeWindows::of_size(seconds(100))).count();
    let windows = windows.suppress(Suppressed::until_window_closes()).to_stream();
    write(windows.map_values(|count| count.to_string()).select_key(name), "windows");
    let sessions = by_user.windowed_by_session(SessionWindows::of_inactivity_gap(seconds(15)));
    write(sessions.reduce(|all, word| all + word).to_stream().select_key(name), "sessions");
    let left = input.filter(|_, word| word.is_some_and(|word| word.ends_with('1')));
    let right = input.filter(|_, word| word.is_some_and(|word| word.ends_with('2')));
    let join =
        |left: &String, right: Option<&String>| format!("{left}+{}", right.map_or("", |r| r));
    let windows = JoinWindows::of_time_difference(seconds(60));
    write(left.left_join(&right, join, windows, StreamJoined::default()), "joins");
    Ok(builder.build()?)
}

fn count(input: &str, output: &str) -> Result<Topology, BoxError> {
    let builder = StreamsBuilder::new();
    let input = builder.stream::<String, String>(input, Consumed::default());
    let counts = input.group_by_key(Grouped::default()).count().to_stream();
    counts.map_values(|count| count.to_string()).to(output, Produced::default());
    Ok(builder.build()?)
}

/// Starts a hundred applications one after the other, as a SQL server does.
async fn many(id: &str, properties: &[(&str, &str)]) -> Result<Vec<KafkaStreams>, BoxError> {
    let value = |name| properties.iter().find(|(own, _)| *own == name).map_or("", |(_, own)| own);
    let env = env::Env::current()?;
    let cluster = client_core::Cluster::new(
        &env,
        client_core::ClientConfig::new(value("bootstrap.servers"), id)?,
    );
    let state = LocalState::on_disk(&env, value("state.dir").as_ref());
    let (mut all, started) = (Vec::new(), Instant::now());
    for number in 0..100 {
        let mut config = StreamsConfig::from_properties(properties.iter().copied())?;
        config.set("application.id", &format!("{id}-{number}"))?;
        let topology = count(&format!("{id}-input"), &format!("{id}-counts"))?;
        let embedding =
            Embedding { cluster: cluster.clone(), state: state.clone(), mode: Mode::Group };
        let streams = KafkaStreams::embedded(topology, config, embedding)?;
        streams.start()?;
        streams.running().await?;
        all.push(streams);
    }
    say(format_args!("RUNNING after {} ms each", started.elapsed().as_millis() / 100));
    Ok(all)
}

async fn run() -> Result<(), BoxError> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (kind, properties) = arguments.split_first().ok_or("no arguments")?;
    let properties: Vec<_> = properties.iter().filter_map(|pair| pair.split_once('=')).collect();
    let (_, id) = properties.iter().find(|(name, _)| *name == "application.id").ok_or("no id")?;
    let mut terminate = signal(SignalKind::terminate())?;
    let topology = match kind.as_str() {
        "mixed" => mixed(id)?,
        "count" => count(&format!("{id}-input"), &format!("{id}-counts"))?,
        _ => {
            let all = many(id, &properties).await?;
            terminate.recv().await;
            let closing = Instant::now();
            for streams in all {
                streams.close_and_clean_up().await?;
            }
            say(format_args!("closed after {} ms each", closing.elapsed().as_millis() / 100));
            return Ok(());
        }
    };
    let streams = KafkaStreams::new(topology, StreamsConfig::from_properties(properties)?)?;
    streams.set_state_listener(|new, _| say(format_args!("{new}")));
    streams.start()?;
    tokio::select! {
        biased;
        stopped = streams.stopped() => stopped?,
        _ = terminate.recv() => {}
    }
    let metrics = streams.metrics();
    streams.close().await?;
    say(format_args!("{}", metrics.to_prometheus()));
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    tracing_subscriber::fmt().with_ansi(false).with_writer(std::io::stderr).init();
    let Err(error) = run().await else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}
