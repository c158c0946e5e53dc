//! Writes an object of any size with bounded memory.

use bytes::BytesMut;

use crate::store::Verb;
use crate::{Error, Store, direct_io};

/// An object that is being written. It appears when [`Upload::finish`] succeeds. Up to the part
/// size it is one plain put.
///
/// After an error, call [`Upload::abort`]: the parts of an upload that is only dropped stay in a
/// bucket until a lifecycle rule removes them.
#[derive(Debug)]
pub struct Upload {
    store: Store,
    key: String,
    part_bytes: usize,
    buffer: BytesMut,
    id: Option<String>,
    tags: Vec<String>,
    sent: u64,
}

impl Upload {
    pub(crate) fn new(store: Store, key: &str) -> Self {
        let (key, buffer, tags) = (key.to_owned(), BytesMut::new(), Vec::new());
        let part_bytes = store.backend.part_bytes();
        Upload { store, key, part_bytes, buffer, id: None, tags, sent: 0 }
    }

    /// Sets the size of parts, and so of the buffer: 16 MiB for a bucket. S3 and GCS need 5 MiB.
    #[must_use]
    pub fn with_part_bytes(self, part_bytes: usize) -> Self {
        Upload { part_bytes: part_bytes.max(1), ..self }
    }

    /// Appends bytes, and sends the parts that they fill.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), Error> {
        while !bytes.is_empty() {
            if self.buffer.len() >= self.part_bytes {
                self.send_part().await?;
            }
            let (now, later) = bytes.split_at(bytes.len().min(self.part_bytes - self.buffer.len()));
            // Only the pages that are written count, and a buffer that grows is copied each time.
            if self.buffer.capacity() == 0 {
                self.buffer = direct_io::buffer(self.part_bytes);
            }
            self.buffer.extend_from_slice(now);
            bytes = later;
        }
        Ok(())
    }

    /// Completes the object, and returns its size. If that fails, the upload is aborted.
    pub async fn finish(mut self) -> Result<u64, Error> {
        let size = self.sent + self.buffer.len() as u64;
        if self.id.is_none() {
            return self.store.put(&self.key, self.buffer.into()).await.map(|()| size);
        }
        let result = self.complete().await;
        if result.is_err() {
            self.abort().await;
        }
        result.map(|()| size)
    }

    /// Discards the parts, if the store can be reached.
    pub async fn abort(self) {
        if let (Some(id), Ok(key)) = (&self.id, self.store.key(&self.key)) {
            let store = self.store.clone().with_attempts(1);
            _ = store.send(Verb::Delete, &key, &|| store.backend.abort(&key, id)).await;
        }
    }

    async fn send_part(&mut self) -> Result<(), Error> {
        let (store, key) = (&self.store, self.store.key(&self.key)?);
        let id = match &self.id {
            Some(id) => id,
            None => {
                let id = store.send(Verb::Write, &key, &|| store.backend.begin(&key)).await?;
                &*self.id.insert(id)
            }
        };
        let body = std::mem::take(&mut self.buffer).freeze();
        let (index, position) = (self.tags.len(), self.sent);
        // Counted before it is sent, so that `complete` notices a part that failed.
        self.sent += body.len() as u64;
        self.tags.push(String::new());
        let part = || store.backend.part(&key, id, index, position, body.clone());
        self.tags[index] = store.send(Verb::Write, &key, &part).await?;
        // New memory would cost a page fault for every 4 KiB.
        self.buffer = body.try_into_mut().unwrap_or_default();
        self.buffer.clear();
        Ok(())
    }

    async fn complete(&mut self) -> Result<(), Error> {
        if !self.buffer.is_empty() {
            self.send_part().await?;
        }
        if self.tags.iter().any(String::is_empty) {
            return Err(Error::invalid(format!("a part of {} was not uploaded", self.key)));
        }
        let (store, key) = (&self.store, self.store.key(&self.key)?);
        let id = self.id.as_deref().unwrap_or_default();
        store.send(Verb::Write, &key, &|| store.backend.complete(&key, id, &self.tags)).await
    }
}
