//! The requests that every kind of store implements.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::Error;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PutMode {
    Overwrite,
    /// Fails with `AlreadyExists` if an object has the key. Of concurrent writers, one wins.
    Create,
}

/// An entry of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    pub key: String,
    pub size: u64,
    /// By the store's clock, in milliseconds since 1970.
    pub modified_ms: i64,
}

/// A part of a listing.
#[derive(Clone, Debug, Default)]
pub struct Page {
    pub objects: Vec<Object>,
    /// What continues the listing; `None` at its end.
    pub next: Option<String>,
}

/// Each method is one request, without deadline or retry: [`Store`](crate::Store) adds those, and
/// has checked the key.
#[async_trait]
pub trait Backend: Send + Sync {
    async fn put(&self, key: &str, body: Bytes, mode: PutMode) -> Result<(), Error>;

    /// Reads the object, or those bytes of a non-empty range that it has.
    async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes, Error>;

    async fn size(&self, key: &str) -> Result<u64, Error>;

    /// Lists the keys that start with `prefix`, which is empty or ends with a slash.
    async fn list(&self, prefix: &str, next: Option<String>) -> Result<Page, Error>;

    async fn delete(&self, key: &str) -> Result<(), Error>;

    /// Removes the empty directories at, below and above `prefix`. A bucket has none.
    async fn prune(&self, _prefix: &str) -> Result<(), Error> {
        Ok(())
    }

    /// Copies an object to an unused key. Backends override it, so that no bytes are transferred.
    async fn copy(&self, from: &str, to: &str) -> Result<(), Error> {
        let body = self.get(from, None).await?;
        self.put(to, body, PutMode::Overwrite).await
    }

    /// Returns a backend for the same objects that bypasses the page cache, if this one uses it.
    fn uncached(&self) -> Option<Arc<dyn Backend>> {
        None
    }

    /// Returns a backend for the same objects that keeps other local users out, if this one has any.
    fn private(&self) -> Option<Arc<dyn Backend>> {
        None
    }

    /// Returns a backend that writes objects of the standard class, if this one has another class.
    fn in_standard_class(&self) -> Option<Arc<dyn Backend>> {
        None
    }

    /// The size of the parts of an upload. With S3's limit of 10,000 parts, an object can have
    /// 160 GiB.
    fn part_bytes(&self) -> usize {
        16 << 20
    }

    /// Starts a multipart upload, and returns its ID.
    async fn begin(&self, key: &str) -> Result<String, Error>;

    /// Uploads part `index`, counted from 0, which starts at byte `position`. Returns its tag.
    async fn part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        position: u64,
        body: Bytes,
    ) -> Result<String, Error>;

    async fn complete(&self, key: &str, upload: &str, tags: &[String]) -> Result<(), Error>;

    async fn abort(&self, key: &str, upload: &str) -> Result<(), Error>;
}
