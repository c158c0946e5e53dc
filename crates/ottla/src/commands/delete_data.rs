//! `ottla delete-data`: empties the data directory of a stopped node.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use config::StaticConfig;
use env::{DirEntry, Files, LockError};
use node::StartError;
use system_topics::SQL_PREFIX;

use crate::launch::last_data::LastData;
use crate::launch::secure;
use crate::launch::start::{self, StartArguments};

const IDENTITY: &str = "meta.properties";
const LOCK: &str = ".lock";

/// Deletes all data of a stopped node, so that its next start creates a new cluster.
///
/// Without --execute, it only lists what it would delete. Data in object stores stays. Pass the
/// file and the overrides of `ottla start`, which may name directories for SQL and Iceberg state.
///
/// Example: ottla delete-data --execute
#[derive(Debug, Args)]
pub struct DeleteDataArguments {
    /// The node's server.properties file.
    pub file: Option<PathBuf>,
    /// Overrides a setting. Can be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    pub overrides: Vec<String>,
    /// The data directory, if it is not the default one of `ottla start`.
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Deletes the data. This cannot be undone.
    #[arg(long)]
    pub execute: bool,
}

/// Why the data was not deleted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{} has no data of a node: there is no meta.properties", .0.display())]
    NoData(PathBuf),
    #[error("{} contains the working directory, and may have your own files; run this elsewhere", .0.display())]
    Inside(PathBuf),
    #[error("the settings do not name a single data directory; pass each one with --data-dir")]
    Ambiguous,
    #[error(transparent)]
    Settings(StartError),
    #[error("{0}; stop the node first")]
    Running(LockError),
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

/// Runs the command.
///
/// # Errors
/// The directory is not a node's, the node runs, or a file cannot be deleted.
pub fn run(arguments: &DeleteDataArguments) -> Result<(), Error> {
    let (directory, settings) = locate(arguments)?;
    // After `ottla start --data-dir .`, the node's files lie among those of a project.
    if arguments.execute
        && let (Ok(here), Ok(data)) = (std::env::current_dir(), directory.canonicalize())
        && here.starts_with(&data)
    {
        return Err(Error::Inside(data));
    }
    let text = delete(&Files::os(), &directory, &settings, arguments.execute)?;
    if arguments.execute {
        let last_data = LastData::of_host();
        at(last_data.path(), last_data.forget(&Files::os(), &directory))?;
    }
    // A closed stdout does not undo it.
    _ = io::stdout().write_all(text.as_bytes());
    Ok(())
}

/// Returns the data directory, and the settings that `ottla start` would have.
fn locate(arguments: &DeleteDataArguments) -> Result<(PathBuf, StaticConfig), Error> {
    let (file, overrides) = (arguments.file.clone(), arguments.overrides.clone());
    let is_configured = file.is_some() || !overrides.is_empty();
    let settings =
        match start::begin(&StartArguments { file, overrides, ..StartArguments::default() }) {
            Ok(beginning) => beginning.settings,
            Err(error) if is_configured => return Err(Error::Settings(error)),
            // A damaged directory must stay deletable.
            Err(_) => StaticConfig::new(),
        };
    let directory = match &arguments.data_dir {
        Some(directory) => directory.clone(),
        None if is_configured => {
            let mut all: BTreeSet<PathBuf> = secure::log_dirs(&settings).collect();
            all.extend(value(&settings, "metadata.log.dir").map(PathBuf::from));
            all.pop_first().filter(|_| all.is_empty()).ok_or(Error::Ambiguous)?
        }
        // A variable alone does not redirect the deletion.
        None => config::data_dir(|name| std::env::var(name).ok()),
    };
    Ok((directory, settings))
}

fn value<'a>(settings: &'a StaticConfig, name: &str) -> Option<&'a str> {
    settings.get(name).map(str::trim).filter(|it| !it.is_empty())
}

/// Returns the node's part of the configured state directories, which others may share.
fn configured_state(
    files: &Files,
    identity: &Path,
    settings: &StaticConfig,
) -> Result<Vec<PathBuf>, Error> {
    let ids = config::properties::parse(&at(identity, files.read(identity))?).unwrap_or_default();
    let id =
        |name: &str| ids.iter().find(|it| it.name == name).map(|it| it.value.trim().to_owned());
    let mut found = Vec::new();
    if let Some(root) = value(settings, "ksql.streams.state.dir")
        && let Some(cluster) = id("cluster.id").filter(|it| !it.is_empty())
    {
        let mut roots = subdirectories(files, Path::new(root), |it| it.starts_with("tenant-"))?;
        roots.push(PathBuf::from(root));
        for root in roots {
            found.extend(subdirectories(files, &root, |it| {
                it.starts_with(SQL_PREFIX) && it.ends_with(cluster.as_str())
            })?);
        }
    }
    if let Some(root) = value(settings, "iceberg.state.dir")
        && let Some(node_id) = id("node.id")
    {
        let own = format!("iceberg-{node_id}");
        found.extend(subdirectories(files, Path::new(root), |it| it == own)?);
    }
    Ok(found)
}

