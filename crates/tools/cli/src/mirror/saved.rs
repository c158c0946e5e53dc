//! The file in which a failover or a reversal saves the records that it removes.

use std::collections::BTreeSet;
use std::io;

use backup::{Passphrase, SavedCipher};
use client_core::Cluster;
use env::{File, Files, OpenOptions};
use kafka_tools::error::Error;
use mirror::SavedRecord;

use crate::Context;
use crate::backup::{failed, note};
use crate::show::counted;

const BUFFER_BYTES: usize = 1 << 20;

/// A file of records, which is created with the first.
pub(super) struct Saved {
    files: Files,
    path: String,
    /// The topics whose records are not saved in clear.
    protected: BTreeSet<String>,
    cipher: SavedCipher,
    file: Option<File>,
    count: u64,
    written: u64,
    buffer: Vec<u8>,
}

impl Saved {
    /// Fails if one of the cluster's `topics` needs a passphrase, so that nothing has changed then.
    pub(super) async fn new(
        cluster: &Cluster,
        path: &str,
        passphrase: Option<Passphrase>,
        topics: &[&str],
    ) -> Result<Self, Error> {
        let protected = backup::protected_topics(cluster).await.map_err(failed)?;
        let cipher = SavedCipher::new(cluster.env(), passphrase);
        // The state of services is left out, and needs none.
        let is_replayed = |topic: &str| {
            system_topics::find(topic).is_none() && !system_topics::jobs::is_of_streams(topic)
        };
        if let Some(topic) = topics.iter().find(|it| protected.contains(**it) && is_replayed(it)) {
            cipher.passphrase_for(topic).map_err(failed)?;
        }
        Ok(Saved {
            files: cluster.env().files().clone(),
            path: path.to_owned(),
            protected,
            cipher,
            file: None,
            count: 0,
            written: 0,
            buffer: Vec::new(),
        })
    }

    pub(super) fn announce(&self, context: &mut Context<'_>) -> Result<(), Error> {
        if self.written == 0 {
            return Ok(());
        }
        let (count, path) = (counted(self.count, "record"), &self.path);
        note(
            context,
            &format!("saved {count} to {path}; to write them again: ottla mirror replay {path}"),
        )
    }

    /// `None` makes the file durable.
    pub(super) fn add(&mut self, record: Option<&SavedRecord>) -> io::Result<()> {
        if let Some(record) = record {
            let mut record = record.clone();
            let line = record.line_mut();
            if self.protected.contains(&line.topic) {
                self.cipher.protect(line).map_err(io::Error::other)?;
            }
            self.create()?;
            serde_json::to_writer(&mut self.buffer, &record)?;
            self.buffer.push(b'\n');
            self.count += 1;
        }
        let Some(file) = &self.file else { return Ok(()) };
        if record.is_none() || self.buffer.len() >= BUFFER_BYTES {
            file.write_all_at(&self.buffer, self.written)?;
            self.written += std::mem::take(&mut self.buffer).len() as u64;
        }
        if record.is_none() { file.sync_all() } else { Ok(()) }
    }

    pub(super) fn create(&mut self) -> io::Result<()> {
        if self.file.is_none() {
            let opened = self.files.open(&self.path, OpenOptions::create_private());
            self.file = Some(opened.map_err(|error| {
                io::Error::other(format!("cannot create {}: {error}", self.path))
            })?);
        }
        Ok(())
    }
}
