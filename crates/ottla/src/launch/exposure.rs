//! Keeps a start from opening a node to the network without a login, unless the user has asked for
//! that: with `--insecure`, or in the settings, where `PLAINTEXT` means what it does in Apache Kafka.

use client_core::ClientConfig;
use config::endpoint::{is_loopback, parse_host_port};
use config::{Mapping, Origin, ServerConfig, StaticConfig};
use env::Files;
use node::{Node, StartError, member};

use crate::launch::secure::guard;
use crate::launch::start::{self, Beginning, StartArguments};

const LISTENERS: &str = "listeners";
const CHOICE: &str = "Add --secure to require TLS and a login, or --insecure to let in everybody \
                      who can reach the node";

/// What opens a node without a login, although no setting says so.
#[derive(Debug)]
enum Opening<'a> {
    /// `--listen` with this address.
    Listen(&'a str),
    /// `--join` with the address of another host, which has to reach this node too.
    Join(&'a str),
    /// The addresses that a member has from a start that needed no `--insecure`.
    Remembered,
    /// The listener that follows from a list of voters.
    Voters,
    /// `services.expose`.
    Services,
}

impl Opening<'_> {
    fn error(&self) -> StartError {
        StartError::Unsupported(match self {
            Self::Listen(address) => format!(
                "--listen {address} would open this node to the network without authentication. \
                 {CHOICE}"
            ),
            Self::Join(address) => format!(
                "--join {address} would open this node to the network without authentication. If \
                 that cluster was started with --insecure, add --insecure here too; a --secure \
                 cluster is joined with a copy of its node.properties"
            ),
            Self::Remembered => format!(
                "the addresses in {} open this node to the network without authentication. Add \
                 --insecure once to keep it open. --secure closes only a single node; for a \
                 cluster, see \"Secure a running cluster\" in the runbooks",
                member::MEMBER_FILE
            ),
            Self::Voters => "listeners is not set, so this node would be open to the network \
                             without authentication. Start it with --secure, or set \
                             listeners=PLAINTEXT://:9092 to let in everybody who can reach it"
                .to_owned(),
            Self::Services => "services.expose would open the services to the network without \
                               authentication, since no listener has a login. Start the node with \
                               --secure, or set authentication.method=NONE to let in everybody"
                .to_owned(),
        })
    }
}

/// Reads the configuration of `ottla start`, with `--secure` for a new node that `--listen` opens.
///
/// # Errors
/// It cannot be read, or [`check`] rejects it.
pub(super) fn begin(arguments: &StartArguments) -> Result<Beginning, StartError> {
    let beginning = start::begin(arguments)?;
    if becomes_secure(arguments, &beginning)? {
        let mut secure = start::begin(&StartArguments { secure: true, ..arguments.clone() })?;
        secure.warnings.push(
            "--listen opens this new node to the network, so it starts with --secure; clients need \
             TLS and a login"
                .to_owned(),
        );
        return Ok(secure);
    }
    check(arguments, &beginning).map(|()| beginning)
}

/// Returns the error that [`begin`] would have for a configuration that could be read.
pub(crate) fn predict(arguments: &StartArguments, beginning: &Beginning) -> Option<StartError> {
    let is_secure = matches!(becomes_secure(arguments, beginning), Ok(true));
    check(arguments, beginning).err().filter(|_| !is_secure)
}

fn becomes_secure(arguments: &StartArguments, beginning: &Beginning) -> Result<bool, StartError> {
    let is_listen = matches!(opening(arguments, beginning)?, Some(Opening::Listen(_)));
    Ok(is_listen && beginning.join.is_none() && can_start_secure(&beginning.settings))
}

/// # Errors
/// The node would be open although nobody has asked for that, or `--insecure` cannot apply.
pub(super) fn check(arguments: &StartArguments, beginning: &Beginning) -> Result<(), StartError> {
    if arguments.insecure && beginning.security.is_some() {
        return Err(StartError::Unsupported(
            "--insecure does not open a secure data directory or cluster: leave it out, or start \
             a new cluster with another --data-dir"
                .to_owned(),
        ));
    }
    opening(arguments, beginning)?.map_or(Ok(()), |it| Err(it.error()))
}

