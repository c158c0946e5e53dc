//! One object on its way into the bucket.

use bytes::Bytes;
use connector::{Error, Refused, SinkRecord};
use md5::{Digest, Md5};
use object_storage::cloud::{Bucket, Failure, Head};
use object_store::multipart::PartId;
use object_store::{Attribute, Attributes, PutMode, UpdateVersion};

use crate::conditions::Conditions;
use crate::format::Writer;
use crate::names::Group;
use crate::origin::Origin;
use crate::settings::{Config, Output};
use crate::store::explain;

const NOT_ABORTED: &str = "cannot abort an upload; its parts remain in the bucket";
/// How often other writers may change an object between a HEAD and the write that depends on it.
const ATTEMPTS_MAX: usize = 4;

/// An object that is being made. Whatever fails can be tried again: bytes are kept until the
/// server has them.
pub(crate) struct Object {
    name: String,
    /// `None` if names follow from keys, so that records replace each other on purpose.
    origin: Option<Origin>,
    /// The name that it takes if an object of another origin has the usual one.
    other_name: Option<String>,
    attributes: Attributes,
    pub(crate) writer: Box<dyn Writer>,
    ended: bool,
    /// Bytes that were taken from the writer, and that the server does not have yet.
    unsent: Bytes,
    upload: Option<Upload>,
}

/// A multipart upload.
struct Upload {
    id: String,
    parts: Vec<PartId>,
    bytes: u64,
    /// Whether the key is known to have been free when the upload began.
    was_free: bool,
}

impl Object {
    pub(crate) fn new(
        group: &Group,
        first: &SinkRecord,
        writer: Box<dyn Writer>,
        output: &Output,
        config: &Config,
    ) -> Result<Self, Refused> {
        let (naming, extension) = (&config.naming, &output.extension);
        let name = naming.name(group, first.offset, extension);
        config.location.path(&name).map_err(Refused)?;
        let origin = (!naming.keeps_last()).then(|| Origin::of(first));
        let other_name = origin
            .as_ref()
            .map(|it| naming.name_with_suffix(group, first.offset, &it.suffix(), extension));
        let mut attributes = Attributes::new();
        origin.iter().for_each(|origin| origin.add_to(&mut attributes));
        attributes.insert(Attribute::ContentType, output.format.content_type().into());
        if let Some(encoding) = &config.content_encoding {
            attributes.insert(Attribute::ContentEncoding, encoding.clone().into());
        }
        let unsent = Bytes::new();
        Ok(Object {
            name,
            origin,
            other_name,
            attributes,
            writer,
            ended: false,
            unsent,
            upload: None,
        })
    }

    /// Whether an object under the usual name has other records. Only this origin has the other name.
    fn is_taken(&self, head: &Head) -> bool {
        self.other_name.is_some() && self.origin.as_ref().is_some_and(|it| it.differs_from(head))
    }

    /// Takes the other name if the usual one is taken, and returns what the bucket has under its name.
    /// `is_whole` says that the unsent bytes are the whole object.
    async fn choose_name(&mut self, store: &Bucket, is_whole: bool) -> Result<Head, Failure> {
        let head = store.head(&self.name).await?;
        let is_repeat = |origin: &Origin| is_whole && origin.is_stored_as(&head, &self.unsent);
        let is_taken = self.is_taken(&head) && !self.origin.as_ref().is_some_and(is_repeat);
        let Some(other) = self.other_name.take_if(|_| is_taken) else { return Ok(head) };
        tracing::warn!(
            "{} has records of another topic, or of a former one; writing {other}",
            self.name
        );
        self.name = other;
        store.head(&self.name).await
    }

    /// The bytes that are ready and not yet sent.
    pub(crate) fn buffered(&mut self) -> usize {
        self.unsent.len() + self.writer.ready()
    }

    pub(crate) fn memory(&mut self) -> usize {
        self.buffered() + self.writer.working_memory()
    }

    fn take_from_writer(&mut self) {
        match self.writer.take() {
            taken if taken.is_empty() => {}
            taken if self.unsent.is_empty() => self.unsent = taken.into(),
            taken => self.unsent = [&self.unsent[..], &taken].concat().into(),
        }
    }

    /// Sends all complete parts. Some stores require that all but the last have the same size.
    pub(crate) async fn advance(&mut self, store: &Bucket, config: &Config) -> Result<(), Error> {
        while self.buffered() >= config.part_bytes {
            self.take_from_writer();
            let sent = self.send_part(store, config, config.part_bytes).await;
            sent.map_err(|failure| explain(store, &self.name, &failure))?;
        }
        Ok(())
    }

