//! The scripts in `/etc/confluent/docker`, which test kits edit and run one by one: `configure`
//! writes `kafka.properties`, `ensure` checks preconditions, and `launch` starts the node.

use std::path::Path;
use std::process::Command;

use config::{Origin, StaticConfig};
use node::StartError;

use crate::launch::secure;
use crate::launch::start::{Beginning, read};

pub(super) const LAUNCH: &str = "launch";
/// The entry point that `configure` calls.
pub(super) const WRITE_PROPERTIES: &str = "write-properties";

const PROPERTIES: &str = "etc/kafka/kafka.properties";
/// The scripts that `run` stands for, as the image has them.
const SCRIPTS: [(&str, &[u8]); 2] = [
    ("configure", include_bytes!("../../../../../deploy/container/confluent/configure")),
    ("ensure", include_bytes!("../../../../../deploy/container/confluent/ensure")),
];
/// What `kafka-storage` reads. Other settings may be secrets, and stay out of the file.
const STORAGE_SETTINGS: [&str; 9] = [
    "node.id",
    "process.roles",
    "log.dirs",
    "log.dir",
    "metadata.log.dir",
    "listeners",
    "advertised.listeners",
    "controller.listener.names",
    "controller.quorum.voters",
];

/// Runs the scripts beside the entry point if one of them was edited, and returns whether it did.
/// The unedited ones are not needed, and would fail on a read-only root file system.
pub(super) fn run_edited_scripts(
    called: &Path,
    environment: &[(String, String)],
) -> Result<bool, StartError> {
    let scripts = SCRIPTS.map(|(name, original)| (called.with_file_name(name), original));
    let is_edited = called.ends_with("confluent/docker/run")
        && scripts.iter().any(|(path, original)| read(path).is_ok_and(|text| text != *original));
    if !is_edited {
        return Ok(false);
    }
    for (path, _) in scripts {
        let failed = |why| StartError::Unsupported(format!("{} failed: {why}", path.display()));
        let status = Command::new("/bin/sh").arg(&path).envs(environment.iter().cloned()).status();
        let status = status.map_err(|error| failed(error.to_string()))?;
        if !status.success() {
            return Err(failed(status.to_string()));
        }
    }
    Ok(true)
}

pub(super) fn write_properties(root: &Path, settings: &StaticConfig) -> Result<(), StartError> {
    let mut text = String::new();
    for name in STORAGE_SETTINGS {
        let synonym = settings.get("broker.id").filter(|_| name == "node.id");
        if let Some(value) = settings.get(name).or(synonym) {
            config::properties::append(&mut text, name, value.trim());
        }
    }
    let path = root.join(PROPERTIES);
    std::fs::write(&path, text).map_err(|source| StartError::Write { path, source })
}

/// Applies what scripts have changed in `kafka.properties`.
pub(super) fn read_properties(root: &Path, settings: &mut StaticConfig) -> Result<(), StartError> {
    let path = root.join(PROPERTIES);
    let mut file = StaticConfig::new();
    if path.exists() {
        file.set_file(&path.to_string_lossy(), &read(&path)?)?;
    }
    for (name, value) in file.iter() {
        if settings.get(name).map(str::trim) != Some(value) {
            settings.set(name, value, file.origin(name).cloned().unwrap_or(Origin::BuiltIn));
        }
    }
    Ok(())
}

/// Ignores `CLUSTER_ID` if a log directory has another ID. Testcontainers for Go formats with a
/// random one before `launch`, even if it has set the variable.
pub(super) fn prefer_formatted_id(beginning: &mut Beginning) {
    let formatted = secure::log_dirs(&beginning.settings).find_map(|dir| {
        let properties =
            config::properties::parse(&read(&dir.join("meta.properties")).ok()?).ok()?;
        Some(properties.into_iter().find(|it| it.name == "cluster.id")?.value)
    });
    if let Some(formatted) = formatted
        && let Some(given) = beginning.cluster_id.take_if(|given| *given != formatted)
    {
        eprintln!("ottla: ignoring CLUSTER_ID={given}: the log directory has cluster {formatted}");
    }
}