fn opening<'a>(
    arguments: &'a StartArguments,
    beginning: &Beginning,
) -> Result<Option<Opening<'a>>, StartError> {
    if arguments.insecure || beginning.security.is_some() {
        return Ok(None);
    }
    let settings = &beginning.settings;
    let is_default = |name| settings.origin(name) == Some(&Origin::BuiltIn);
    // The join moves default listeners to all interfaces.
    let remote = arguments.join.as_deref().filter(|address| is_remote(address));
    if let Some(address) = remote.filter(|_| is_default(LISTENERS)) {
        return Ok(Some(Opening::Join(address)));
    }
    if has_open_listener(settings) && overrides(arguments)?.get(LISTENERS).is_none() {
        if let Some(address) = &arguments.listen {
            return Ok(Some(
                arguments.join.as_deref().map_or(Opening::Listen(address), Opening::Join),
            ));
        }
        if member::has_unconfirmed_listeners(&Files::os(), settings) {
            return Ok(Some(Opening::Remembered));
        }
        let follows_voters = is_default("process.roles") && settings.names_quorum();
        if follows_voters && file_and_variables(arguments)?.get(LISTENERS).is_none() {
            return Ok(Some(Opening::Voters));
        }
    }
    Ok(exposes_services(settings).then_some(Opening::Services))
}

fn is_remote(address: &str) -> bool {
    // The join reports an invalid address.
    ClientConfig::new(address, "")
        .is_ok_and(|client| client.bootstrap_servers.iter().any(|(host, _)| !is_loopback(host)))
}

/// Whether other hosts reach the listener that flags and defaults create. This reads the text,
/// since the settings of a node that has yet to join are not valid.
fn has_open_listener(settings: &StaticConfig) -> bool {
    let listeners = settings.get(LISTENERS).unwrap_or_default().split(',');
    listeners
        .filter_map(|listener| parse_host_port(listener.trim().strip_prefix("PLAINTEXT://")?))
        .any(|address| !is_loopback(&address.host))
}

fn exposes_services(settings: &StaticConfig) -> bool {
    let is_open = |config: ServerConfig| {
        config.text_of("authentication.method") != "NONE"
            && config.listeners.bound.iter().all(|it| guard::is_anonymous(&config, &it.listener))
    };
    // The start reports a missing certificate, and invalid settings.
    config::services::are_exposed(settings)
        && crate::services::has_certificate(settings)
        && ServerConfig::new(settings.clone()).is_ok_and(is_open)
}

/// Whether `--secure` would lock no client out, and contradict no setting.
fn can_start_secure(settings: &StaticConfig) -> bool {
    let names = ["advertised.listeners", "inter.broker.listener.name"];
    let names_plaintext = |name| settings.get(name).is_some_and(|it| it.contains("PLAINTEXT"));
    !member::has_run(&Files::os(), settings)
        && settings.origin("process.roles") == Some(&Origin::BuiltIn)
        && !settings.names_quorum()
        && settings.get("listener.security.protocol.map").is_none()
        && !names.into_iter().any(names_plaintext)
}

fn overrides(arguments: &StartArguments) -> Result<StaticConfig, StartError> {
    let mut settings = StaticConfig::new();
    for argument in &arguments.overrides {
        settings.set_argument(argument)?;
    }
    Ok(settings)
}

fn file_and_variables(arguments: &StartArguments) -> Result<StaticConfig, StartError> {
    let mut settings = StaticConfig::new();
    if let Some(path) = &arguments.file {
        settings.set_file(&path.to_string_lossy(), &start::read(path)?)?;
    }
    settings.set_environment(start::environment()?, Mapping::Apache);
    Ok(settings)
}

