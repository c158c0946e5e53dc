//! A store as its users see it: a key prefix, a deadline on each request, and retries.

use std::ops::Range;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::{Backoff, Env};
use futures_util::future::{Either, select};
use sorting::SharedSort as _;

use crate::{Backend, Error, ErrorKind, Object, Page, PutMode, Upload};

/// Enough for a part of 8 MiB at 150 kB/s.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
const ATTEMPTS: u32 = 4;
/// The limit of all three cloud services.
const KEY_BYTES_MAX: usize = 1_024;
/// The HTTP client takes responses of up to 64 MiB, so longer ranges take several requests.
const RANGE_BYTES_MAX: u64 = 32 << 20;

type Request<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// How many requests a store and its clones have sent, including retries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Requests {
    /// Puts, and all requests of multipart uploads.
    pub writes: u64,
    pub reads: u64,
    pub lists: u64,
    pub deletes: u64,
}

#[derive(Clone, Copy)]
pub(crate) enum Verb {
    Write,
    Read,
    List,
    Delete,
}

/// The objects below one prefix of a bucket or directory. Cheap to clone.
///
/// A key consists of segments with slashes between them. No segment is empty, `.` or `..`.
#[derive(Clone)]
pub struct Store {
    env: Env,
    pub(crate) backend: Arc<dyn Backend>,
    /// The URL of the backend's root, with a slash at the end.
    root: Arc<str>,
    /// Empty, or with a slash at the end.
    prefix: Arc<str>,
    timeout: Duration,
    attempts: u32,
    requests: Arc<[AtomicU64; 4]>,
}

/// The URL, without options or secrets.
impl std::fmt::Display for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(format!("{}{}", self.root, self.prefix).trim_end_matches('/'))
    }
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Store({self})")
    }
}

impl Store {
    /// `url` names the backend in messages.
    pub fn new(env: &Env, url: &str, backend: Arc<dyn Backend>) -> Self {
        Store {
            env: env.clone(),
            backend,
            root: format!("{}/", url.strip_suffix('/').unwrap_or(url)).into(),
            prefix: "".into(),
            timeout: TIMEOUT,
            attempts: ATTEMPTS,
            requests: Arc::default(),
        }
    }

    /// Returns the objects below `directory`, with keys that are relative to it.
    #[must_use]
    pub fn child(&self, directory: &str) -> Self {
        match directory.trim_matches('/') {
            "" => self.clone(),
            name => Store { prefix: format!("{}{name}/", self.prefix).into(), ..self.clone() },
        }
    }

