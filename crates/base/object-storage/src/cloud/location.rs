//! Builds a store from where a bucket is and how to authenticate. It knows no setting names.

use std::sync::Arc;
use std::time::Duration;

use env::Env;
use object_store::aws::{AmazonS3Builder, AwsCredential};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder};
use object_store::list::PaginatedListStore;
use object_store::multipart::MultipartStore;
use object_store::path::Path;
use object_store::{BackoffConfig, ObjectStore, RetryConfig, StaticCredentialProvider};
use parking_lot::Mutex;
use web::Proxy;

use super::assume_role::{AssumeRole, Role};
use super::credentials::Source;
use super::object_checksum::ObjectChecksum;
use super::part_checksum::PartChecksum;
use super::signer::{Signer, escape};
use super::tokens::marked;
use super::transport::Transport;

/// The caller retries, and can show the reason meanwhile.
pub(super) const NO_RETRIES: RetryConfig = RetryConfig {
    backoff: BackoffConfig { init_backoff: Duration::ZERO, max_backoff: Duration::ZERO, base: 1.0 },
    max_retries: 0,
    retry_timeout: Duration::ZERO,
};

/// The limit of all three services. Azure counts characters.
const KEY_BYTES_MAX: usize = 1_024;

/// It has no `Debug`, because it holds secrets.
#[derive(Clone)]
pub struct Location {
    /// A URL without a trailing slash. For S3 it includes the bucket.
    pub endpoint: String,
    /// In Azure, the container.
    pub bucket: String,
    pub service: Service,
    pub tls: tls::Settings,
    pub proxy: Option<Proxy>,
}

#[derive(Clone)]
pub enum Service {
    S3(Box<S3>),
    Gcs(GcsCredentials),
    Azure { account: String, secret: AzureSecret },
}

#[derive(Clone)]
pub struct S3 {
    pub region: String,
    pub credentials: Source,
    pub role: Option<Role>,
    pub encryption: Encryption,
    pub acl: Option<&'static str>,
}

/// Server-side encryption.
#[derive(Clone)]
pub enum Encryption {
    BucketDefault,
    /// `AES256`, `aws:kms` or `aws:kms:dsse`, and the ID of a KMS key.
    Managed(&'static str, Option<String>),
    /// SSE-C, with the key in Base64.
    CustomerKey(String),
}

#[derive(Clone)]
pub enum GcsCredentials {
    Anonymous,
    /// The JSON key of a service account.
    Json(String),
    /// The key file of a service account or a user.
    File(String),
    /// gcloud's file, or else the metadata server.
    ApplicationDefault,
}

#[derive(Clone)]
pub enum AzureSecret {
    AccountKey(String),
    SharedAccessSignature(String),
    /// The options of `object_store` for a client secret or a federated token. With neither, it is a
    /// managed identity from the instance metadata service.
    ServicePrincipal(Vec<(AzureConfigKey, String)>),
}

pub(super) trait Backend: ObjectStore + MultipartStore + PaginatedListStore {}

impl<T: ObjectStore + MultipartStore + PaginatedListStore> Backend for T {}

#[derive(Clone)]
pub(super) struct Backends {
    pub(super) plain: Arc<dyn Backend>,
    /// For S3, the same store, but an upload completes only if no object has its key.
    pub(super) if_new: Arc<dyn Backend>,
}

impl Location {
    /// Returns the path of a key. `Err` says why the store cannot have this key.
    pub fn path(&self, key: &str) -> Result<Path, String> {
        if key.len() > KEY_BYTES_MAX {
            return Err(format!("the object name is longer than {KEY_BYTES_MAX} bytes"));
        }
        let (escaped, forbidden) = match self.service {
            Service::S3(_) => (escape(key), "a segment . or .."),
            _ => (key.to_owned(), "a control character, or a segment that is empty, . or .."),
        };
        // Parsing drops a slash at either end.
        let path = Path::parse(&escaped).ok().filter(|path| path.as_ref() == escaped);
        let path = path.filter(|_| !key.is_empty());
        path.ok_or_else(|| format!("the object name {key:?} is empty or has {forbidden}"))
    }

    pub(super) fn transport(&self, env: &Env, timeout: Duration) -> Result<Transport, String> {
        let tls = if self.endpoint.starts_with("https:") {
            tls::Connector::checked(env.files(), self.tls.clone())
        } else {
            Ok(tls::Connector::new(self.tls.clone()))
        };
        Ok(Transport::new(env, tls.map_err(|it| it.to_string())?, self.proxy.clone(), timeout))
    }

