//! A bucket of S3, or of anything that speaks its protocol.

use std::time::Duration;

use bytes::Bytes;
use connector::Error;
use connector_io::{Http, Method, Request, Response, TlsSettings, Unreachable, encode};
use env::Env;

use crate::sign::{self, Credentials, Signed};
use crate::time::EpochMillis;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// Where a bucket is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BucketLocation {
    /// Of connections with TLS, if there is to be any.
    pub(crate) tls: Option<TlsSettings>,
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Begins with a slash, or is empty: the bucket, if its name is not part of the host.
    pub(crate) base: String,
    pub(crate) bucket: String,
    pub(crate) region: String,
}

/// A connection to a bucket.
#[derive(Debug)]
pub(crate) struct Store {
    env: Env,
    location: BucketLocation,
    credentials: Option<Credentials>,
    http: Http,
}

/// What became of a write that must not replace anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Written {
    Yes,
    /// There is an object with this name.
    Exists,
}

/// When an object may be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    Always,
    /// Nothing has this name.
    IfNew,
    /// What has this name is this version.
    IfVersion(String),
}

impl Condition {
    fn header(&self) -> Option<(String, String)> {
        match self {
            Condition::Always => None,
            Condition::IfNew => Some(("if-none-match".to_owned(), "*".to_owned())),
            Condition::IfVersion(tag) => Some(("if-match".to_owned(), tag.clone())),
        }
    }
}

impl Store {
    pub(crate) fn new(
        env: &Env,
        location: BucketLocation,
        credentials: Option<Credentials>,
    ) -> Result<Self, Error> {
        let http =
            Http::new(env, (&location.host, location.port), location.tls.as_ref(), REQUEST_TIMEOUT);
        let http = http.map_err(|error| Error::Failed(error.to_string()))?;
        Ok(Store { env: env.clone(), location, credentials, http })
    }

    /// Connects, so that a test can tell this from a refusal.
    pub(crate) async fn connect(&mut self) -> Result<(), Unreachable> {
        self.http.connect().await
    }

    /// Sends a request; `key` is empty for the bucket itself.
    pub(crate) async fn send(
        &mut self,
        method: Method,
        key: &str,
        query: &[(&str, String)],
        headers: &[(String, String)],
        body: Bytes,
    ) -> Result<Response, Unreachable> {
        let path = format!("{}/{}", self.location.base, encode(key, b"/"));
        let host = self.http.host_header();
        let headers = match &self.credentials {
            Some(credentials) => {
                let signed = Signed {
                    method: &method,
                    path: &path,
                    query,
                    host: &host,
                    headers,
                    body: &body,
                };
                let now = EpochMillis::of_ms(self.env.clock().wall_ms());
                sign::headers(&signed, credentials, &self.location.region, now)
            }
            None => headers.to_vec(),
        };
        let query = sign::query(query);
        let target = if query.is_empty() { path } else { format!("{path}?{query}") };
        self.http.send(&Request { method, target, headers, body }).await
    }

    async fn ask(
        &mut self,
        method: Method,
        key: &str,
        query: &[(&str, String)],
        headers: &[(String, String)],
        body: Bytes,
    ) -> Result<Response, Error> {
        let response = self.send(method, key, query, headers, body).await;
        response.map_err(|error| Error::Retry(error.to_string()))
    }

    /// Writes a whole object.
    pub(crate) async fn put(
        &mut self,
        key: &str,
        headers: &[(String, String)],
        body: Bytes,
        condition: &Condition,
    ) -> Result<Written, Error> {
        let headers: Vec<_> = headers.iter().cloned().chain(condition.header()).collect();
        let response = self.ask(Method::PUT, key, &[], &headers, body).await?;
        self.written(key, &response)
    }

    fn written(&self, key: &str, response: &Response) -> Result<Written, Error> {
        match response.status {
            412 => Ok(Written::Exists),
            // Some answer with an error after they began to answer with success.
            200..300 if !contains(&response.body, "<Error>") => Ok(Written::Yes),
            _ => Err(self.refused(&format!("writing {key}"), response)),
        }
    }

    /// Returns the tag of an object; `None` if there is none.
    pub(crate) async fn head(&mut self, key: &str) -> Result<Option<String>, Error> {
        let response = self.ask(Method::HEAD, key, &[], &[], Bytes::new()).await?;
        match response.status {
            404 => Ok(None),
            200..300 => Ok(Some(response.header("etag").unwrap_or_default().to_owned())),
            _ => Err(self.refused(&format!("reading the metadata of {key}"), &response)),
        }
    }

