//! The data key of an encrypted log: found or chosen when the log is loaded, rewrapped later.

use std::io;
use std::path::Path;
use std::sync::Arc;

use encryption::{DataKey, Wanted};
use env::OpenOptions;

use crate::dir::home::Home;
use crate::format::encryption_metadata::{self, ENCRYPTION_METADATA_FILE};
use crate::{Error, Log, LogDir, LogSettings, SegmentFile, SegmentFileName};

/// Attaches the data key to an encrypted log, or to an empty one that is to be encrypted. This must
/// happen before anything reads its segments, which would seem corrupt without the key.
pub(crate) fn attach(home: &Home, settings: &LogSettings) -> Result<(), Error> {
    let (dir, files) = (&home.dir, home.dir.files());
    if settings.encryption_key.is_none() && !*dir.encryption().is_marked() {
        return Ok(());
    }
    let path = home.path().join(ENCRYPTION_METADATA_FILE);
    let key = match files.read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let is_empty = check_plain(home)?;
            let Some(name) = settings.encryption_key.as_ref().filter(|_| is_empty) else {
                return Ok(());
            };
            let key = in_keyring(dir, &home.path(), Wanted::AnyOf(name.clone()))?;
            dir.mark_encrypted(true)?;
            return store(home, key);
        }
        bytes => {
            dir.mark_encrypted(true)?;
            let wrapped = encryption_metadata::decode(&home.checked(&path, bytes)?);
            let wrapped = wrapped.map_err(|malformed| Error::undecryptable(&path, malformed))?;
            let key = in_keyring(dir, &home.path(), Wanted::Wrapped(wrapped))?;
            // A process that was killed may have left the directory entry unsynced.
            if !dir.was_clean() {
                home.checked(&path, files.sync_dir(home.path()))?;
            }
            key
        }
    };
    home.key.store(Some(Arc::new(key)));
    Ok(())
}

fn store(home: &Home, key: DataKey) -> Result<(), Error> {
    home.write_atomically(ENCRYPTION_METADATA_FILE, &encryption_metadata::encode(key.wrapped()))?;
    home.key.store(Some(Arc::new(key)));
    Ok(())
}

pub(crate) fn in_keyring(dir: &LogDir, path: &Path, wanted: Wanted) -> Result<DataKey, Error> {
    dir.encryption().keyring.get(&wanted).map_err(|error| Error::NoKey {
        path: path.to_owned(),
        wanted: Some(Box::new(wanted)),
        reason: error.to_string(),
    })
}

/// Checks that a log without a key file has not lost it. Returns whether the log is empty.
fn check_plain(home: &Home) -> Result<bool, Error> {
    let (files, path) = (home.dir.files(), home.path());
    for entry in home.checked(&path, files.read_dir(&path))? {
        if SegmentFileName::parse(&entry.name).is_none_or(|name| name.file != SegmentFile::Log) {
            continue;
        }
        let segment = path.join(&entry.name);
        let file = home.checked(&segment, files.open(&segment, OpenOptions::read()))?;
        if home.checked(&segment, encryption::is_encrypted(&file))? {
            let reason =
                format!("the log is encrypted, and its {ENCRYPTION_METADATA_FILE} is missing");
            return Err(Error::undecryptable(path, reason));
        }
        if home.checked(&segment, file.len())? > 0 {
            return Ok(false);
        }
    }
    Ok(true)
}

impl Log {
    /// The data key of an encrypted log, in the wrapping that is on the disk.
    pub fn data_key(&self) -> Option<DataKey> {
        self.home().key.load().as_deref().cloned()
    }

    /// Checks that the log is encrypted as `settings` say.
    ///
    /// # Errors
    /// [`Error::NoKey`]: it was written by a broker that ignored `encryption.key`, or the topic has
    /// lost that setting.
    pub fn check_key(&self, settings: &LogSettings) -> Result<(), Error> {
        let key = self.data_key();
        let (has, wanted) = (key.as_ref().map(|it| &it.wrapped().name), &settings.encryption_key);
        if has == wanted.as_ref() {
            return Ok(());
        }
        let describe = |name: Option<&String>| match name {
            Some(name) => format!("encrypted with key {name}"),
            None => "not encrypted".to_owned(),
        };
        let reason =
            format!("the log is {}, but its topic is {}", describe(has), describe(wanted.as_ref()));
        Err(Error::undecryptable(self.path(), reason))
    }

    /// Returns a job that stores the data key in its newest wrapping, if its key was rotated. The
    /// job blocks on disk I/O, and needs no lock.
    pub fn rewrap(&self) -> Option<impl FnOnce() -> Result<(), Error> + use<>> {
        let key = self.data_key().filter(DataKey::is_rotated)?.newest().clone();
        let home = Arc::clone(self.home());
        Some(move || {
            home.check_open()?;
            store(&home, key)
        })
    }
}
