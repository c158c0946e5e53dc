//! Adds to S3 requests what `object_store` has no option for, and then signs them: canned ACLs,
//! checksums, conditional completion of uploads, the storage class of copies, and keys that its
//! `Path` cannot hold.

use std::fmt::Write as _;

use async_trait::async_trait;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use hyper::Method;
use hyper::http::request::Parts;
use md5::{Digest as _, Md5};
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientOptions, HeaderValue};

use super::failure::NoCredentials;
use super::object_checksum::{CRC32C_HEADER, Checksums, ObjectChecksum};
use super::part_checksum::PartChecksum;
use super::transport::{Transport, collect, failed};

/// A private-use character. In a `Path` it stands for `%`, or with `--` for an empty segment.
const ESCAPE: char = '\u{E000}';
const ESCAPE_IN_URL: &str = "%EE%80%80";

/// Escapes the empty segments and control characters of a key. [`Signer`] restores them.
pub(super) fn escape(key: &str) -> String {
    let segment = |segment: &str| {
        let mut escaped = if segment.is_empty() { format!("{ESCAPE}--") } else { String::new() };
        for character in segment.chars() {
            if character.is_ascii_control() || character == ESCAPE {
                for byte in character.to_string().bytes() {
                    _ = write!(escaped, "{ESCAPE}{byte:02X}");
                }
            } else {
                escaped.push(character);
            }
        }
        escaped
    };
    key.split('/').map(segment).collect::<Vec<_>>().join("/")
}

#[derive(Clone, Debug)]
pub(super) struct Signer {
    pub(super) transport: Transport,
    /// Without any, requests are not signed.
    pub(super) credentials: Option<AwsCredentialProvider>,
    pub(super) region: String,
    pub(super) acl: Option<&'static str>,
    /// The storage class of server-side copies, which is otherwise `STANDARD`.
    pub(super) copy_class: Option<&'static str>,
    /// Whether an upload completes only if no object has its key.
    pub(super) completes_if_new: bool,
    pub(super) object_checksum: ObjectChecksum,
    pub(super) part_checksum: PartChecksum,
}

/// Whether a signature covers the SHA-256 of the body.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Payload {
    Signed,
    Unsigned,
}

impl Signer {
    async fn send(
        &self,
        mut head: Parts,
        body: Bytes,
        checksums: Checksums,
    ) -> Result<HttpResponse, HttpError> {
        if checksums.has_md5 {
            // Object Lock requires a checksum, and this is the one that all servers know.
            let digest = BASE64_STANDARD.encode(Md5::digest(&body));
            head.headers.insert("content-md5", digest.try_into().map_err(failed)?);
        }
        let mut payload = Payload::Signed;
        if let Some(crc32c) = checksums.crc32c {
            head.headers.insert(CRC32C_HEADER, crc32c.try_into().map_err(failed)?);
            // A CRC detects accidents only. Without TLS, the signature has to prevent tampering.
            if is_https(&head) {
                payload = Payload::Unsigned;
            }
        }
        let mut request = HttpRequest::from_parts(head, body.into());
        if let Some(provider) = &self.credentials {
            sign(&mut request, provider, "s3", &self.region, payload).await?;
        }
        self.transport.call(request).await
    }
}

#[async_trait]
impl HttpService for Signer {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (mut head, body) = request.into_parts();
        let body = collect(body).await?;
        let url = head.uri.to_string().replace(&format!("{ESCAPE_IN_URL}--"), "");
        head.uri = url.replace(ESCAPE_IN_URL, "%").parse().map_err(failed)?;
        let has_upload = head.uri.query().is_some_and(|query| query.contains("uploadId="));
        let creates = !has_upload && matches!(head.method, Method::PUT | Method::POST);
        let completes = has_upload && head.method == Method::POST;
        if let Some(acl) = self.acl.filter(|_| creates) {
            head.headers.insert("x-amz-acl", HeaderValue::from_static(acl));
        }
        let copies = creates && head.headers.contains_key("x-amz-copy-source");
        if let Some(class) = self.copy_class.filter(|_| copies) {
            head.headers.insert("x-amz-storage-class", HeaderValue::from_static(class));
        }
        if completes && self.completes_if_new {
            head.headers.insert("if-none-match", HeaderValue::from_static("*"));
        }
        // Not every S3-compatible server verifies the signed SHA-256, so TLS is required too.
        let is_protected = self.credentials.is_some() && is_https(&head);
        let send = |checksums| self.send(head.clone(), body.clone(), checksums);
        let send_without_crc32c = |has_md5| send(Checksums::without_crc32c(has_md5));
        if head.method != Method::PUT {
            send_without_crc32c(false).await
        } else if !has_upload {
            self.object_checksum.send(&body, send).await
        } else if is_protected {
            self.part_checksum.send(send_without_crc32c).await
        } else {
            send_without_crc32c(true).await
        }
    }
}

fn is_https(head: &Parts) -> bool {
    head.uri.scheme_str() == Some("https")
}

pub(super) async fn sign(
    request: &mut HttpRequest,
    provider: &AwsCredentialProvider,
    service: &str,
    region: &str,
    payload: Payload,
) -> Result<(), HttpError> {
    let credential = provider.get_credential().await.map_err(|it| failed(NoCredentials(it)))?;
    // The authorizer would panic.
    let sent = [Some(&credential.key_id), credential.token.as_ref()];
    if sent.into_iter().flatten().any(|text| !text.bytes().all(|byte| byte.is_ascii_graphic())) {
        return Err(failed("the access key ID or session token contains invalid characters"));
    }
    AwsAuthorizer::new(&credential, service, region)
        .with_sign_payload(payload == Payload::Signed)
        .try_authorize(request, None)
        .map_err(failed)
}

impl HttpConnector for Signer {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}
