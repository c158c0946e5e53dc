//! `ottla doctor`: checks the configuration that `ottla start` would use, and a running node.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use cli::doctor::{self, DoctorOptions};
use config::ServerConfig;
use env::{Env, Files};
use node::{StartError, member, refusals, settings};
use object_storage::Store;

use crate::launch::start::{self, StartArguments};
use crate::launch::{container, exposure, mistakes, secure};
use crate::services::backups;

/// Finds problems in a configuration, on this machine and in a running node, and suggests
/// solutions.
///
/// Without a file, it checks the configuration that `ottla start` would use, or in the image that of
/// the container. The exit code is 1 if it finds a serious problem, such as one that stops the start.
///
/// A node on this machine is checked with its own inter-broker credentials. Another cluster is
/// checked only if `--server`, OTTLA_SERVER, `--config` or `--profile` names it.
///
/// Example: ottla doctor server.properties
#[derive(Debug, Args)]
pub struct DoctorArguments {
    /// The server.properties of the node.
    pub file: Option<PathBuf>,
    /// Overrides a property of the file, as for `ottla start`.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    pub overrides: Vec<String>,
    /// The `--listen` that the node is started with.
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<String>,
    /// The node is started with `--insecure`.
    #[arg(long)]
    pub insecure: bool,
    #[command(flatten)]
    pub options: DoctorOptions,
}

/// Runs the command.
pub fn run(arguments: &DoctorArguments) -> ExitCode {
    let start = StartArguments {
        file: arguments.file.clone(),
        overrides: arguments.overrides.clone(),
        listen: arguments.listen.clone(),
        insecure: arguments.insecure,
        ..StartArguments::default()
    };
    let is_default = start.file.is_none() && start.overrides.is_empty() && start.listen.is_none();
    let mut stops: Vec<StartError> = Vec::new();
    let beginning = is_default.then(container::begin_in_image).flatten().unwrap_or_else(|| {
        start::begin(&start).inspect(|it| stops.extend(exposure::predict(&start, it)))
    });
    let mut cluster_id = None;
    let (mut login, mut dropped) = (None, None);
    let configuration = beginning.and_then(|mut beginning| {
        stops.extend(member::check_mounted(&Files::os(), &beginning.settings).err());
        cluster_id = beginning.cluster_id;
        if let Some(chosen) = &beginning.security {
            let checked = secure::guard::check_dropped(&Files::os(), &beginning.settings);
            dropped = checked.err().map(|error| error.to_string());
            secure::inspect(&Files::os(), &mut beginning.settings, chosen)?;
        }
        let configuration = ServerConfig::new(beginning.settings)?;
        stops.extend(mistakes::find(&Files::os(), &configuration));
        refusals::check(&configuration)?;
        login = Some(settings::to_brokers(&configuration)?);
        Ok(configuration)
    });
    let configuration = configuration.map_err(|error| error.to_string());
    let mut options = arguments.options.clone();
    options.is_default_configuration = is_default;
    let stops = Vec::from_iter(stops.iter().map(StartError::to_string));
    doctor::run(&options, configuration, &stops, cluster_id.as_deref(), login, stores, dropped)
}

fn stores(env: &Env, config: &ServerConfig) -> Vec<(&'static str, Result<Store, String>)> {
    let tiered = node::tiered::open_store(env, config);
    let stores = [("tiered storage", tiered), ("backup", backups::open_store(env, config))];
    let named = |(area, store): (_, Result<Option<Store>, StartError>)| {
        Some((area, store.map_err(|error| error.to_string()).transpose()?))
    };
    stores.into_iter().filter_map(named).collect()
}
