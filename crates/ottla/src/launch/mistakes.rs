//! Stops a start whose configuration is valid, but would lose data by mistake.

use std::path::Path;

use config::ServerConfig;
use env::Files;
use node::StartError;

/// Apache Kafka's default for `log.dirs`.
const TEMPORARY_DIR: &str = "/tmp/kafka-logs";

pub(super) fn check(files: &Files, config: &ServerConfig) -> Result<(), StartError> {
    let misspelt: Vec<String> = config.misspellings().iter().map(ToString::to_string).collect();
    if !misspelt.is_empty() {
        return Err(StartError::Unsupported(format!(
            "there is no setting {}; correct or remove it",
            misspelt.join(", ")
        )));
    }
    check_log_dirs(files, config)
}

/// A reboot empties the default directory, and so does each stop of a unit with `PrivateTmp`. It is
/// used only if it has data, or has been formatted.
fn check_log_dirs(files: &Files, config: &ServerConfig) -> Result<(), StartError> {
    let is_set = |name| config.static_config().get(name).is_some();
    let needs_only_metadata = !config.node.process_roles.broker && is_set("metadata.log.dir");
    if is_set("log.dirs")
        || is_set("log.dir")
        || needs_only_metadata
        || files.exists(Path::new(TEMPORARY_DIR).join("meta.properties")).unwrap_or(true)
    {
        return Ok(());
    }
    Err(StartError::Unsupported(format!(
        "log.dirs is not set, and its default, {TEMPORARY_DIR}, would not survive a reboot; set it \
         to the directory for this node's data"
    )))
}

#[cfg(test)]
mod tests {
    use config::{Origin, StaticConfig};

    use super::*;

    fn checked(files: &Files, settings: &StaticConfig) -> Result<(), String> {
        let config = ServerConfig::new(settings.clone()).unwrap();
        check(files, &config).map_err(|error| error.to_string())
    }

    #[test]
    fn a_misspelt_setting_and_a_missing_directory_stop_the_start() {
        let sim = env::Sim::new(1);
        let host = sim.node("host");
        sim.block_on(async {
            let env = host.start();
            let files = env.files();
            let mut settings = StaticConfig::without_file("/data");
            assert_eq!(checked(files, &settings), Ok(()));
            settings.set("log.retention.hour", "-1", Origin::CommandLine);
            let error = checked(files, &settings).unwrap_err();
            assert!(error.contains("did you mean log.retention.hours?"), "{error}");
            settings.remove("log.retention.hour");
            settings.remove("log.dirs");
            assert!(checked(files, &settings).unwrap_err().contains("log.dirs is not set"));
            files.create_dir_all(TEMPORARY_DIR).unwrap();
            files.write_atomically(Path::new(TEMPORARY_DIR).join("meta.properties"), b"").unwrap();
            assert_eq!(checked(files, &settings), Ok(()));
        });
    }
}
