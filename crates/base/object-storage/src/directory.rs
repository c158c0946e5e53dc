//! A directory as a store: a file per object. It is written aside, synced, and then given its name.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use env::{Env, Files, OpenOptions};

use crate::{Backend, Error, ErrorKind, Object, Page, PutMode, direct_io};

/// Holds the files that are being written. Listings leave it out.
const UPLOADS: &str = ".ottla-uploads";
/// An upload that has not been written to for this long was left by a crash.
const ABANDONED_MS: i64 = 24 * 3_600_000;

#[derive(Clone)]
pub(crate) struct Directory {
    pub(crate) env: Env,
    pub(crate) root: PathBuf,
    /// Whether reads and the parts of uploads use direct I/O.
    pub(crate) is_direct: bool,
    /// Whether only the user of this process may read the objects.
    pub(crate) is_private: bool,
}

impl Directory {
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Directory) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let this = self.clone();
        self.env.blocking(move || work(&this)).await.map_err(|error| classify(&error))
    }

    fn files(&self) -> &Files {
        self.env.files()
    }

    fn aside(&self, upload: &str) -> PathBuf {
        self.root.join(UPLOADS).join(upload)
    }

    /// Like `create_dir_all`, but durable.
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        if self.files().exists(path)? {
            return Ok(());
        }
        let parent = path.parent().ok_or(io::ErrorKind::NotFound)?;
        self.create_dir(parent)?;
        self.files().create_dir_all(path)?;
        if path.starts_with(&self.root) {
            self.close(path);
        }
        self.files().sync_dir(parent)
    }

    /// A shared volume may have no modes, or another owner. New files are private all the same.
    fn close(&self, directory: &Path) {
        if self.is_private {
            _ = self.files().close_dir(directory);
        }
    }

    fn start(&self) -> io::Result<String> {
        let uploads = self.root.join(UPLOADS);
        self.create_dir(&uploads)?;
        let oldest = self.env.clock().wall_ms() - ABANDONED_MS;
        for entry in self.files().read_dir(&uploads)? {
            let path = uploads.join(entry.name);
            if self.files().metadata(&path).is_ok_and(|file| file.modified_ms < oldest) {
                _ = self.files().remove_file(path);
            }
        }
        let id = format!("{:032x}", u128::from_be_bytes(self.env.random().uuid()));
        let options =
            if self.is_private { OpenOptions::create_private() } else { OpenOptions::truncate() };
        self.files().open(self.aside(&id), options)?;
        Ok(id)
    }

    fn write(&self, upload: &str, position: u64, body: &[u8]) -> io::Result<()> {
        self.files().open(self.aside(upload), OpenOptions::write())?.write_all_at(body, position)
    }

    fn write_part(&self, upload: &str, position: u64, body: &[u8]) -> io::Result<()> {
        if !self.is_direct {
            return self.write(upload, position, body);
        }
        let written = direct_io::write(self.files(), &self.aside(upload), position, body)?;
        match &body[written..] {
            [] => Ok(()),
            rest => self.write(upload, position + written as u64, rest),
        }
    }

    fn publish(&self, key: &str, upload: &str, mode: PutMode) -> io::Result<()> {
        let (files, from, to) = (self.files(), self.aside(upload), self.root.join(key));
        let parent = to.parent().unwrap_or(&self.root);
        files.open(&from, OpenOptions::write())?.sync_all()?;
        self.create_dir(parent)?;
        // It may have objects that anybody can read. A root that existed may be a shared directory.
        if parent != self.root {
            self.close(parent);
        }
        match mode {
            PutMode::Overwrite => files.rename(&from, &to)?,
            // Unlike a rename, a link never replaces a file.
            PutMode::Create => files.hard_link(&from, &to)?,
        }
        files.sync_dir(parent)
    }

    fn remove_if_empty(&self, path: &Path) -> io::Result<()> {
        use io::ErrorKind::{DirectoryNotEmpty, NotFound};
        match self.files().remove_dir(path) {
            Err(error) if matches!(error.kind(), DirectoryNotEmpty | NotFound) => Ok(()),
            result => result,
        }
    }

    fn prune_below(&self, path: &Path) -> io::Result<()> {
        let entries = match self.files().read_dir(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        for entry in entries.into_iter().filter(|entry| entry.is_dir) {
            let child = path.join(entry.name);
            self.prune_below(&child)?;
            self.remove_if_empty(&child)?;
        }
        Ok(())
    }

    fn walk(&self, prefix: &str, objects: &mut Vec<Object>) -> io::Result<()> {
        let is_gone = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
        let entries = match self.files().read_dir(self.root.join(prefix)) {
            Err(error) if is_gone(&error) => return Ok(()),
            entries => entries?,
        };
        for entry in entries.into_iter().filter(|entry| entry.name != UPLOADS) {
            let key = format!("{prefix}{}", entry.name);
            if entry.is_dir {
                self.walk(&format!("{key}/"), objects)?;
                continue;
            }
            match self.files().metadata(self.root.join(&key)) {
                Ok(it) => objects.push(Object { key, size: it.len, modified_ms: it.modified_ms }),
                Err(error) if is_gone(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

fn classify(error: &io::Error) -> Error {
    use io::ErrorKind as Io;
    let kind = match error.kind() {
        Io::NotFound => ErrorKind::NotFound,
        Io::AlreadyExists => ErrorKind::AlreadyExists,
        Io::StorageFull | Io::QuotaExceeded => ErrorKind::Full,
        Io::PermissionDenied | Io::ReadOnlyFilesystem => ErrorKind::Denied,
        Io::NotADirectory | Io::IsADirectory | Io::InvalidFilename | Io::Unsupported => {
            ErrorKind::Invalid
        }
        _ => ErrorKind::Unavailable,
    };
    Error::new(kind, format!("{error}{}", advice(error)))
}

/// A systemd unit can write only to directories that it names.
fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem => {
            "; if systemd starts this process, add the directory to ReadWritePaths with `systemctl edit`"
        }
        _ => "",
    }
}

#[async_trait]
impl Backend for Directory {
    async fn put(&self, key: &str, body: Bytes, mode: PutMode) -> Result<(), Error> {
        let key = key.to_owned();
        self.run(move |this| {
            let id = this.start()?;
            let result = this.write(&id, 0, &body).and_then(|()| this.publish(&key, &id, mode));
            _ = this.files().remove_file(this.aside(&id));
            result
        })
        .await
    }

    async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        let path = self.root.join(key);
        self.run(move |this| {
            let file = this.files().open(&path, OpenOptions::read())?;
            let Range { start, end } = range.unwrap_or(0..u64::MAX);
            let end = end.min(file.len()?).max(start);
            if this.is_direct
                && let Some(bytes) = direct_io::read(this.files(), &path, start..end)?
            {
                return Ok(bytes);
            }
            let mut bytes = vec![0; (end - start) as usize];
            file.read_exact_at(&mut bytes, start)?;
            Ok(bytes.into())
        })
        .await
    }

    /// No file is changed in place, so a link is a copy.
    async fn copy(&self, from: &str, to: &str) -> Result<(), Error> {
        let (from, to) = (self.root.join(from), self.root.join(to));
        self.run(move |this| {
            let parent = to.parent().unwrap_or(&this.root);
            this.create_dir(parent)?;
            this.files().hard_link(&from, &to)?;
            this.files().sync_dir(parent)
        })
        .await
    }

    async fn size(&self, key: &str) -> Result<u64, Error> {
        let path = self.root.join(key);
        self.run(move |this| match this.files().metadata(path)? {
            found if found.is_dir => Err(io::ErrorKind::NotFound.into()),
            found => Ok(found.len),
        })
        .await
    }

    async fn list(&self, prefix: &str, _: Option<String>) -> Result<Page, Error> {
        let prefix = prefix.to_owned();
        self.run(move |this| {
            let mut objects = Vec::new();
            this.walk(&prefix, &mut objects).map(|()| Page { objects, next: None })
        })
        .await
    }

    async fn delete(&self, key: &str) -> Result<(), Error> {
        let path = self.root.join(key);
        self.run(move |this| {
            this.files().remove_file(&path)?;
            this.files().sync_dir(path.parent().unwrap_or(&this.root))
        })
        .await
    }

    async fn prune(&self, prefix: &str) -> Result<(), Error> {
        let (path, depth) = (self.root.join(prefix), prefix.split('/').count());
        self.run(move |this| {
            this.prune_below(&path)?;
            path.ancestors().take(depth).try_for_each(|it| this.remove_if_empty(it))
        })
        .await
    }

    fn uncached(&self) -> Option<Arc<dyn Backend>> {
        Some(Arc::new(Directory { is_direct: true, ..self.clone() }))
    }

    fn private(&self) -> Option<Arc<dyn Backend>> {
        Some(Arc::new(Directory { is_private: true, ..self.clone() }))
    }

    /// Small enough to stay in the processor's cache until it is written. A direct write waits for
    /// the device, so it is larger.
    fn part_bytes(&self) -> usize {
        if self.is_direct { 4 << 20 } else { 1 << 20 }
    }

    async fn begin(&self, _: &str) -> Result<String, Error> {
        self.run(Directory::start).await
    }

    async fn part(
        &self,
        _: &str,
        upload: &str,
        index: usize,
        position: u64,
        body: Bytes,
    ) -> Result<String, Error> {
        let upload = upload.to_owned();
        self.run(move |this| this.write_part(&upload, position, &body)).await?;
        Ok(index.to_string())
    }

    async fn complete(&self, key: &str, upload: &str, _: &[String]) -> Result<(), Error> {
        let (key, upload) = (key.to_owned(), upload.to_owned());
        self.run(move |this| this.publish(&key, &upload, PutMode::Overwrite)).await
    }

    async fn abort(&self, _: &str, upload: &str) -> Result<(), Error> {
        let path = self.aside(upload);
        self.run(move |this| this.files().remove_file(path)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_only_directory_names_the_setting_of_systemd() {
        let error = classify(&io::ErrorKind::ReadOnlyFilesystem.into());
        assert_eq!(error.kind, ErrorKind::Denied);
        assert!(error.message.contains("ReadWritePaths"), "{error}");
    }
}
