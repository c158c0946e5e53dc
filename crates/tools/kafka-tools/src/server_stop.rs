//! `kafka-server-stop`: asks the nodes on this machine to stop.

use config::properties;
use env::{Env, Process};

use crate::error::Error;
use crate::options::{Given, Options, Refusal, value};
use crate::terminal::Terminal;

pub(crate) const OPTIONS: Options = Options {
    about: "Stops the nodes on this host: all of them, or those with a given role or ID.",
    example: "kafka-server-stop",
    specs: &[
        value("process-role", "String: role", "Stop only nodes with these process.roles."),
        value("node-id", "Integer: id", "Stop only the node with this node.id."),
    ],
    required: &[],
    refusal: Refusal::Alone,
};

/// Runs the tool.
///
/// # Errors
/// There is no node to stop, or the configuration of one cannot be found.
pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let servers: Vec<Process> = env.processes().into_iter().filter(is_server).collect();
    if servers.is_empty() {
        terminal.print("No kafka server to stop")?;
        return Err(Error::AlreadyReported);
    }
    let (role, id) = (given.one("process-role")?, given.one("node-id")?);
    for server in servers {
        if role.is_some() || id.is_some() {
            let Some(file) = configuration(&server) else { continue };
            let Ok(content) = env.files().read(&file) else {
                terminal.print(
                    "Can not find the configuration file in the current directory. Please make \
                     sure the kafka stop process and the start process are called in the same \
                     directory.",
                )?;
                return Err(Error::AlreadyReported);
            };
            // As in Apache Kafka's script, the id decides if both are given.
            let (name, wanted) = match id {
                Some(id) => ("node.id", Some(id)),
                None => ("process.roles", role),
            };
            let found = properties::parse(&content).unwrap_or_default();
            let found = found.iter().find(|property| property.name == name);
            if found.map(|property| property.value.as_str()) != wanted {
                continue;
            }
        }
        server.terminate()?;
    }
    Ok(())
}

/// Returns the arguments of a process, if it is a node of Ottla or of Apache Kafka.
fn arguments(words: &[String]) -> Option<&[String]> {
    let program = words.first()?.rsplit('/').next()?;
    let program = program.strip_suffix(".sh").unwrap_or(program);
    match (program, words.get(1).map(|word| word.trim_end_matches(".sh"))) {
        ("kafka-server-start", _) => Some(&words[1..]),
        ("ottla", Some("start" | "kafka-server-start")) => Some(&words[2..]),
        ("java", _) => {
            let main = words.iter().position(|word| word == "kafka.Kafka")?;
            Some(&words[main + 1..])
        }
        _ => None,
    }
}

fn is_server(process: &Process) -> bool {
    // With `-daemon`, the process only starts the real node and ends.
    arguments(&process.words).is_some_and(|words| !words.iter().any(|word| word == "-daemon"))
}

/// Returns the configuration file that a node was started with, if there is one.
fn configuration(process: &Process) -> Option<std::path::PathBuf> {
    let mut words = arguments(&process.words)?.iter();
    while let Some(word) = words.next() {
        match word.as_str() {
            "--override" | "--listen" | "--log" => _ = words.next(),
            option if option.starts_with('-') => {}
            file => return Some(process.folder.join(file)),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_told_from_other_processes_and_their_files_found() {
        let check = |line: &str| {
            let words = line.split(' ').map(str::to_owned).collect();
            let process = Process { id: 1, words, folder: "/etc".into() };
            let file = configuration(&process).map(|file| file.display().to_string());
            is_server(&process).then_some(file)
        };
        let found = |file: &str| Some(Some(file.to_owned()));
        assert_eq!(
            check("/usr/bin/ottla start --log debug a.properties"),
            found("/etc/a.properties")
        );
        assert_eq!(
            check("kafka-server-start.sh /b.properties --override x=y"),
            found("/b.properties")
        );
        assert_eq!(check("java -Xmx1G -cp x kafka.Kafka c.properties"), found("/etc/c.properties"));
        assert_eq!(check("ottla start"), Some(None));
        assert_eq!(check("ottla kafka-topics --list"), None);
        assert_eq!(check("vi kafka-server-start"), None);
        assert_eq!(check("kafka-server-start -daemon d.properties"), None);
    }
}