    async fn send_part(
        &mut self,
        store: &Bucket,
        config: &Config,
        length: usize,
    ) -> Result<(), Failure> {
        let upload = match self.upload.take() {
            Some(upload) => upload,
            None => {
                let was_free = self.choose_name(store, false).await? == Head::Missing
                    && config.conditions.are_required();
                let id = store.begin(&self.name, &self.attributes).await?;
                Upload { id, parts: Vec::new(), bytes: 0, was_free }
            }
        };
        let upload = self.upload.insert(upload);
        let body = self.unsent.slice(..length);
        upload.parts.push(store.part(&self.name, &upload.id, upload.parts.len(), body).await?);
        upload.bytes += length as u64;
        // A copy, so that the rest does not keep the whole part in memory.
        self.unsent = Bytes::copy_from_slice(&self.unsent[length..]);
        Ok(())
    }

    /// Ends the object and makes it visible. The task has had the partition since `assigned_ms`.
    pub(crate) async fn finish(
        &mut self,
        store: &Bucket,
        config: &Config,
        assigned_ms: i64,
    ) -> Result<(), Error> {
        if !self.ended {
            self.writer.end().map_err(Error::Failed)?;
            self.ended = true;
        }
        self.advance(store, config).await?;
        self.take_from_writer();
        if self.upload.is_some() && !self.unsent.is_empty() {
            let sent = self.send_part(store, config, self.unsent.len()).await;
            sent.map_err(|failure| explain(store, &self.name, &failure))?;
        }
        let result = match &self.upload {
            Some(upload) if !upload.was_free && self.origin.is_some() => {
                let found = complete_if_free(store, &self.name, upload, &config.conditions).await;
                let found = found.map_err(|failure| explain(store, &self.name, &failure))?;
                let Some(head) = found else { return Ok(()) };
                if self.is_taken(&head) {
                    return Err(second_writer(&self.name));
                }
                replace(store, &self.name, upload, &head, assigned_ms).await
            }
            Some(upload) => complete(store, &self.name, upload).await,
            None if config.conditions.are_required() => {
                self.put_conditionally(store, assigned_ms).await
            }
            None if self.origin.is_none() => self.put(store, PutMode::Overwrite).await,
            None => self.put_after_check(store, &config.conditions, assigned_ms).await,
        };
        result.map_err(|failure| match &self.name {
            name if failure.is_precondition() => second_writer(name),
            name if failure.code == "NoSuchUpload" => Error::Failed(format!(
                "the store has dropped the upload of {name}; restart the task to write its \
                 records again"
            )),
            name => explain(store, name, &failure),
        })
    }

    async fn put(&mut self, store: &Bucket, mode: PutMode) -> Result<(), Failure> {
        store.put(&self.name, &self.attributes, self.unsent.clone(), mode).await
    }

    /// Decides by what the bucket has, and writes on the condition that this has not changed.
    async fn put_after_check(
        &mut self,
        store: &Bucket,
        conditions: &Conditions,
        assigned_ms: i64,
    ) -> Result<(), Failure> {
        let mut head = self.choose_name(store, true).await?;
        let mut attempts = 0;
        while !is_superseded(&self.name, &head, self.unsent.len() as u64, assigned_ms) {
            let Some(condition) = conditions.after(&head) else {
                return self.put(store, PutMode::Overwrite).await;
            };
            attempts += 1;
            let failure = match self.put(store, condition).await {
                Err(it) if conditions.may_have_caused(&it) && attempts < ATTEMPTS_MAX => it,
                result => return result.inspect(|()| conditions.note_success()),
            };
            let name = self.name.clone();
            let now = self.choose_name(store, true).await?;
            if name == self.name && now == head {
                // The condition held, so the store has not understood it.
                self.put(store, PutMode::Overwrite).await?;
                conditions.note_rejection(&failure);
                break;
            }
            head = now;
        }
        Ok(())
    }

