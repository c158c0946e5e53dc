//! The history on a broker's disk. These are plain files, which Apache Kafka ignores in a log directory.
//!
//! The cluster and each tenant have one log for people's changes and one for automatic ones, so that
//! none can displace another's entries. A log is a current and an old file. All functions block.

use std::io;
use std::path::{Path, PathBuf};

use env::{Files, OpenOptions};

pub(super) struct HistoryLog {
    pub(super) current: PathBuf,
    old: PathBuf,
    pub(super) file_bytes_max: u64,
}

fn unless_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(T::default()),
        result => result,
    }
}

impl HistoryLog {
    /// `tenant` must be a valid name.
    pub(super) fn new(
        dir: &Path,
        bytes_max: u64,
        tenant: Option<&str>,
        is_automatic: bool,
    ) -> Self {
        let (kind, eighths) = if is_automatic { ("-automatic", 1) } else { ("", 3) };
        let owner = tenant.map(|name| format!("@{name}")).unwrap_or_default();
        let bytes_max = if tenant.is_some() { bytes_max / 4 } else { bytes_max };
        Self {
            current: dir.join(format!("change-history{kind}{owner}")),
            old: dir.join(format!("change-history{kind}{owner}.old")),
            file_bytes_max: bytes_max / 8 * eighths,
        }
    }

    pub(super) fn append(&self, files: &Files, line: &[u8]) -> io::Result<()> {
        let len = unless_missing(files.metadata(&self.current).map(|it| Some(it.len)))?;
        match len {
            Some(len) if len + line.len() as u64 <= self.file_bytes_max => {
                return files.open(&self.current, OpenOptions::write())?.write_all_at(line, len);
            }
            Some(_) => files.rename(&self.current, &self.old)?,
            None => {}
        }
        files.open(&self.current, OpenOptions::create_private())?.write_all_at(line, 0)
    }

    pub(super) fn sync(&self, files: &Files) -> io::Result<()> {
        for path in [&self.old, &self.current] {
            unless_missing(files.open(path, OpenOptions::write()).and_then(|it| it.sync_data()))?;
        }
        self.current.parent().map_or(Ok(()), |dir| files.sync_dir(dir))
    }

    /// Reads the current file first, so that a concurrent rename repeats entries and skips none.
    pub(super) fn read(&self, files: &Files) -> io::Result<Vec<u8>> {
        let current = unless_missing(files.read(&self.current))?;
        Ok([unless_missing(files.read(&self.old))?, current].concat())
    }

    pub(super) fn erase(&self, files: &Files) -> io::Result<()> {
        unless_missing(files.remove_file(&self.old))?;
        unless_missing(files.remove_file(&self.current))
    }
}

#[cfg(test)]
mod tests {
    use change_history::Entry;

    use super::*;

    #[test]
    fn the_oldest_entries_give_way_and_a_torn_one_costs_no_other() {
        let env = env::Env::sim(1);
        let files = env.files();
        files.create_dir_all("/d").unwrap();
        let log = HistoryLog::new(Path::new("/d"), 8_000, None, false);
        for time_ms in 0..100 {
            let line = Entry { time_ms, ..Entry::default() }.encode();
            log.append(files, if time_ms == 98 { &line[..20] } else { &line[..] }).unwrap();
        }
        let bytes = log.read(files).unwrap();
        assert!((3_000..=6_000).contains(&bytes.len()));
        let times: Vec<_> = Entry::decode_all(&bytes).iter().map(|it| it.time_ms).collect();
        assert!(times.ends_with(&[96, 97, 99]), "{times:?}");
    }
}
