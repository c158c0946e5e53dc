//! Temporary credentials of an IAM role, from STS's `AssumeRole`, which `object_store` lacks.

use std::sync::Arc;

use async_trait::async_trait;
use env::Env;
use object_store::CredentialProvider;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use object_store::client::{HttpError, HttpService as _};
use parking_lot::Mutex;
use web::url::encode;

use super::failure::{Failure, element};
use super::signer::{Payload, sign};
use super::transport::{Transport, failed};

/// Credentials are renewed this long before they expire.
const MARGIN_MS: i64 = 300_000;

#[derive(Clone, Debug)]
pub struct Role {
    pub arn: String,
    pub session_name: String,
    pub external_id: Option<String>,
    pub duration_seconds: i64,
    pub endpoint: String,
    pub region: String,
}

#[derive(Debug)]
pub(super) struct AssumeRole {
    pub(super) env: Env,
    pub(super) transport: Transport,
    pub(super) role: Role,
    /// The credentials that may assume the role.
    pub(super) source: AwsCredentialProvider,
    /// With their expiry in milliseconds since 1970.
    pub(super) cached: Mutex<Option<(Arc<AwsCredential>, i64)>>,
}

impl AssumeRole {
    async fn fetch(&self) -> Result<(Arc<AwsCredential>, i64), HttpError> {
        let Role { arn, session_name, external_id, duration_seconds, endpoint, region } =
            &self.role;
        let mut form = format!(
            "Action=AssumeRole&Version=2011-06-15&RoleArn={}&RoleSessionName={}&DurationSeconds={}",
            encode(arn),
            encode(session_name),
            duration_seconds
        );
        if let Some(id) = external_id {
            form.push_str(&format!("&ExternalId={}", encode(id)));
        }
        let request = hyper::Request::post(format!("{endpoint}/"))
            .header("content-type", "application/x-www-form-urlencoded");
        let mut request = request.body(form.into()).map_err(failed)?;
        sign(&mut request, &self.source, "sts", region, Payload::Signed).await?;
        let (head, body) = self.transport.call(request).await?.into_parts();
        let xml = String::from_utf8_lossy(&body.bytes().await?).into_owned();
        if !head.status.is_success() {
            return Err(failed(Failure::response(head.status, &xml)));
        }
        let field = |name| element(&xml, name).ok_or_else(|| failed(format!("STS sent no {name}")));
        let expiry: jiff::Timestamp = field("Expiration")?.parse().map_err(failed)?;
        let credential = AwsCredential {
            key_id: field("AccessKeyId")?,
            secret_key: field("SecretAccessKey")?,
            token: Some(field("SessionToken")?),
        };
        Ok((Arc::new(credential), expiry.as_millisecond()))
    }
}

#[async_trait]
impl CredentialProvider for AssumeRole {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let cached = self.cached.lock().clone();
        if let Some((credential, expiry)) = cached
            && self.env.clock().wall_ms() + MARGIN_MS < expiry
        {
            return Ok(credential);
        }
        let generic =
            |error| object_store::Error::Generic { store: "STS", source: Box::new(error) };
        let (credential, expiry) = self.fetch().await.map_err(generic)?;
        let renewed = Some((Arc::clone(&credential), expiry));
        *self.cached.lock() = renewed;
        Ok(credential)
    }
}