    async fn put_conditionally(&mut self, store: &Bucket, assigned_ms: i64) -> Result<(), Failure> {
        let failure = match self.put(store, PutMode::Create).await {
            // Some servers refuse before they have read the body, and then the response is lost.
            Err(failure) if failure.is_precondition() || failure.is_transient() => failure,
            result => return result,
        };
        // An object of the same origin is what a task wrote before it could commit its offsets. If its
        // records differ, they are in this object or in a later one.
        let head = self.choose_name(store, true).await?;
        let (name, body) = (&self.name, &self.unsent);
        let mode = match head {
            Head::Found { e_tag: Some(tag), .. }
                if tag.trim_matches('"') == hex::encode(Md5::digest(body)) =>
            {
                return Ok(());
            }
            head if is_superseded(name, &head, body.len() as u64, assigned_ms) => return Ok(()),
            Head::Found { e_tag: e_tag @ Some(_), .. } => {
                tracing::info!(object = name, "overwriting an object of uncommitted records");
                PutMode::Update(UpdateVersion { e_tag, version: None })
            }
            Head::Missing if failure.is_precondition() => PutMode::Create,
            Head::Unknown if failure.is_precondition() || failure.status == 0 => {
                tracing::warn!(object = name, "overwriting an object whose origin cannot be read");
                PutMode::Overwrite
            }
            _ if failure.is_precondition() => PutMode::Overwrite,
            _ => return Err(failure),
        };
        self.put(store, mode).await
    }

    /// Aborts the upload, if there is one. Returns `false` if the store is unavailable.
    pub(crate) async fn abandon(&mut self, store: &Bucket) -> bool {
        let Some(upload) = self.upload.take() else { return true };
        let Err(failure) = store.abort(&self.name, &upload.id).await else { return true };
        let (object, error) = (&self.name, &failure.message);
        tracing::warn!(object, error, "{NOT_ABORTED}");
        !failure.is_transient()
    }
}

/// Whether the bucket has a longer object that was written since the task got the partition.
///
/// A task that hung may not know yet that another has taken over. That one's object begins with the
/// same record, so if it is longer, it has all of this task's records, and committed ones too.
fn is_superseded(name: &str, head: &Head, bytes: u64, assigned_ms: i64) -> bool {
    let is_longer = matches!(
        *head,
        Head::Found { size, modified_ms, .. } if modified_ms >= assigned_ms && size > bytes
    );
    if is_longer {
        tracing::warn!(object = name, "keeping a longer object that another task has written");
    }
    is_longer
}

fn second_writer(name: &str) -> Error {
    Error::Failed(format!(
        "another writer is also writing {name}; check whether a second connector uses the same \
         bucket and prefix, or a transform gives two topics one name, and restart the task"
    ))
}

/// Completes an upload on the condition that its name is free. If that is not done, it returns what
/// the bucket has under the name.
async fn complete_if_free(
    store: &Bucket,
    name: &str,
    upload: &Upload,
    conditions: &Conditions,
) -> Result<Option<Head>, Failure> {
    let head = store.head(name).await?;
    if !matches!(conditions.after(&head), Some(PutMode::Create)) {
        return Ok(Some(head));
    }
    match store.complete(name, &upload.id, &upload.parts, true).await {
        Err(failure) if conditions.may_have_caused(&failure) => store.head(name).await.map(Some),
        result => result.inspect(|()| conditions.note_success()).map(|()| None),
    }
}

/// Completes an upload over an existing object, unless that supersedes it.
async fn replace(
    store: &Bucket,
    name: &str,
    upload: &Upload,
    head: &Head,
    assigned_ms: i64,
) -> Result<(), Failure> {
    if !is_superseded(name, head, upload.bytes, assigned_ms) {
        return complete(store, name, upload).await;
    }
    if let Err(Failure { message: error, .. }) = store.abort(name, &upload.id).await {
        tracing::warn!(object = name, error, "{NOT_ABORTED}");
    }
    Ok(())
}

async fn complete(store: &Bucket, name: &str, upload: &Upload) -> Result<(), Failure> {
    let failure = match store.complete(name, &upload.id, &upload.parts, upload.was_free).await {
        Err(failure) if failure.is_precondition() || failure.code == "NoSuchUpload" => failure,
        result => return result,
    };
    // An earlier attempt may have succeeded without a response.
    let Head::Found { e_tag, size, .. } = store.head(name).await? else { return Err(failure) };
    let is_ours = e_tag.is_some_and(|tag| tag.trim_matches('"') == tag_of_parts(&upload.parts))
        // The tag of an encrypted object cannot be predicted.
        || upload.was_free && size == upload.bytes && !failure.is_precondition();
    if is_ours { Ok(()) } else { Err(failure) }
}

/// The tag that S3 gives to an object of parts.
fn tag_of_parts(parts: &[PartId]) -> String {
    let mut hash = Md5::new();
    for part in parts {
        let digits = part.content_id.trim_matches('"').as_bytes();
        let digit = |digit: u8| char::from(digit).to_digit(16).unwrap_or(0) as u8;
        let bytes = digits.as_chunks().0.iter().map(|&[high, low]| digit(high) << 4 | digit(low));
        hash.update(bytes.collect::<Vec<u8>>());
    }
    format!("{}-{}", hex::encode(hash.finalize()), parts.len())
}
