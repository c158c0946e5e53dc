//! Keeps a node's data directories from the other users of its host.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use config::StaticConfig;
use log::meta_properties::META_PROPERTIES_FILE;

use crate::launch::secure;

const GROUP: u32 = 0o070;
const OTHERS: u32 = 0o007;
/// Marks a directory that a group shares on purpose, such as a pod's `fsGroup`.
const SETGID: u32 = 0o2000;
/// Marks a directory that users share on purpose, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// The log directories, and that of the metadata log.
pub(super) fn data_dirs(settings: &StaticConfig) -> impl Iterator<Item = PathBuf> {
    let metadata = settings.get("metadata.log.dir").map(str::trim).filter(|it| !it.is_empty());
    secure::log_dirs(settings).chain(metadata.map(PathBuf::from))
}

/// Creates the missing data directories with mode 700, before the node puts anything into them.
pub(super) fn create(settings: &StaticConfig) {
    for dir in data_dirs(settings) {
        // The node tries again, and reports why it cannot.
        _ = create_durably(&dir);
    }
}

/// Creates a directory with mode 700, so that a power cut does not remove it.
pub(super) fn create_durably(dir: &Path) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let missing: Vec<&Path> = dir.ancestors().take_while(|it| !it.exists()).collect();
    // Others may need the parents.
    dir.parent().map_or(Ok(()), fs::create_dir_all)?;
    DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
    let mut parents = missing.iter().filter_map(|it| it.parent());
    parents.try_for_each(|parent| File::open(parent)?.sync_all())
}

/// Gives mode 700 to the data directories that every user can access. Access for the group alone is
/// somebody's choice, and stays. Call it once the node has accepted the directories: a mistyped
/// `log.dirs` may name one that others need.
pub(super) fn restrict(settings: &StaticConfig) {
    for dir in data_dirs(settings).filter(|dir| dir.join(META_PROPERTIES_FILE).exists()) {
        if let Err(error) = restrict_one(&dir) {
            let dir = dir.display();
            tracing::warn!("other users can read {dir} ({error}); its owner can run chmod 700");
        }
    }
}

fn restrict_one(dir: &Path) -> io::Result<()> {
    let mode = fs::metadata(dir)?.permissions().mode();
    if mode & OTHERS == 0 || mode & STICKY != 0 {
        return Ok(());
    }
    let removed = if mode & SETGID == 0 { GROUP | OTHERS } else { OTHERS };
    fs::set_permissions(dir, Permissions::from_mode(mode & !removed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_nodes_own_directories_become_private() {
        let root = env::TempDir::new().unwrap();
        let cases = [
            ("open", 0o755, 0o700),
            ("group", 0o750, 0o750),
            ("volume", 0o2775, 0o770),
            ("shared", 0o1777, 0o1777),
            ("foreign", 0o755, 0o755),
        ];
        let mut list = root.path().join("new/data").display().to_string();
        for (name, before, _) in cases {
            let dir = root.path().join(name);
            fs::create_dir(&dir).unwrap();
            fs::set_permissions(&dir, Permissions::from_mode(before)).unwrap();
            if name != "foreign" {
                fs::write(dir.join(META_PROPERTIES_FILE), "").unwrap();
            }
            list = format!("{list},{}", dir.display());
        }
        let settings = StaticConfig::without_file(&list);
        create(&settings);
        restrict(&settings);
        for (name, _, after) in cases.into_iter().chain([("new/data", 0, 0o700)]) {
            let mode = fs::metadata(root.path().join(name)).unwrap().permissions().mode();
            assert_eq!(mode & 0o1777, after, "{name}");
        }
    }
}
