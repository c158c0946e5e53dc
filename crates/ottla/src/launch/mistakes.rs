//! Stops a start whose configuration is valid, but would lose data by mistake.

use std::path::Path;

use config::{ServerConfig, StaticConfig};
use env::Files;
use node::StartError;

use crate::launch::mounts::Mounts;
use crate::launch::private_dirs::data_dirs;

/// Apache Kafka's default for `log.dirs`.
const TEMPORARY_DIR: &str = "/tmp/kafka-logs";

pub(super) fn check(files: &Files, config: &ServerConfig) -> Result<(), StartError> {
    find(files, config).into_iter().next().map_or(Ok(()), Err)
}

/// Returns all mistakes, of which a start reports the first.
pub(crate) fn find(files: &Files, config: &ServerConfig) -> Vec<StartError> {
    let mut checks = vec![check_spelling(config), check_log_dirs(files, config)];
    // A node that a test starts inside somebody else's unit is meant to be temporary.
    if std::env::var("SYSTEMD_EXEC_PID").is_ok_and(|pid| pid == std::process::id().to_string()) {
        checks.push(check_private_tmp(&Mounts::read(Path::new("/")), config.static_config()));
    }
    checks.into_iter().filter_map(Result::err).collect()
}

fn check_spelling(config: &ServerConfig) -> Result<(), StartError> {
    let misspelt: Vec<String> = config.misspellings().iter().map(ToString::to_string).collect();
    if misspelt.is_empty() {
        return Ok(());
    }
    let names = misspelt.join(", ");
    Err(StartError::Unsupported(format!("there is no setting {names}; correct or remove it")))
}

/// Apache Kafka's sample files have a `log.dirs` in `/tmp`.
fn check_private_tmp(mounts: &Mounts, settings: &StaticConfig) -> Result<(), StartError> {
    let Some(dir) = data_dirs(settings).find(|dir| mounts.is_in_private_tmp(dir)) else {
        return Ok(());
    };
    Err(StartError::Unsupported(format!(
        "{} is in this unit's PrivateTmp, which systemd deletes at each stop; set log.dirs to \
         another directory, such as /var/lib/ottla",
        dir.display()
    )))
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
    use config::Origin;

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

    #[test]
    fn a_units_private_tmp_is_no_log_directory() {
        let table = "1 0 8:1 / / ro - ext4 /dev/sda1 rw\n\
            2 1 8:1 /tmp/systemd-private-1f-ottla.service-x/tmp /tmp rw shared:5 - ext4 /dev/sda1 rw\n\
            3 2 8:2 / /tmp/disk rw - xfs /dev/sdb rw";
        let mounts = Mounts::parse(Path::new("/"), table);
        let is_accepted =
            |dirs| check_private_tmp(&mounts, &StaticConfig::without_file(dirs)).is_ok();
        assert!(is_accepted("/var/lib/ottla") && is_accepted("/tmp/disk/data"));
        assert!(!is_accepted("/data,/tmp/kraft-combined-logs"));
    }
}
