//! The one binary: `ottla start` runs a node, `ottla kafka-topics …` and its kin are the tools.
//! A link to it named like a tool is that tool, one named like the entry point of Kafka's images is
//! that.

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use clap::{CommandFactory, Parser};
use node::StartError;
use ottla::commands::definition::{Arguments, Command};
use ottla::commands::{
    completions, delete_data, dev, doctor, help, install_tools, manual, recover_quorum,
};
#[cfg(feature = "connect")]
use ottla::commands::{connector, copy, demo};
use ottla::features;
use ottla::launch::{container, free_memory, server_start, start};
#[cfg(feature = "sql")]
use ottla::services::sql;
#[cfg(feature = "connect")]
use ottla::services::{connect_internal_topics, connect_worker, mirror_maker};
use ottla::services::{console, mcp, rest_proxy, schema_registry};

#[global_allocator]
static ALLOCATOR: env::Allocator<mimalloc::MiMalloc> = env::Allocator(mimalloc::MiMalloc);

/// The names of all tools.
fn all_tools() -> impl Iterator<Item = &'static str> {
    kafka_tools::tools().chain([
        server_start::NAME,
        #[cfg(feature = "connect")]
        mirror_maker::NAME,
        #[cfg(feature = "sql")]
        sql_shell::TOOL_NAME,
        #[cfg(feature = "connect")]
        connect_worker::NAMES[0],
        #[cfg(feature = "connect")]
        connect_worker::NAMES[1],
        #[cfg(feature = "connect")]
        connect_internal_topics::NAME,
    ])
}

/// Runs a tool, if there is one of this name.
fn run_tool(name: &str, words: &[String]) -> Option<ExitCode> {
    Some(match name {
        server_start::NAME => server_start::run(words),
        #[cfg(feature = "connect")]
        _ if connect_worker::NAMES.contains(&name) => connect_worker::run(name, words),
        #[cfg(feature = "connect")]
        connect_internal_topics::NAME => connect_internal_topics::run(words),
        #[cfg(feature = "connect")]
        mirror_maker::NAME => mirror_maker::run(words),
        #[cfg(feature = "sql")]
        sql_shell::TOOL_NAME => sql_shell::run_tool(words),
        _ if kafka_tools::is_tool(name) => kafka_tools::run(name, words),
        _ => ended(Err(features::check_command(name).err()?)),
    })
}

fn main() -> ExitCode {
    service_config::join();
    env::enable_memory_guard(free_memory::purge);
    let arguments = std::env::args_os().map(OsString::into_string);
    let arguments: Vec<String> = match arguments.collect() {
        Ok(arguments) => arguments,
        Err(argument) => {
            eprintln!("ottla: argument {} is not valid UTF-8", argument.display());
            return ExitCode::FAILURE;
        }
    };
    let called = arguments.first().map(|path| tool_name(path)).unwrap_or_default();
    let words = arguments.get(1..).unwrap_or_default();
    let path = Path::new(arguments.first().map_or("", String::as_str));
    if container::is_entry(path) {
        return ended(run_container(path, words));
    }
    if let Some(code) = run_tool(&called, words) {
        return code;
    }
    if help::asks_for_all(words) {
        return print(&help::all(&Arguments::command(), all_tools()));
    }
    let command = Arguments::parse_from(cli::spelling::normalized(arguments)).command;
    command.map_or_else(|| print(help::FRONT_PAGE), run)
}

fn print(text: &str) -> ExitCode {
    // Whoever closed it does not want to read.
    let _ = std::io::stdout().write_all(text.as_bytes());
    ExitCode::SUCCESS
}