    /// Sends no request yet. Only S3 can give server-side copies a storage class.
    pub(super) fn build(
        &self,
        env: &Env,
        transport: &Transport,
        copy_class: Option<&'static str>,
    ) -> object_store::Result<Backends> {
        let plain = match &self.service {
            Service::S3(s3) => return self.s3(env, transport, s3, copy_class),
            Service::Gcs(credentials) => self.gcs(transport, credentials)?,
            Service::Azure { account, secret } => self.azure(transport, account, secret)?,
        };
        Ok(Backends { if_new: Arc::clone(&plain), plain })
    }

    fn s3(
        &self,
        env: &Env,
        transport: &Transport,
        s3: &S3,
        copy_class: Option<&'static str>,
    ) -> object_store::Result<Backends> {
        let credentials = match (s3.credentials.provider(transport)?, s3.role.clone()) {
            (Some(source), Some(role)) => {
                let (env, transport, cached) = (env.clone(), transport.clone(), Mutex::new(None));
                Some(Arc::new(AssumeRole { env, transport, role, source, cached }) as _)
            }
            (credentials, _) => credentials,
        };
        // The signer signs. Without credentials of its own, the store would get a provider for the
        // instance metadata service.
        let unused =
            AwsCredential { key_id: String::new(), secret_key: String::new(), token: None };
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(&self.bucket)
            .with_endpoint(&self.endpoint)
            .with_virtual_hosted_style_request(true)
            .with_credentials(Arc::new(StaticCredentialProvider::new(unused)))
            .with_skip_signature(true)
            .with_config("aws_disable_bulk_delete".parse()?, "true")
            .with_retry(NO_RETRIES);
        match &s3.encryption {
            Encryption::BucketDefault => {}
            Encryption::CustomerKey(key) => builder = builder.with_ssec_encryption(key),
            Encryption::Managed(algorithm, key_id) => {
                builder = builder.with_config("aws_server_side_encryption".parse()?, *algorithm);
                if let Some(key_id) = key_id {
                    builder = builder.with_config("aws_sse_kms_key_id".parse()?, key_id);
                }
            }
        }
        let build = |completes_if_new| -> object_store::Result<Arc<dyn Backend>> {
            let signer = Signer {
                transport: transport.clone(),
                credentials: credentials.clone(),
                region: s3.region.clone(),
                acl: s3.acl,
                copy_class,
                completes_if_new,
                object_checksum: ObjectChecksum::default(),
                part_checksum: PartChecksum::default(),
            };
            Ok(Arc::new(builder.clone().with_http_connector(signer).build()?))
        };
        Ok(Backends { plain: build(false)?, if_new: build(true)? })
    }

    fn gcs(
        &self,
        transport: &Transport,
        credentials: &GcsCredentials,
    ) -> object_store::Result<Arc<dyn Backend>> {
        let builder = GoogleCloudStorageBuilder::new()
            .with_bucket_name(&self.bucket)
            .with_base_url(&self.endpoint)
            // A batch would hide why a delete was refused.
            .with_disable_bulk_delete(true)
            .with_http_connector(transport.clone())
            .with_retry(NO_RETRIES);
        let builder = match credentials {
            GcsCredentials::Anonymous => {
                let unused = StaticCredentialProvider::new(GcpCredential { bearer: String::new() });
                builder.with_credentials(Arc::new(unused)).with_skip_signature(true)
            }
            GcsCredentials::Json(key) => builder.with_service_account_key(key),
            GcsCredentials::File(path) => builder.with_application_credentials(path),
            GcsCredentials::ApplicationDefault => builder,
        };
        let tokens = marked(builder.clone().build()?.credentials());
        Ok(Arc::new(builder.with_credentials(tokens).build()?))
    }

    fn azure(
        &self,
        transport: &Transport,
        account: &str,
        secret: &AzureSecret,
    ) -> object_store::Result<Arc<dyn Backend>> {
        let builder = MicrosoftAzureBuilder::new()
            .with_account(account)
            .with_container_name(&self.bucket)
            .with_endpoint(self.endpoint.clone())
            .with_http_connector(transport.clone())
            .with_retry(NO_RETRIES);
        let builder = match secret {
            AzureSecret::AccountKey(key) => builder.with_access_key(key),
            AzureSecret::SharedAccessSignature(token) => {
                builder.with_config(AzureConfigKey::SasKey, token)
            }
            AzureSecret::ServicePrincipal(options) => options
                .iter()
                .fold(builder, |builder, (key, value)| builder.with_config(*key, value)),
        };
        let tokens = marked(builder.clone().build()?.credentials());
        Ok(Arc::new(builder.with_credentials(tokens).build()?))
    }
}
