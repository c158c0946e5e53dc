//! One object on its way into the bucket.

use bytes::Bytes;
use connector::Error;
use md5::{Digest, Md5};

use crate::format::Writer;
use crate::settings::Config;
use crate::store::{Condition, Store, Written};

/// An object that is being made. Whatever fails can be tried again: bytes are kept until the
/// server has them.
pub(crate) struct Object {
    name: String,
    writer: Box<dyn Writer>,
    ended: bool,
    /// Bytes that were taken from the writer, and that the server does not have yet.
    sending: Option<Bytes>,
    upload: Option<Upload>,
}

/// An object that is sent in parts.
struct Upload {
    id: String,
    tags: Vec<String>,
    condition: Condition,
}

impl Object {
    pub(crate) fn new(name: String, writer: Box<dyn Writer>) -> Self {
        Object { name, writer, ended: false, sending: None, upload: None }
    }

    pub(crate) fn writer(&mut self) -> &mut dyn Writer {
        self.writer.as_mut()
    }

    /// Sends a part if there is enough for one.
    pub(crate) async fn advance(
        &mut self,
        store: &mut Store,
        config: &Config,
    ) -> Result<(), Error> {
        while self.sending.is_some() || self.writer.ready() >= config.part_bytes {
            self.send_part(store, config).await?;
        }
        Ok(())
    }

    async fn send_part(&mut self, store: &mut Store, config: &Config) -> Result<(), Error> {
        let body = match &self.sending {
            Some(body) => body.clone(),
            None => Bytes::from(self.writer.take()),
        };
        self.sending = Some(body.clone());
        let mut upload = match self.upload.take() {
            Some(upload) => upload,
            None => {
                // Parts cannot be compared with what is there, so this is found out first.
                let exists = config.conditional && store.head(&self.name).await?.is_some();
                let condition = match config.conditional && !exists {
                    true => Condition::IfNew,
                    false => Condition::Always,
                };
                let id = store.begin(&self.name, &headers(config)).await?;
                Upload { id, tags: Vec::new(), condition }
            }
        };
        let number = upload.tags.len() + 1;
        let sent = store.part(&self.name, &upload.id, number, body).await;
        let tag = match sent {
            Ok(tag) => tag,
            Err(error) => {
                self.upload = Some(upload);
                return Err(error);
            }
        };
        upload.tags.push(tag);
        self.upload = Some(upload);
        self.sending = None;
        Ok(())
    }

    /// Ends the object and makes it visible.
    pub(crate) async fn finish(&mut self, store: &mut Store, config: &Config) -> Result<(), Error> {
        if !self.ended {
            self.writer.end().map_err(Error::Failed)?;
            self.ended = true;
        }
        if self.upload.is_none()
            && self.sending.is_none()
            && self.writer.ready() < config.part_bytes
        {
            self.sending = Some(Bytes::from(self.writer.take()));
        }
        match (&self.upload, &self.sending) {
            (None, Some(body)) if body.len() < config.part_bytes => {
                let body = body.clone();
                self.put_whole(store, config, body).await
            }
            _ => {
                while self.sending.is_some() || self.writer.ready() > 0 {
                    self.send_part(store, config).await?;
                }
                self.complete(store).await
            }
        }
    }

    async fn put_whole(
        &mut self,
        store: &mut Store,
        config: &Config,
        body: Bytes,
    ) -> Result<(), Error> {
        let headers = headers(config);
        let condition = if config.conditional { Condition::IfNew } else { Condition::Always };
        let written = match store.put(&self.name, &headers, body.clone(), &condition).await {
            // Some servers refuse before they have read everything, and close the connection: then
            // the answer is lost.
            Err(error @ Error::Retry(_)) if config.conditional => {
                match store.head(&self.name).await? {
                    Some(_) => Written::Exists,
                    None => return Err(error),
                }
            }
            written => written?,
        };
        if written == Written::Yes {
            return Ok(());
        }
        // Names follow from offsets, so this is what a task wrote before it could commit them.
        let Some(there) = store.head(&self.name).await? else {
            return Err(Error::Retry(format!("{} was deleted concurrently", self.name)));
        };
        if there.trim_matches('"') == hex(&Md5::digest(&body)) {
            return Ok(());
        }
        // It ended elsewhere, since the settings were others. The offsets of its records are not
        // committed, so they are in this object or in a later one.
        tracing::warn!(object = self.name, "overwriting an object that has different records");
        match store.put(&self.name, &headers, body, &Condition::IfVersion(there)).await? {
            Written::Yes => Ok(()),
            Written::Exists => Err(self.disputed()),
        }
    }

    async fn complete(&mut self, store: &mut Store) -> Result<(), Error> {
        let Some(upload) = &self.upload else { return Ok(()) };
        let done = store.complete(&self.name, &upload.id, &upload.tags, &upload.condition).await?;
        if done == Written::Yes {
            return Ok(());
        }
        let there = store.head(&self.name).await?;
        match there.is_some_and(|tag| tag.trim_matches('"') == tag_of_parts(&upload.tags)) {
            true => Ok(()),
            false => Err(self.disputed()),
        }
    }

    fn disputed(&self) -> Error {
        let name = &self.name;
        Error::Failed(format!(
            "another writer is also writing {name}; check whether a second connector uses the \
             same bucket and prefix"
        ))
    }

    /// Forgets the object. Returns whether the server has heard it, if it had to.
    pub(crate) async fn abandon(&mut self, store: &mut Store) -> bool {
        match self.upload.take() {
            Some(upload) => store.abort(&self.name, &upload.id).await,
            None => true,
        }
    }
}

fn headers(config: &Config) -> Vec<(String, String)> {
    let content = ("content-type".to_owned(), config.format.content_type().to_owned());
    config.headers.iter().cloned().chain([content]).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The tag that S3 gives to an object of parts.
fn tag_of_parts(tags: &[String]) -> String {
    let mut hash = Md5::new();
    for tag in tags {
        let digits = tag.trim_matches('"').as_bytes();
        let digit = |digit: u8| char::from(digit).to_digit(16).unwrap_or(0) as u8;
        let bytes = digits.chunks_exact(2).map(|pair| digit(pair[0]) << 4 | digit(pair[1]));
        hash.update(bytes.collect::<Vec<u8>>());
    }
    format!("{}-{}", hex(&hash.finalize()), tags.len())
}
