//! `ottla completions`: what a shell needs to know to complete commands and their options.

use std::io::{self, Write};

use clap::{Args, Command};
use clap_complete::{Shell, generate};

use crate::launch::server_start;

/// Prints shell completions for ottla and for the Kafka tools.
///
/// Example: ottla completions bash
#[derive(Debug, Args)]
pub struct CompletionArguments {
    /// The shell.
    #[arg(value_enum)]
    pub shell: Shell,
    /// Prints completions only for this tool, such as kafka-topics.sh.
    pub tool: Option<String>,
}

/// Prints them; `ottla` is the command itself.
pub fn run(arguments: &CompletionArguments, ottla: Command) {
    let mut text = Vec::new();
    let tools = server_start::with_other_tools();
    match &arguments.tool {
        Some(called) => {
            let name = called.strip_suffix(".sh").unwrap_or(called);
            for mut tool in tools.into_iter().filter(|tool| tool.get_name() == name) {
                generate(arguments.shell, &mut tool, called, &mut text);
            }
        }
        None => generate(arguments.shell, &mut ottla.subcommands(tools), "ottla", &mut text),
    }
    // Whoever closed it does not want to read.
    let _ = io::stdout().write_all(&text);
}
