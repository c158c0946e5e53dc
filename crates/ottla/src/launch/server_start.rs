//! `kafka-server-start`: Apache Kafka's way to start a node, `[-daemon] FILE [--override K=V]…`.

use std::fmt::Write as _;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};

use clap::Arg;
use sorting::SharedSort as _;

use crate::launch::start::{self, StartArguments};
#[cfg(feature = "connect")]
use crate::services::{connect_internal_topics, connect_worker, mirror_maker};

/// The tool's name.
pub const NAME: &str = "kafka-server-start";

const USAGE: &str = "USAGE: kafka-server-start [-daemon] server.properties \
                     [--override property=value]*";

/// The definitions of all tools, this one among them.
pub(crate) fn with_other_tools() -> Vec<clap::Command> {
    let own = clap::Command::new(NAME)
        .about("Starts a node from a server.properties file, like Apache Kafka's script.")
        .after_help(format!("Example: {NAME} -daemon server.properties"))
        .args([
            Arg::new("-daemon").help("Run in the background. Must be the first argument."),
            Arg::new("FILE").help("The server.properties file."),
            Arg::new("override")
                .long("override")
                .value_name("KEY=VALUE")
                .help("Override a property of the file."),
        ]);
    let mut all = kafka_tools::definitions();
    all.push(own);
    #[cfg(feature = "connect")]
    {
        all.extend([mirror_maker::definition(), connect_internal_topics::definition()]);
        all.extend(connect_worker::definitions());
    }
    all.shared_sort_by(|a, b| a.get_name().cmp(b.get_name()));
    all
}

/// What a command line asks for.
#[derive(Debug, PartialEq, Eq)]
enum Asked {
    /// The usage, because of this.
    Usage(Option<String>),
    Version,
    Start {
        is_daemon: bool,
        file: PathBuf,
        overrides: Vec<String>,
    },
}

/// Runs the tool with its words; returns when the node has stopped, or, as a daemon, was started.
pub fn run(words: &[String]) -> ExitCode {
    let (is_daemon, file, overrides) = match asked(words) {
        Asked::Usage(reason) => {
            let reason = reason.map(|reason| reason + "\n").unwrap_or_default();
            eprintln!("{reason}{USAGE}");
            return ExitCode::FAILURE;
        }
        Asked::Version => {
            let _ = writeln!(std::io::stdout(), "{}", env!("CARGO_PKG_VERSION"));
            return ExitCode::SUCCESS;
        }
        Asked::Start { is_daemon, file, overrides } => (is_daemon, file, overrides),
    };
    let result = if is_daemon {
        daemon(&words[1..]).map_err(|error| error.to_string())
    } else {
        let arguments = StartArguments { file: Some(file), overrides, ..StartArguments::default() };
        start::run_as_kafka(&arguments).map_err(|error| error.to_string())
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{NAME}: {error}");
            ExitCode::FAILURE
        }
    }
}

fn asked(words: &[String]) -> Asked {
    let is_daemon = words.first().is_some_and(|word| word == "-daemon");
    let words = &words[usize::from(is_daemon)..];
    let has = |wanted: &str| words.iter().any(|word| word == wanted);
    let Some((file, rest)) = words.split_first().filter(|_| !has("--help")) else {
        return Asked::Usage(None);
    };
    if has("--version") {
        return Asked::Version;
    }
    let (mut overrides, mut strangers) = (Vec::new(), Vec::new());
    let mut rest = rest.iter();
    while let Some(word) = rest.next() {
        match word.strip_prefix("--override") {
            Some("") => match rest.next() {
                Some(pair) => overrides.push(pair.clone()),
                None => {
                    let problem = "Option override requires an argument";
                    return Asked::Usage(Some(problem.to_owned()));
                }
            },
            Some(pair) if pair.starts_with('=') => overrides.push(pair[1..].to_owned()),
            _ if word.starts_with('-') => {
                let name = word.trim_start_matches('-');
                return Asked::Usage(Some(format!("{name} is not a recognized option")));
            }
            _ => strangers.push(word.as_str()),
        }
    }
    if !strangers.is_empty() {
        let mut problem = "Found non argument parameters: ".to_owned();
        let _ = write!(problem, "{}", strangers.join(","));
        return Asked::Usage(Some(problem));
    }
    Asked::Start { is_daemon, file: file.into(), overrides }
}

/// Starts the node as a process of its own, which goes on when this one and its terminal are
/// gone, and writes to `kafkaServer.out` in `LOG_DIR`, or where data goes by default.
fn daemon(words: &[String]) -> std::io::Result<()> {
    let folder = match std::env::var_os("LOG_DIR").filter(|folder| !folder.is_empty()) {
        Some(folder) => PathBuf::from(folder),
        None => start::data_dir(&start::environment().map_err(std::io::Error::other)?).join("logs"),
    };
    fs::create_dir_all(&folder)?;
    let out = folder.join("kafkaServer.out");
    let out = OpenOptions::new().create(true).write(true).truncate(true).open(out)?;
    Command::new(std::env::current_exe()?)
        .arg(NAME)
        .args(words)
        .stdin(Stdio::null())
        .stdout(out.try_clone()?)
        .stderr(out)
        .process_group(0)
        .spawn()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_lines_are_read_as_apache_kafka_reads_them() {
        let check = |line: &str| {
            let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            asked(&words)
        };
        let overrides = vec!["a=b".to_owned(), "c=d".to_owned()];
        let file = PathBuf::from("f");
        let start = |is_daemon| Asked::Start {
            is_daemon,
            file: file.clone(),
            overrides: overrides.clone(),
        };
        assert_eq!(check("f --override a=b --override=c=d"), start(false));
        assert_eq!(check("-daemon f --override a=b --override c=d"), start(true));
        assert_eq!(check(""), Asked::Usage(None));
        assert_eq!(check("-daemon"), Asked::Usage(None));
        assert_eq!(check("f --help"), Asked::Usage(None));
        assert_eq!(check("--version"), Asked::Version);
        let refused = |text: &str| Asked::Usage(Some(text.to_owned()));
        assert_eq!(check("f g h"), refused("Found non argument parameters: g,h"));
        assert_eq!(check("f --nope"), refused("nope is not a recognized option"));
    }
}
