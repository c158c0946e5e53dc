//! `connect-internal-topics create --worker-config FILE`: creates the topics of a worker group, for
//! workers that may not do that themselves. Output and exit codes are those of Apache Kafka's tool.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use connect::WorkerSettings;
use env::{Env, OsOptions};
use sorting::CollectMap as _;

use crate::launch::start::read;

/// The name of the program.
pub const NAME: &str = "connect-internal-topics";
const TOPIC_SETTINGS: [&str; 3] =
    ["offset.storage.topic", "config.storage.topic", "status.storage.topic"];

#[derive(Debug)]
enum Failure {
    Config(String),
    Unexpected(String),
}

pub(crate) fn definition() -> clap::Command {
    let file = clap::Arg::new("worker-config")
        .long("worker-config")
        .value_name("FILE")
        .value_parser(clap::value_parser!(PathBuf))
        .required(true)
        .help("A Kafka Connect worker properties file.");
    clap::Command::new(NAME)
        .about("Manages the config, offset and status topics of a Kafka Connect cluster.")
        .after_help("Example: connect-internal-topics create --worker-config worker.properties")
        .subcommand_required(true)
        .subcommand(clap::Command::new("create").about("Creates the missing topics.").arg(file))
}

/// Runs the program with the arguments after its name.
pub fn run(words: &[String]) -> ExitCode {
    let matches = match definition().no_binary_name(true).try_get_matches_from(words) {
        Ok(matches) => matches,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(u8::from(error.use_stderr()));
        }
    };
    let file = matches.subcommand().and_then(|(_, it)| it.get_one::<PathBuf>("worker-config"));
    let Some(file) = file else { return ExitCode::FAILURE };
    let (message, code) = match create(file) {
        Ok(()) => return ExitCode::SUCCESS,
        Err(Failure::Config(message)) => (message, 2),
        Err(Failure::Unexpected(message)) => (format!("Unexpected error: {message}"), 3),
    };
    eprintln!("{message}");
    ExitCode::from(code)
}

fn print(line: &str) {
    // A closed stdout is no reason not to create the topics.
    let _ = writeln!(std::io::stdout(), "{line}");
}

fn create(file: &Path) -> Result<(), Failure> {
    let properties = read(file).ok().and_then(|text| config::properties::parse(&text).ok());
    let properties = properties.ok_or_else(|| {
        Failure::Config(format!("Unable to read worker config at {}", file.display()))
    })?;
    let mut values: BTreeMap<String, String> =
        properties.into_iter().map(|property| (property.name, property.value)).collect_map();
    print("Parsed arguments and loaded worker properties\nSubcommand: create");
    let is_missing = |name: &&str| values.get(*name).is_none_or(|value| value.trim().is_empty());
    if let Some(name) = TOPIC_SETTINGS.into_iter().find(is_missing) {
        return Err(Failure::Config(format!(
            "Must specify non-empty value for required internal topic config: '{name}'."
        )));
    }
    // Only a worker of a group has these topics, but they do not depend on the group's ID.
    values.insert("group.id".to_owned(), NAME.to_owned());
    let env = Env::os(&OsOptions::default());
    let env = env.map_err(|error| Failure::Unexpected(error.to_string()))?;
    let values = connect::resolve_worker_settings(&env, values);
    let values = values.map_err(|error| Failure::Config(error.to_string()))?;
    let settings =
        WorkerSettings::new(values).map_err(|error| Failure::Config(error.to_string()))?;
    print("Running create command for internal topics\nAdmin properties loaded for topic admin");
    let creating = env.clone();
    let topics =
        env.block_on(async move { connect::create_internal_topics(&creating, &settings).await });
    for (name, is_created) in topics.map_err(|error| Failure::Unexpected(error.to_string()))? {
        if is_created {
            print(&format!("Created internal topic: {name}"))
        } else {
            print(&format!("Internal topic already exists: {name}"))
        }
    }
    print("Command executed successfully");
    Ok(())
}