    /// Begins an object that comes in parts, and returns its id.
    pub(crate) async fn begin(
        &mut self,
        key: &str,
        headers: &[(String, String)],
    ) -> Result<String, Error> {
        let query = [("uploads", String::new())];
        let response = self.ask(Method::POST, key, &query, headers, Bytes::new()).await?;
        let id = element(&response.body, "UploadId").filter(|_| response.is_success());
        id.ok_or_else(|| self.refused(&format!("starting the upload of {key}"), &response))
    }

    /// Writes a part, counted from 1, and returns its tag.
    pub(crate) async fn part(
        &mut self,
        key: &str,
        upload: &str,
        number: usize,
        body: Bytes,
    ) -> Result<String, Error> {
        let query = [("partNumber", number.to_string()), ("uploadId", upload.to_owned())];
        let response = self.ask(Method::PUT, key, &query, &[], body).await?;
        let tag = response.header("etag").filter(|_| response.is_success()).map(str::to_owned);
        tag.ok_or_else(|| self.refused(&format!("uploading part {number} of {key}"), &response))
    }

    /// Makes an object of its parts.
    pub(crate) async fn complete(
        &mut self,
        key: &str,
        upload: &str,
        tags: &[String],
        condition: &Condition,
    ) -> Result<Written, Error> {
        let parts = tags.iter().enumerate().map(|(at, tag)| {
            let tag = tag.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;");
            format!("<Part><PartNumber>{}</PartNumber><ETag>{tag}</ETag></Part>", at + 1)
        });
        let parts: String = parts.collect();
        let body = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        let query = [("uploadId", upload.to_owned())];
        let headers: Vec<_> = condition.header().into_iter().collect();
        let response = self.ask(Method::POST, key, &query, &headers, body.into()).await?;
        self.written(key, &response)
    }

    /// Forgets the parts of an object that will not be. Returns whether the server has heard it.
    pub(crate) async fn abort(&mut self, key: &str, upload: &str) -> bool {
        let query = [("uploadId", upload.to_owned())];
        let aborted = self.ask(Method::DELETE, key, &query, &[], Bytes::new()).await;
        if let Err(error) = &aborted {
            tracing::warn!(key, %error, "cannot abort an upload; its parts remain in the bucket");
        }
        aborted.is_ok()
    }

    /// Says what a refusal means, and whether it may pass.
    pub(crate) fn refused(&self, what: &str, response: &Response) -> Error {
        let code = element(&response.body, "Code").unwrap_or_default();
        let message = element(&response.body, "Message").unwrap_or_default();
        let bucket = &self.location.bucket;
        let text = match (response.status, code.as_str()) {
            (_, "NoSuchBucket") => format!("bucket {bucket} does not exist; create it"),
            (301 | 307 | 400, _)
                if code.contains("Redirect") || code.contains("AuthorizationHeader") =>
            {
                format!("bucket {bucket} is not in region {}: {message}", self.location.region)
            }
            (_, "SignatureDoesNotMatch") => "the secret access key is incorrect".to_owned(),
            (_, "InvalidAccessKeyId") => "the access key ID is unknown".to_owned(),
            (401 | 403, _) => format!(
                "access denied when {what}: the user needs s3:PutObject and \
                 s3:AbortMultipartUpload on {bucket} ({code} {message})"
            ),
            (status, _) => format!("{what}: S3 returned {status} {code} {message}"),
        };
        match response.status {
            408 | 409 | 429 | 500.. => Error::Retry(text),
            _ => Error::Failed(text),
        }
    }
}

fn contains(body: &[u8], text: &str) -> bool {
    body.windows(text.len()).any(|part| part == text.as_bytes())
}

/// Finds the text of the first element with this name. Answers of S3 have no attributes there.
pub(crate) fn element(xml: &[u8], name: &str) -> Option<String> {
    let text = std::str::from_utf8(xml).ok()?;
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    let (value, _) = rest.split_once(&format!("</{name}>"))?;
    let plain = value.replace("&quot;", "\"").replace("&lt;", "<").replace("&gt;", ">");
    Some(plain.replace("&amp;", "&"))
}
