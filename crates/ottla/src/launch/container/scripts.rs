//! What the start scripts of Bitnami's and wurstmeister's images run: the user's commands and init
//! scripts, and the creation of topics.

use std::path::Path;
use std::process::{Command, Stdio};

use node::{Declared, DeclaredTopic, StartError};

use super::setup::Setup;
use crate::launch::start::variable;

/// A variable with a command, and the one that gets its output, without `KAFKA_` or `KAFKA_CFG_`.
const COMMANDS: [(&str, Option<&str>); 7] = [
    ("HOSTNAME_COMMAND", Some("ADVERTISED_HOST_NAME")),
    ("PORT_COMMAND", None),
    ("RACK_COMMAND", Some("BROKER_RACK")),
    ("KAFKA_BROKER_ID_COMMAND", Some("BROKER_ID")),
    ("BROKER_ID_COMMAND", Some("BROKER_ID")),
    ("KAFKA_NODE_ID_COMMAND", Some("NODE_ID")),
    ("KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND", Some("CONTROLLER_QUORUM_VOTERS")),
];

/// Prefixes of the other images' variables that are no settings and have no effect.
const IGNORED: [&str; 16] = [
    "ALLOW_PLAINTEXT_LISTENER",
    "BITNAMI_DEBUG",
    "CONFLUENT_",
    "EXTRA_ARGS",
    "JAVA_TOOL_OPTIONS",
    "JMX_PORT",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_JMX_",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_LOG4J_LOGGERS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_VERSION",
    "LOG4J_",
    "START_TIMEOUT",
];

const INIT_DIR: &str = "docker-entrypoint-initdb.d";
/// Runs in the root directory. The marker is Bitnami's.
const INIT_ONCE: &str = r#"marker=bitnami/kafka/.user_scripts_initialized
[ ! -e $marker ] || exit 0
for script in docker-entrypoint-initdb.d/*.sh; do
    [ -e "$script" ] || exit 0
    if [ -x "$script" ]; then "$script"; else bash "$script"; fi || exit
done
touch $marker"#;

fn shell(script: &str, environment: &[(String, String)]) -> Command {
    let mut command = Command::new("/bin/bash");
    command.args(["-c", script]).envs(environment.iter().cloned()).stderr(Stdio::inherit());
    command
}

/// Returns the standard output, unless the command inherits it.
fn run(what: &str, command: &mut Command) -> Result<String, StartError> {
    match command.output() {
        Ok(output) if output.status.success() => {
            Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
        }
        Ok(output) => Err(StartError::Unsupported(format!("{what} failed: {}", output.status))),
        Err(error) => Err(StartError::Unsupported(format!("cannot run {what}: {error}"))),
    }
}

/// Whether a variable is set, given its name without `KAFKA_` or `KAFKA_CFG_`.
fn is_set(variables: &[(String, String)], name: &str) -> bool {
    ["KAFKA_", "KAFKA_CFG_"].iter().any(|it| variable(variables, &format!("{it}{name}")).is_some())
}

/// Whether the default of `target` would apply, and make this another node or another cluster.
fn lacks_identity(variables: &[(String, String)], target: &str) -> bool {
    match target {
        "BROKER_ID" | "NODE_ID" => !is_set(variables, "BROKER_ID") && !is_set(variables, "NODE_ID"),
        "CONTROLLER_QUORUM_VOTERS" => !is_set(variables, target),
        _ => false,
    }
}

/// Returns the variables with the output of each command, which also replaces `_{NAME}` in them.
/// A failed command is only a warning if the node can do without its output.
pub(super) fn evaluate(
    given: &[(String, String)],
    warnings: &mut Vec<String>,
) -> Result<Vec<(String, String)>, StartError> {
    let mut variables = given.to_vec();
    for (name, target) in COMMANDS {
        let Some(script) = variable(given, name) else { continue };
        let placeholder = format!("_{{{name}}}");
        let is_used =
            given.iter().any(|it| it.0.starts_with("KAFKA_") && it.1.contains(&placeholder));
        let is_identity = target.is_some_and(|it| lacks_identity(&variables, it));
        let output = match run(name, &mut shell(script, given)) {
            // A pipeline has the status of its last command, which hides a failure.
            Ok(output) if is_identity && output.is_empty() => {
                return Err(StartError::Unsupported(format!("{name} printed nothing")));
            }
            Ok(output) => output,
            Err(error) if is_identity || is_used => return Err(error),
            Err(error) => {
                warnings.push(error.to_string());
                continue;
            }
        };
        variables.retain(|(known, _)| known != name);
        for (_, value) in &mut variables {
            *value = value.replace(&placeholder, &output);
        }
        if let Some(target) = target.filter(|it| !is_set(&variables, it)) {
            variables.push((format!("KAFKA_{target}"), output));
        }
    }
    let names = given.iter().map(|(name, _)| name.as_str());
    let ignored: Vec<_> = names.filter(|it| IGNORED.iter().any(|of| it.starts_with(of))).collect();
    if !ignored.is_empty() {
        warnings.push(format!("ignoring variables of other Kafka images: {}", ignored.join(", ")));
    }
    Ok(variables)
}

pub(super) fn initialize(
    root: &Path,
    environment: &[(String, String)],
    warnings: &mut Vec<String>,
) {
    let custom = "CUSTOM_INIT_SCRIPT";
    let once = root.join(INIT_DIR).exists().then_some(INIT_ONCE);
    for (what, script) in [(custom, variable(environment, custom)), (INIT_DIR, once)] {
        if let Some(script) = script {
            // With a pipe, this would wait for what a script leaves in the background.
            let result =
                run(what, shell(script, environment).current_dir(root).stdout(Stdio::inherit()));
            warnings.extend(result.err().map(|error| error.to_string()));
        }
    }
}

/// Reads `KAFKA_CREATE_TOPICS`.
pub(super) fn declare_topics(setup: &mut Setup<'_>) {
    let Some(text) = setup.take("create.topics") else { return };
    let given = setup.settings.remove("create.topics.separator");
    // Each character separates, as in a shell's IFS.
    let separators = given.as_ref().map_or(",", |(value, _)| value.as_str()).replace("\\n", "\n");
    let items = text.trim_matches('"').split(|it: char| separators.contains(it));
    for item in items.map(str::trim).filter(|item| !item.is_empty()) {
        match item.parse::<DeclaredTopic>() {
            Ok(topic) => setup.declared.push(Declared::Topic(topic)),
            Err(error) => {
                setup.warnings.push(format!("ignoring {item} in KAFKA_CREATE_TOPICS: {error}"))
            }
        }
    }
}