fn subdirectories(
    files: &Files,
    root: &Path,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<PathBuf>, Error> {
    if !at(root, files.exists(root))? {
        return Ok(Vec::new());
    }
    let entries = at(root, files.read_dir(root))?.into_iter();
    Ok(entries
        .filter(|it| it.is_dir && is_wanted(it.name.as_str()))
        .map(|it| root.join(it.name))
        .collect())
}

fn at<T>(path: &Path, result: io::Result<T>) -> Result<T, Error> {
    result.map_err(|source| Error::Io { path: path.to_owned(), source })
}

/// Returns the report. The directory itself stays, since it may be a mount point.
fn delete(
    files: &Files,
    directory: &Path,
    settings: &StaticConfig,
    execute: bool,
) -> Result<String, Error> {
    let identity = directory.join(IDENTITY);
    if !at(&identity, files.exists(&identity))? {
        return Err(Error::NoData(directory.to_owned()));
    }
    let _lock = files.lock(directory.join(LOCK)).map_err(|error| match error {
        LockError::Io { path, source } => Error::Io { path, source },
        held @ LockError::Held { .. } => Error::Running(held),
    })?;
    let mut entries = at(directory, files.read_dir(directory))?;
    entries.retain(|it| ![IDENTITY, LOCK, "lost+found"].contains(&it.name.as_str()));
    let mut text = format!("{} has:\n{}", directory.display(), describe(&entries));
    let mut doomed = Vec::from_iter(entries.iter().map(|it| (directory.join(&it.name), it.is_dir)));
    let sql = PathBuf::from(format!("{}-sql", directory.to_string_lossy().trim_end_matches('/')));
    if at(&sql, files.exists(&sql))? {
        _ = writeln!(text, "  SQL state: {}", sql.display());
        doomed.push((sql, true));
    }
    for path in configured_state(files, &identity, settings)? {
        _ = writeln!(text, "  State: {}", path.display());
        doomed.push((path, true));
    }
    if !execute {
        return Ok(text + "Nothing has changed; --execute deletes all of this for good.\n");
    }
    // It is the last, so that an interrupted deletion can be repeated.
    doomed.push((identity, false));
    for (path, is_dir) in doomed {
        let removed = if is_dir { files.remove_dir_all(&path) } else { files.remove_file(&path) };
        match removed {
            // A state directory may have been inside an earlier one.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            other => at(&path, other)?,
        }
    }
    Ok(text + "All of this is deleted.\n")
}

fn describe(entries: &[DirEntry]) -> String {
    let (mut topics, mut others) = (BTreeSet::new(), BTreeSet::new());
    for DirEntry { name, is_dir } in entries {
        match name.rsplit_once('-').filter(|it| *is_dir && it.1.parse::<u32>().is_ok()) {
            Some((topic, _)) => topics.insert(topic),
            None => others.insert(name.as_str()),
        };
    }
    let [topics, others] = [topics, others].map(|names| Vec::from_iter(names).join(", "));
    format!("  Topics: {topics}\n  Other files: {others}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_nodes_part_of_a_configured_state_directory_is_deleted() {
        service_config::join();
        let temporary = env::TempDir::new().unwrap();
        let [data, state, file] = ["data", "state", "file"].map(|it| temporary.path().join(it));
        let own = [
            format!("{SQL_PREFIX}default_A"),
            format!("tenant-t/{SQL_PREFIX}default_A"),
            "iceberg-1".to_owned(),
        ];
        let others = [format!("{SQL_PREFIX}default_B"), "A".to_owned(), "iceberg-11".to_owned()];
        for name in own.iter().chain(&others) {
            std::fs::create_dir_all(state.join(name)).unwrap();
        }
        std::fs::create_dir_all(&data).unwrap();
        std::fs::write(data.join(IDENTITY), "version=1\ncluster.id=A\nnode.id=1\n").unwrap();
        let text =
            format!("log.dirs={0}\nksql.streams.state.dir={1}\n", data.display(), state.display());
        std::fs::write(&file, text).unwrap();
        let with = |name: &str| {
            locate(&DeleteDataArguments {
                file: Some(file.clone()),
                overrides: vec![format!("{name}={}", state.display())],
                data_dir: None,
                execute: false,
            })
        };
        assert!(matches!(with("metadata.log.dir"), Err(Error::Ambiguous)));
        let (directory, settings) = with("iceberg.state.dir").unwrap();
        assert_eq!(directory, data);
        delete(&Files::os(), &data, &settings, true).unwrap();
        assert!(own.iter().all(|it| !state.join(it).exists()));
        assert!(others.iter().all(|it| state.join(it).exists()));
    }

    #[test]
    fn it_needs_the_flag_a_nodes_directory_and_a_stopped_node() {
        let (temporary, files) = (env::TempDir::new().unwrap(), Files::os());
        let (data, sql) = (temporary.path().join("data"), temporary.path().join("data-sql"));
        let none = StaticConfig::new();
        let partition = data.join("my-orders-0");
        files.create_dir_all(&partition).unwrap();
        files.create_dir_all(&sql).unwrap();
        assert!(matches!(delete(&files, &data, &none, true), Err(Error::NoData(_))));
        std::fs::write(data.join(IDENTITY), "").unwrap();
        let lock = files.lock(data.join(LOCK)).unwrap();
        assert!(matches!(delete(&files, &data, &none, true), Err(Error::Running(_))));
        drop(lock);
        assert!(delete(&files, &data, &none, false).unwrap().contains("Topics: my-orders\n"));
        assert!(partition.exists() && sql.exists());
        delete(&files, &data, &none, true).unwrap();
        assert!(!partition.exists() && !sql.exists() && !data.join(IDENTITY).exists());
    }
}
