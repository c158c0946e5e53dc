//! Remembers, outside the log directories, that this host's service has had data.
//!
//! Empty directories cannot tell a first start from a disk that is lost or not mounted, or from a
//! `log.dirs` that was changed. So the package's unit names a file on the root file system, and a
//! node that finds that file and no data forms no new cluster. It may still join one.

use std::io;
use std::path::{Path, PathBuf};

use config::{Origin, StaticConfig};
use env::Files;
use node::member;

use crate::launch::private_dirs::data_dirs;

const VARIABLE: &str = "OTTLA_LAST_DATA_FILE";
/// The variable's value in the package's unit.
const OF_PACKAGE: &str = "/var/lib/ottla-host/last-data";
const BOOTSTRAP: &str = "cluster.bootstrap.enable";

/// A file with the data directories of the last start, one on each line.
#[derive(Debug)]
pub(crate) struct LastData(PathBuf);

impl LastData {
    /// Returns the file of a node that runs as its host's service.
    pub(super) fn of_service() -> Option<Self> {
        std::env::var_os(VARIABLE).filter(|path| !path.is_empty()).map(|path| Self(path.into()))
    }

    /// Returns that file for a command, which runs outside the unit.
    pub(crate) fn of_host() -> Self {
        Self::of_service().unwrap_or_else(|| Self(OF_PACKAGE.into()))
    }

    fn dirs(&self, files: &Files) -> Option<String> {
        String::from_utf8(files.read(&self.0).ok()?).ok()
    }

    /// Forbids a new cluster if the data is gone, unless the settings decide. Returns the reason.
    pub(super) fn guard(&self, files: &Files, settings: &mut StaticConfig) -> Option<String> {
        if settings.get(BOOTSTRAP).is_some() || member::has_run(files, settings) {
            return None;
        }
        let dirs = self.dirs(files)?;
        settings.set(BOOTSTRAP, "false", Origin::BuiltIn);
        Some(format!(
            "this node had its data in {}, but its log directories are empty, so it forms no new \
             cluster. Mount the disk, or correct log.dirs. If the data is lost, join the other \
             nodes, or remove {} to begin a new cluster",
            Vec::from_iter(dirs.lines()).join(" and "),
            self.0.display()
        ))
    }

    /// Records the directories of a node that has started.
    pub(super) fn remember(&self, files: &Files, settings: &StaticConfig) {
        let dirs = data_dirs(settings).filter_map(|dir| std::path::absolute(dir).ok());
        let text = Vec::from_iter(dirs.map(|dir| dir.display().to_string())).join("\n");
        if self.dirs(files).as_ref() != Some(&text)
            && let Err(error) = files.write_atomically(&self.0, text.as_bytes())
        {
            let path = self.0.display();
            tracing::error!("cannot write {path}, so a start cannot notice lost data: {error}");
        }
    }

    /// Allows a new cluster again, if `dir` had the service's data.
    ///
    /// # Errors
    /// The file cannot be removed.
    pub(crate) fn forget(&self, files: &Files, dir: &Path) -> io::Result<()> {
        let dir = std::path::absolute(dir)?;
        let is_named = self.dirs(files).is_some_and(|it| it.lines().any(|it| dir == Path::new(it)));
        if is_named { files.remove_file(&self.0) } else { Ok(()) }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_whose_data_is_gone_forms_no_new_cluster() {
        let env = env::Env::sim(1);
        let files = env.files();
        files.create_dir_all("/data").unwrap();
        files.create_dir_all("/host").unwrap();
        let last = LastData("/host/last-data".into());
        let may_form = |mut settings: StaticConfig| {
            let reason = last.guard(files, &mut settings);
            assert_eq!(reason.is_some(), settings.get(BOOTSTRAP) == Some("false"));
            reason.is_none()
        };
        let usual = StaticConfig::without_file("/data");
        assert!(may_form(usual.clone()));

        files.write_atomically("/data/meta.properties", b"").unwrap();
        last.remember(files, &usual);
        assert!(may_form(usual.clone()));
        assert!(!may_form(StaticConfig::without_file("/mistyped")));
        files.remove_file("/data/meta.properties").unwrap();
        assert!(!may_form(usual.clone()));
        let mut allowed = usual.clone();
        allowed.set(BOOTSTRAP, "true", Origin::CommandLine);
        assert!(may_form(allowed));

        last.forget(files, Path::new("/other")).unwrap();
        assert!(!may_form(usual.clone()));
        last.forget(files, Path::new("/data/")).unwrap();
        assert!(may_form(usual));
    }

    #[test]
    fn the_unit_names_the_file_that_commands_use() {
        let unit = include_str!("../../../../deploy/systemd/ottla.service");
        assert!(unit.contains(&format!("\nEnvironment={VARIABLE}={OF_PACKAGE}\n")));
    }
}