fn run(command: Command) -> ExitCode {
    match command {
        Command::Start(arguments) => ended(start::run(&arguments)),
        #[cfg(feature = "connect")]
        Command::Demo(arguments) => ended(demo::run(&arguments)),
        Command::Dev(arguments) => ended(dev::run(&arguments)),
        Command::Doctor(arguments) => doctor::run(&arguments),
        Command::DeleteData(arguments) => ended(delete_data::run(&arguments)),
        Command::RecoverQuorum(arguments) => ended(recover_quorum::run(&arguments)),
        Command::Registry(arguments) => ended(schema_registry::run(&arguments)),
        Command::Rest(arguments) => ended(rest_proxy::run(&arguments)),
        #[cfg(feature = "sql")]
        Command::KsqlServerStart(arguments) => ended(sql::run(&arguments)),
        Command::Console(arguments) => ended(console::run(&arguments)),
        Command::Mcp(arguments) => ended(mcp::run(&arguments)),
        #[cfg(feature = "sql")]
        Command::Sql(arguments) => sql_shell::run(&arguments),
        #[cfg(feature = "connect")]
        Command::Connector(arguments) => connector::run(arguments),
        #[cfg(feature = "connect")]
        Command::Copy(arguments) => copy::run(arguments),
        Command::InstallTools(arguments) => match install_tools::run(&arguments, all_tools()) {
            Ok(count) => {
                eprintln!("installed {count} links in {}", arguments.folder.display());
                ExitCode::SUCCESS
            }
            Err(error) => {
                eprintln!("ottla: {error}");
                ExitCode::FAILURE
            }
        },
        Command::Completions(arguments) => {
            completions::run(&arguments, Arguments::command());
            ExitCode::SUCCESS
        }
        Command::Man(arguments) => match manual::run(&arguments, Arguments::command()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("ottla: {error}");
                ExitCode::FAILURE
            }
        },
        Command::Version => print(&Arguments::command().render_version()),
        Command::ClusterCommand(command) => cli::run(command),
        Command::Tool(words) => {
            let name = words.first().map(|name| tool_name(name)).unwrap_or_default();
            if let Some(code) = run_tool(&name, words.get(1..).unwrap_or_default()) {
                return code;
            }
            eprintln!("ottla: unknown command '{name}'; {}", hint(&name));
            ExitCode::FAILURE
        }
    }
}

/// What to try instead of an unknown command.
fn hint(typed: &str) -> String {
    match typed {
        "stop" => return "stop a node with Ctrl-C, SIGTERM or `ottla kafka-server-stop`".into(),
        "acl" | "security" => {
            return "see `ottla user`, `ottla role` and `ottla kafka-acls`".into();
        }
        "read" | "write" => return format!("did you mean `ottla record {typed}`?"),
        _ => {}
    }
    let command = Arguments::command();
    let mut names: Vec<&str> = command.get_subcommands().map(clap::Command::get_name).collect();
    names.extend(all_tools().collect::<Vec<_>>());
    match sql_syntax::nearest(typed, names) {
        Some(name) => format!("did you mean `ottla {name}`?"),
        None => "see `ottla help --all`".to_owned(),
    }
}

/// Runs what the variables of a container ask for.
fn run_container(path: &Path, words: &[String]) -> Result<(), StartError> {
    match () {
        () if container::only_configures(path) => start::run_container(path, words),
        () if schema_registry::is_asked_for() => schema_registry::run_container(),
        () if rest_proxy::is_asked_for() => rest_proxy::run_container(),
        #[cfg(feature = "sql")]
        () if features::SQL.is_asked_for() => sql::run_container(),
        #[cfg(feature = "connect")]
        () if features::CONNECTORS.is_asked_for() => connect_worker::run_container(),
        () => features::check_container().and_then(|()| start::run_container(path, words)),
    }
}

/// How a node has ended.
fn ended(result: Result<(), impl std::fmt::Display>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Standard error may be a pipe whose reader was killed.
            let _ = writeln!(std::io::stderr(), "ottla: {error}");
            ExitCode::FAILURE
        }
    }
}

/// The name of a tool from what the program was called: without folder and `.sh`.
fn tool_name(path: &str) -> String {
    let name = Path::new(path).file_name().map(|name| name.to_string_lossy()).unwrap_or_default();
    name.strip_suffix(".sh").unwrap_or(&name).to_owned()
}
