//! A cloud bucket as the backend of a store.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::list::PaginatedListOptions;
use object_store::multipart::PartId;
use object_store::path::Path;
use object_store::{Attribute, Attributes, CopyOptions, GetOptions};

use super::{Bucket, Failure};
use crate::{Backend, Error, ErrorKind, Object, Page, PutMode};

impl Bucket {
    fn error(&self, failure: &Failure) -> Error {
        let kind = match (failure.status, failure.code.as_str()) {
            (429, _) | (_, "SlowDown" | "ServerBusy") => ErrorKind::Throttled,
            (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => ErrorKind::Full,
            _ if failure.is_transient() => ErrorKind::Unavailable,
            _ if failure.is_wrong_credentials() => ErrorKind::Denied,
            _ if failure.is_missing_bucket() => ErrorKind::Invalid,
            _ if failure.is_immutable() => ErrorKind::Immutable,
            (403, _) => ErrorKind::Denied,
            (404, _) => ErrorKind::NotFound,
            (412, _) | (_, "BlobAlreadyExists") => ErrorKind::AlreadyExists,
            (416, _) => ErrorKind::Truncated,
            // A response that cannot be parsed, because it was cut off.
            (0, _) | (200, "") => ErrorKind::Unavailable,
            _ => ErrorKind::Invalid,
        };
        Error::new(kind, self.diagnose(failure).unwrap_or_else(|| failure.to_string()))
    }

    fn failed(&self, error: &object_store::Error) -> Error {
        self.error(&Failure::of(error))
    }

    fn checked(&self, key: &str) -> Result<Path, Error> {
        self.location().path(key).map_err(Error::invalid)
    }
}

#[async_trait]
impl Backend for Bucket {
    async fn put(&self, key: &str, body: Bytes, mode: PutMode) -> Result<(), Error> {
        let mode = match mode {
            PutMode::Overwrite => object_store::PutMode::Overwrite,
            PutMode::Create => object_store::PutMode::Create,
        };
        Bucket::put(self, key, &self.attributes, body, mode).await.map_err(|it| self.error(&it))
    }

    async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        let options = GetOptions { range: range.map(Into::into), ..GetOptions::default() };
        let found = self.backends.plain.get_opts(&self.checked(key)?, options).await;
        found.map_err(|it| self.failed(&it))?.bytes().await.map_err(|it| self.failed(&it))
    }

    async fn copy(&self, from: &str, to: &str) -> Result<(), Error> {
        if !self.copies_with_attributes {
            let body = Backend::get(self, from, None).await?;
            return Backend::put(self, to, body, PutMode::Overwrite).await;
        }
        let (from, to) = (self.checked(from)?, self.checked(to)?);
        let copied = self.backends.plain.copy_opts(&from, &to, CopyOptions::default()).await;
        copied.map_err(|it| self.failed(&it))
    }

    async fn size(&self, key: &str) -> Result<u64, Error> {
        let options = GetOptions { head: true, ..GetOptions::default() };
        let found = self.backends.plain.get_opts(&self.checked(key)?, options).await;
        found.map(|found| found.meta.size).map_err(|it| self.failed(&it))
    }

    async fn list(&self, prefix: &str, next: Option<String>) -> Result<Page, Error> {
        let options = PaginatedListOptions { page_token: next, ..PaginatedListOptions::default() };
        let prefix = Some(prefix).filter(|prefix| !prefix.is_empty());
        let page = self.backends.plain.list_paginated(prefix, options).await;
        let page = page.map_err(|it| self.failed(&it))?;
        let objects = page.result.objects.into_iter().map(|found| Object {
            key: found.location.into(),
            size: found.size,
            modified_ms: found.last_modified.timestamp_millis(),
        });
        Ok(Page { objects: objects.collect(), next: page.page_token })
    }

    async fn delete(&self, key: &str) -> Result<(), Error> {
        let paths = stream::iter([Ok(self.checked(key)?)]).boxed();
        match self.backends.plain.delete_stream(paths).try_next().await {
            Ok(_) => Ok(()),
            // Azure reports it inside the response to a batch.
            Err(error @ object_store::Error::NotFound { .. }) => match Failure::of(&error) {
                failure if failure.is_missing_bucket() => Err(self.error(&failure)),
                _ => Ok(()),
            },
            Err(error) => Err(self.failed(&error)),
        }
    }

    fn in_standard_class(&self) -> Option<Arc<dyn Backend>> {
        if self.attributes.is_empty() {
            return None;
        }
        // It is named, since a GCS bucket can have another default.
        let attributes = Attributes::from_iter([(Attribute::StorageClass, "STANDARD")]);
        Some(Arc::new(self.with_attributes(attributes)))
    }

    async fn begin(&self, key: &str) -> Result<String, Error> {
        Bucket::begin(self, key, &self.attributes).await.map_err(|it| self.error(&it))
    }

    async fn part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        _: u64,
        body: Bytes,
    ) -> Result<String, Error> {
        let part = Bucket::part(self, key, &upload.to_owned(), index, body).await;
        part.map(|part| part.content_id).map_err(|it| self.error(&it))
    }

    async fn complete(&self, key: &str, upload: &str, tags: &[String]) -> Result<(), Error> {
        let parts: Vec<_> = tags.iter().map(|tag| PartId { content_id: tag.clone() }).collect();
        let result = Bucket::complete(self, key, &upload.to_owned(), &parts, false).await;
        result.map_err(|it| self.error(&it))
    }

    async fn abort(&self, key: &str, upload: &str) -> Result<(), Error> {
        Bucket::abort(self, key, &upload.to_owned()).await.map_err(|it| self.error(&it))
    }
}