/// Warns of remote listeners without authentication and, on a secure node, of those without TLS.
pub(super) fn warn(node: &Node, config: &ServerConfig, is_secure: bool) {
    if is_secure {
        for listener in config::services::without_tls(config.static_config()) {
            tracing::warn!("{listener} accepts passwords without TLS; see `ottla doctor`");
        }
    }
    if requests::authorizer(config).is_ok_and(|authorizer| authorizer.is_some()) {
        return;
    }
    let addresses = node.addresses().into_iter();
    let open =
        addresses.filter(|(name, at)| !at.ip().is_loopback() && guard::is_anonymous(config, name));
    let open: Vec<String> = open.map(|(name, at)| format!("{name}://{at}")).collect();
    if !open.is_empty() {
        tracing::warn!(
            "unauthenticated clients have full access to this cluster on {}; enable \
             authentication and ACLs, or restrict network access",
            open.join(", ")
        );
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::Parser;
    use log::meta_properties::{META_PROPERTIES_FILE, MetaProperties};

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        arguments: StartArguments,
    }

    /// Returns `secure`, `plain` or the error. `FILE` stands for a file with `text`.
    fn outcome(data: &Path, line: &str, text: &str) -> String {
        service_config::join();
        let file = data.join("file");
        std::fs::write(&file, text).unwrap();
        let line = format!("start --data-dir {} {line}", data.display());
        let line = line.replace("FILE", file.to_str().unwrap());
        match begin(&Line::parse_from(line.split_whitespace()).arguments) {
            Ok(beginning) if beginning.security.is_some() => "secure".to_owned(),
            Ok(_) => "plain".to_owned(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn a_new_node_is_open_only_if_it_is_told_so() {
        const VOTERS: &str = "node.id=1\ncontroller.quorum.voters=1@a:9093\n";
        const EXPOSE: &str = "services.expose=true\nssl.keystore.location=key.pem";
        let four_lines = format!("{VOTERS}listeners=PLAINTEXT://:9092");
        let data = env::TempDir::new().unwrap();
        for (line, text, expected) in [
            ("", "", "plain"),
            ("--listen 7000", "", "plain"),
            ("--listen [::1]:7000", "", "plain"),
            ("--listen 0.0.0.0", "", "secure"),
            ("--listen ::", "", "secure"),
            ("--listen kafka1:9092 FILE", "num.partitions=2", "secure"),
            ("--listen 0.0.0.0 --insecure", "", "plain"),
            ("--listen 0.0.0.0 FILE", "advertised.listeners=PLAINTEXT://a:1", "--listen 0.0.0.0 "),
            ("--listen 0.0.0.0 FILE", four_lines.as_str(), "--listen 0.0.0.0 would"),
            ("--override listeners=PLAINTEXT://:1,CONTROLLER://:2", "", "plain"),
            ("FILE", four_lines.as_str(), "plain"),
            ("FILE", VOTERS, "listeners is not set"),
            ("--join localhost:9092", "", "plain"),
            ("--join localhost:9092 --listen 0.0.0.0:7000", "", "--join localhost:9092 would"),
            ("--join kafka1:9092 --override node.id=5", "", "--join kafka1:9092 would"),
            ("--join kafka1:9092 --insecure", "", "plain"),
            ("FILE", EXPOSE, "services.expose would"),
            ("FILE --override authentication.method=NONE", EXPOSE, "plain"),
        ] {
            let found = outcome(data.path(), line, text);
            assert!(found.starts_with(expected), "{line} with {text}: {found}");
        }
    }

    #[test]
    fn an_existing_node_neither_opens_nor_locks_by_itself() {
        let data = env::TempDir::new().unwrap();
        let write = |name, content: &[u8]| std::fs::write(data.path().join(name), content).unwrap();
        let start = |line| outcome(data.path(), line, "");
        let asks = |line| ["--secure", "--insecure"].iter().all(|it| start(line).contains(it));
        write(META_PROPERTIES_FILE, &MetaProperties::new("c", 1, wire::Uuid([1; 16])).encode());
        assert!(asks("--listen 0.0.0.0:9092"));
        assert_eq!(start("--listen 0.0.0.0:9092 --insecure"), "plain");
        assert_eq!(start("--listen 0.0.0.0:9092 --secure"), "secure");

        let listeners = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\n";
        write(member::MEMBER_FILE, listeners.as_bytes());
        assert!(asks("") && asks("--join kafka1:9092"));
        assert_eq!(start("--insecure"), "plain");
        write(member::MEMBER_FILE, format!("{listeners}listeners.confirmed=true").as_bytes());
        assert_eq!(start(""), "plain");

        write("secure.properties", b"version=1");
        assert!(start("--insecure").starts_with("--insecure does not open"));
    }
}
