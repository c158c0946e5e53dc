//! `ottla mcp`: a Kafka cluster for assistants, over the standard streams.

use std::collections::HashMap;
use std::io::{BufRead, Read, Write};
use std::sync::Arc;

use clap::Args;
use console::{Assistant, Console, Settings};
use env::{Env, OsOptions, Task};
use node::StartError;
use tokio::sync::Semaphore;

use crate::services::console::ClusterArguments;

/// A longer message ends the program: it is none.
const MESSAGE_BYTES_MAX: u64 = 16 << 20;
/// Requests that are answered at a time.
const REQUESTS_MAX: usize = 16;

/// Runs a Model Context Protocol (MCP) server on stdio, for AI agents to use any Kafka cluster.
///
/// `ottla start` also serves MCP over HTTP, on http://localhost:8080/mcp
///
/// Example: ottla mcp --bootstrap-server localhost:9092
#[derive(Debug, Args)]
pub struct McpArguments {
    #[command(flatten)]
    pub cluster: ClusterArguments,
    /// Allows the agent to create and delete topics, produce records and reset offsets.
    #[arg(long)]
    pub allow_changes: bool,
}

/// Answers messages until there are no more.
///
/// # Errors
/// Why it did not start, or a stream that broke.
pub fn run(arguments: &McpArguments) -> Result<(), StartError> {
    let settings = arguments.cluster.begin()?;
    let settings = Settings { assistants_may_change: arguments.allow_changes, ..settings };
    let env = Env::os(&OsOptions::default()).map_err(StartError::Thread)?;
    let assistant = Assistant::new(Console::new(&env, settings));
    let serving = env.clone();
    env.block_on(async move { serve(&serving, &assistant).await })
}

async fn serve(env: &Env, assistant: &Assistant) -> Result<(), StartError> {
    let room = Arc::new(Semaphore::new(REQUESTS_MAX));
    let mut running: HashMap<String, Task<()>> = HashMap::new();
    while let Some(message) = env.blocking(read).await? {
        running.retain(|_, task| !task.is_finished());
        if let Some(id) = Assistant::cancels(&message) {
            running.remove(&id).iter().for_each(Task::abort);
            continue;
        }
        let Ok(permit) = Arc::clone(&room).acquire_owned().await else { break };
        let id = Assistant::id(&message);
        let assistant = assistant.clone();
        let task = env.spawn("assistant", async move {
            if let Some(answer) = assistant.answer(&message).await {
                write(&answer);
            }
            drop(permit);
        });
        running.extend(id.map(|id| (id, task)));
    }
    for task in running.into_values() {
        // One that was cancelled has no answer.
        let _ = task.await;
    }
    Ok(())
}

/// The next line that holds something. None at the end.
fn read() -> Result<Option<Vec<u8>>, StartError> {
    loop {
        let mut input = std::io::stdin().lock().take(MESSAGE_BYTES_MAX);
        let mut line = Vec::new();
        let failed = |error| StartError::Failed(format!("cannot read standard input: {error}"));
        let size = input.read_until(b'\n', &mut line).map_err(failed)?;
        if input.limit() == 0 && !line.ends_with(b"\n") {
            let what = format!("a message is larger than {MESSAGE_BYTES_MAX} bytes");
            return Err(StartError::Failed(what));
        }
        if size == 0 {
            return Ok(None);
        }
        if !line.trim_ascii().is_empty() {
            return Ok(Some(line));
        }
    }
}

fn write(answer: &str) {
    let mut output = std::io::stdout().lock();
    // Whoever closed it does not want to read.
    let _ = output.write_all(format!("{answer}\n").as_bytes()).and_then(|()| output.flush());
}
