//! Recognizes log directories that were copied: each has a file that contains its own birth time.

use std::io;
use std::path::{Path, PathBuf};

use env::{Files, OpenOptions};

use super::Tiering;

const FILE: &str = "remote-store-owner";
const VERSION: &str = "version 1\n";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Provenance {
    Original,
    Copied,
    /// The directory is new, or has not been used with a store by this version.
    Unrecorded,
}

impl Tiering {
    /// Whether a directory is a copy, and none is an original.
    pub(super) async fn runs_on_copy(&self) -> io::Result<bool> {
        let (files, dirs) = (self.env.files().clone(), self.online_dirs());
        let read_all = move || dirs.iter().map(|dir| read(&files, dir)).collect();
        let found: io::Result<Vec<Provenance>> = self.env.blocking(read_all).await;
        let found = found?;
        Ok(found.contains(&Provenance::Copied) && !found.contains(&Provenance::Original))
    }

    /// Marks the directories as originals. A failure only warns, since uploads free a full disk.
    pub(super) async fn record_dirs(&self) {
        let (files, dirs) = (self.env.files().clone(), self.online_dirs());
        let write_all = move || {
            for dir in dirs {
                if read(&files, &dir).ok() != Some(Provenance::Original)
                    && let Err(error) = write(&files, &dir)
                {
                    tracing::warn!("cannot write {}: {error}", dir.join(FILE).display());
                }
            }
        };
        self.env.blocking(write_all).await;
    }

    fn online_dirs(&self) -> Vec<PathBuf> {
        let online = self.dirs.iter().filter(|dir| !dir.is_offline());
        online.map(|dir| dir.path().to_owned()).collect()
    }
}

fn read(files: &Files, dir: &Path) -> io::Result<Provenance> {
    let path = dir.join(FILE);
    let written = match files.read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Provenance::Unrecorded),
        written => written?,
    };
    Ok(if written == content(files, &path)?.as_bytes() {
        Provenance::Original
    } else {
        Provenance::Copied
    })
}

fn write(files: &Files, dir: &Path) -> io::Result<()> {
    let path = dir.join(FILE);
    let temporary = path.with_extension("tmp");
    let file = files.open(&temporary, OpenOptions::truncate())?;
    file.write_all_at(content(files, &temporary)?.as_bytes(), 0)?;
    file.sync_all()?;
    files.rename(&temporary, &path)?;
    files.sync_dir(dir)
}

/// The birth time is 0 on a file system that has none.
fn content(files: &Files, path: &Path) -> io::Result<String> {
    Ok(format!("{VERSION}{}\n", files.metadata(path)?.created_ns.unwrap_or(0)))
}
