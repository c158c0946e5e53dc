//! Takes back what a failed start has written before its node existed.
//!
//! Keys have to exist before the listeners open, and once they do, every later start is a secure one.
//! A start that fails at a taken port must not make that choice.

use std::fs;
use std::path::PathBuf;

use config::StaticConfig;
use env::Files;
use node::member;

use super::guard::LAST_START_FILE;
use super::{CA_FILE, CLIENT_FILE, CLUSTER_FILE, KEY_FILE, folder, secure_folder};
use crate::launch::private_dirs::data_dirs;

/// What a start that makes a directory secure is about to create.
#[derive(Debug)]
pub(crate) struct Leftovers {
    settings: StaticConfig,
    had_run: bool,
    files: Vec<PathBuf>,
    dirs: Vec<PathBuf>,
}

impl Leftovers {
    /// Call it before the start writes anything. `None` if the directory is secure already.
    pub(crate) fn before_start(settings: &StaticConfig) -> Option<Self> {
        let folder = folder(settings).filter(|_| secure_folder(settings).is_none())?;
        let is_missing = |path: &PathBuf| matches!(path.try_exists(), Ok(false));
        // The file that makes the directory secure is the last to go.
        let generated = [KEY_FILE, CA_FILE, CLUSTER_FILE].map(|name| folder.join(name));
        Some(Self {
            settings: settings.clone(),
            had_run: member::has_run(&Files::os(), settings),
            files: generated.into_iter().filter(is_missing).collect(),
            dirs: data_dirs(settings).filter(is_missing).collect(),
        })
    }

    /// Removes it, unless the start has created a node or has served as a secure one.
    pub(crate) fn remove(self) {
        let folder = folder(&self.settings).unwrap_or_default();
        let has_served = [LAST_START_FILE, CLIENT_FILE].iter().any(|it| folder.join(it).exists());
        let has_formatted = !self.had_run && member::has_run(&Files::os(), &self.settings);
        if has_served || has_formatted {
            return;
        }
        // The start may have failed before it wrote them, and its own error is the one to report.
        for file in &self.files {
            _ = fs::remove_file(file);
        }
        for dir in &self.dirs {
            _ = fs::remove_dir(dir);
        }
    }
}