    /// Sets the deadline of each attempt: 60 s by default, and at most 10 minutes.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Store { timeout, ..self }
    }

    /// Sets how often a request is sent while its errors are transient: 4 times by default.
    #[must_use]
    pub fn with_attempts(self, attempts: u32) -> Self {
        Store { attempts, ..self }
    }

    /// Returns the same store for data that is read rarely, or that the caller caches. In a
    /// directory, reads and multipart uploads then bypass the page cache.
    #[must_use]
    pub fn uncached(&self) -> Self {
        let backend = self.backend.uncached().unwrap_or_else(|| Arc::clone(&self.backend));
        Store { backend, ..self.clone() }
    }

    /// Returns the same store for data that other local users must not read. In a directory, files
    /// then get the mode 600, and directories 700.
    #[must_use]
    pub fn private(&self) -> Self {
        let backend = self.backend.private().unwrap_or_else(|| Arc::clone(&self.backend));
        Store { backend, ..self.clone() }
    }

    /// Returns the same store without its `storage_class`, for objects that are short-lived or read
    /// often. Colder classes bill a minimum duration, and each read.
    #[must_use]
    pub fn in_standard_class(&self) -> Self {
        let backend = self.backend.in_standard_class().unwrap_or_else(|| Arc::clone(&self.backend));
        Store { backend, ..self.clone() }
    }

    pub fn requests(&self) -> Requests {
        let [writes, reads, lists, deletes] =
            self.requests.each_ref().map(|count| count.load(Ordering::Relaxed));
        Requests { writes, reads, lists, deletes }
    }

    pub(crate) fn env(&self) -> &Env {
        &self.env
    }

    /// Writes an object in one request. For more than some megabytes, use [`Store::upload`].
    pub async fn put(&self, key: &str, body: Bytes) -> Result<(), Error> {
        let key = self.key(key)?;
        let put = || self.backend.put(&key, body.clone(), PutMode::Overwrite);
        self.send(Verb::Write, &key, &put).await
    }

    /// Writes an object unless the key has one with other content, which is `AlreadyExists`.
    pub async fn create(&self, key: &str, body: Bytes) -> Result<(), Error> {
        let full = self.key(key)?;
        let put = || self.backend.put(&full, body.clone(), PutMode::Create);
        let mut result = self.send(Verb::Write, &full, &put).await;
        // A write-once bucket may check its policy before the condition.
        if let Err(error @ Error { kind: ErrorKind::Immutable, .. }) = &mut result {
            error.kind = ErrorKind::AlreadyExists;
        }
        match result {
            // An attempt whose response was lost may have written it.
            Err(error) if error.kind == ErrorKind::AlreadyExists => match self.get(key).await {
                Ok(found) if found == body => Ok(()),
                Err(other) if !other.is_not_found() => Err(other),
                _ => Err(error),
            },
            result => result,
        }
    }

    /// Copies an object of at most 64 MiB to an unused key. Azure may finish after its response, and
    /// S3 may fail after its status, so the caller must check the size of the copy.
    pub async fn copy(&self, from: &str, to: &str) -> Result<(), Error> {
        let (from, to) = (self.key(from)?, self.key(to)?);
        match self.send(Verb::Write, &to, &|| self.backend.copy(&from, &to)).await {
            // An attempt whose response was lost has written it.
            Err(error) if error.kind == ErrorKind::Immutable => Ok(()),
            result => result,
        }
    }

    /// Starts to write an object of any size. Sends no request yet.
    pub fn upload(&self, key: &str) -> Upload {
        Upload::new(self.clone(), key)
    }

    /// Reads a whole object, of at most 64 MiB.
    pub async fn get(&self, key: &str) -> Result<Bytes, Error> {
        let key = self.key(key)?;
        self.send(Verb::Read, &key, &|| self.backend.get(&key, None)).await
    }

    /// Reads exactly these bytes. If the object ends before them, that is `Truncated`.
    pub async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, Error> {
        let key = self.key(key)?;
        let mut pieces = Vec::new();
        let mut start = range.start;
        while start < range.end {
            let end = range.end.min(start.saturating_add(RANGE_BYTES_MAX));
            let get = || self.backend.get(&key, Some(start..end));
            let piece = self.send(Verb::Read, &key, &get).await?;
            if piece.len() as u64 != end - start {
                let message = format!("{}{key} ends before byte {end}", self.root);
                return Err(Error::new(ErrorKind::Truncated, message));
            }
            pieces.push(piece);
            start = end;
        }
        Ok(match &*pieces {
            [only] => only.clone(),
            pieces => pieces.concat().into(),
        })
    }

    /// Returns the size of an object.
    pub async fn size(&self, key: &str) -> Result<u64, Error> {
        let key = self.key(key)?;
        self.send(Verb::Read, &key, &|| self.backend.size(&key)).await
    }

    /// Lists all objects below a directory at any depth, sorted by key. `""` lists the store.
    pub async fn list(&self, directory: &str) -> Result<Vec<Object>, Error> {
        let mut page = self.list_page(directory, None).await?;
        let mut objects = page.objects;
        while page.next.is_some() {
            page = self.list_page(directory, page.next).await?;
            objects.append(&mut page.objects);
        }
        objects.shared_sort_by(|a, b| a.key.cmp(&b.key));
        Ok(objects)
    }

    /// Lists up to some thousand objects. `next` is `None`, or comes from the previous page.
    pub async fn list_page(&self, directory: &str, next: Option<String>) -> Result<Page, Error> {
        let prefix = self.child(directory).prefix;
        if let Some(directory) = prefix.strip_suffix('/') {
            check_key(directory)?;
        }
        let list = || self.backend.list(&prefix, next.clone());
        let mut page = self.send(Verb::List, &prefix, &list).await?;
        page.objects.retain(|object| object.key.starts_with(&*prefix));
        for object in &mut page.objects {
            object.key.drain(..self.prefix.len());
        }
        Ok(page)
    }

    /// Deletes an object. Succeeds if there is none.
    pub async fn delete(&self, key: &str) -> Result<(), Error> {
        let key = self.key(key)?;
        match self.send(Verb::Delete, &key, &|| self.backend.delete(&key)).await {
            Err(error) if error.is_not_found() => Ok(()),
            result => result,
        }
    }

    /// Removes the directories that deletes have left empty. Nothing may write below this prefix
    /// meanwhile.
    pub async fn remove_empty_directories(&self) -> Result<(), Error> {
        let directory = self.prefix.trim_end_matches('/');
        check_key(directory)?;
        self.send(Verb::Delete, directory, &|| self.backend.prune(directory)).await
    }

    pub(crate) fn key(&self, key: &str) -> Result<String, Error> {
        let key = format!("{}{key}", self.prefix);
        check_key(&key).map(|()| key)
    }

    pub(crate) async fn send<'a, T>(
        &self,
        verb: Verb,
        key: &str,
        request: &(dyn Fn() -> Request<'a, T> + Sync),
    ) -> Result<T, Error> {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
        let mut attempt = 1;
        loop {
            self.requests[verb as usize].fetch_add(1, Ordering::Relaxed);
            let error = match select(request(), pin!(self.env.sleep(self.timeout))).await {
                Either::Left((Ok(response), _)) => return Ok(response),
                Either::Left((Err(error), _)) => error,
                Either::Right(_) => {
                    let message = format!("no response within {:?}", self.timeout);
                    Error::new(ErrorKind::Timeout, message)
                }
            };
            if !error.is_transient() || attempt >= self.attempts {
                let verb = ["write", "read", "list", "delete"][verb as usize];
                let message = format!("cannot {verb} {}{key}: {error}", self.root);
                return Err(Error::new(error.kind, message));
            }
            attempt += 1;
            self.env.sleep(backoff.next(self.env.random())).await;
        }
    }
}

pub(crate) fn check_key(key: &str) -> Result<(), Error> {
    let is_valid = key.len() <= KEY_BYTES_MAX
        && !key.contains(char::is_control)
        && key.split('/').all(|segment| !matches!(segment, "" | "." | ".."));
    if is_valid {
        Ok(())
    } else {
        Err(Error::invalid(format!(
            "{key:?} is not a valid object key: it has more than {KEY_BYTES_MAX} bytes, a control \
             character, or a segment that is empty, . or .."
        )))
    }
}
