//! Makes a store from a URL or from the settings of Aiven's plug-in. No request is sent.
//!
//! Both are first read into options. A cloud's metadata service is asked for credentials only if
//! the options say so.

mod aiven;
mod url;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use object_store::azure::AzureConfigKey;
use web::client::Target;

use crate::cloud::{
    self, AzureConnection, AzureSecret, Bucket, Encryption, GcsCredentials, Host, Location, Role,
    S3, Service, Source,
};
use crate::directory::Directory;
use crate::{Error, Store};

/// Of the HTTP client. The store's own deadline usually comes first.
const TIMEOUT_MAX: Duration = Duration::from_secs(600);

/// The longest session that STS grants to a role that is assumed by another role.
const ROLE_SECONDS: i64 = 3_600;
/// The storage classes whose objects can be read without a restore request.
const S3_CLASSES: &[&str] = &[
    "STANDARD",
    "STANDARD_IA",
    "ONEZONE_IA",
    "INTELLIGENT_TIERING",
    "GLACIER_IR",
    "REDUCED_REDUNDANCY",
];
const GCS_CLASSES: &[&str] = &["STANDARD", "NEARLINE", "COLDLINE", "ARCHIVE"];

/// Looks up an environment variable.
pub type Variables<'a> = &'a (dyn Fn(&str) -> Option<String> + Sync);

/// The variables of this process that are not empty. A simulation has none.
pub fn process_variables(env: &Env) -> impl Fn(&str) -> Option<String> + Send + Sync + use<> {
    let is_sim = env.is_sim();
    move |name| std::env::var(name).ok().filter(|value| !value.is_empty() && !is_sim)
}

#[derive(Default)]
struct S3Options {
    endpoint: Option<String>,
    region: Option<String>,
    path_style: Option<bool>,
    keys: Option<Source>,
    kms_key_id: Option<String>,
    /// The ARN of a role to assume, and its external ID.
    role: Option<(String, Option<String>)>,
    /// The class name of a credentials provider; empty for the default chain.
    provider: String,
}

#[derive(Default)]
struct AzureOptions {
    endpoint: Option<String>,
    account: Option<String>,
    secret: Option<AzureSecret>,
    connection_string: Option<String>,
}

fn directory(env: &Env, path: &str) -> Result<Store, Error> {
    let root = std::path::absolute(PathBuf::from(path));
    let root = root.map_err(|error| Error::invalid(format!("directory {path:?}: {error}")))?;
    let url = format!("file://{}", root.display());
    let directory = Directory { env: env.clone(), root, is_direct: false, is_private: false };
    Ok(Store::new(env, &url, Arc::new(directory)))
}

/// `hint` says how to choose instance credentials.
fn s3(host: Host<'_>, bucket: &str, options: S3Options, hint: &str) -> Result<Location, Error> {
    let region = options.region.or_else(|| host.region()).unwrap_or_else(|| "us-east-1".to_owned());
    check_name("region", &region)?;
    let custom = options.endpoint.or_else(|| host.get("AWS_ENDPOINT_URL_S3"));
    let custom = custom.or_else(|| host.get("AWS_ENDPOINT_URL"));
    // A wildcard certificate does not match a bucket name with dots.
    let path_style = options.path_style.unwrap_or_else(|| custom.is_some() || bucket.contains('.'));
    let server = custom.unwrap_or_else(|| cloud::amazon("s3", &region));
    let endpoint = if path_style {
        format!("{}/{bucket}", endpoint(&server, None)?)
    } else {
        endpoint(&server, Some(bucket))?
    };
    let sts = host.get("AWS_ENDPOINT_URL_STS").unwrap_or_else(|| cloud::amazon("sts", &region));
    let credentials = match options.keys {
        Some(keys) => keys,
        None => Source::of_class(&options.provider, host, &self::endpoint(&sts, None)?)
            .map_err(Error::invalid)?,
    };
    if matches!(credentials, Source::Anonymous) && !options.provider.contains("Anonymous") {
        return Err(Error::invalid(format!(
            "found no AWS credentials for bucket {bucket}: set AWS_ACCESS_KEY_ID and \
             AWS_SECRET_ACCESS_KEY, or for the EC2 instance profile {hint}"
        )));
    }
    let role = match options.role {
        Some(_) if matches!(credentials, Source::Anonymous) => {
            return Err(Error::invalid("role_arn needs credentials that may assume the role"));
        }
        Some((arn, external_id)) => Some(Role {
            arn,
            session_name: host.get("AWS_ROLE_SESSION_NAME").unwrap_or_else(|| "ottla".to_owned()),
            external_id,
            duration_seconds: ROLE_SECONDS,
            endpoint: self::endpoint(&sts, None)?,
            region: region.clone(),
        }),
        None => None,
    };
    let with_key = |id| Encryption::Managed("aws:kms", Some(id));
    let encryption = options.kms_key_id.map_or(Encryption::BucketDefault, with_key);
    let s3 = S3 { region, credentials, role, encryption, acl: None };
    Ok(location(host, endpoint, bucket, Service::S3(Box::new(s3))))
}

fn gcs(
    host: Host<'_>,
    bucket: &str,
    server: Option<String>,
    credentials: Option<GcsCredentials>,
    hint: &str,
) -> Result<Location, Error> {
    let file = host.get("GOOGLE_APPLICATION_CREDENTIALS").map(GcsCredentials::File);
    let credentials = match credentials {
        Some(GcsCredentials::ApplicationDefault) => file.or(credentials),
        given => given.or(file),
    };
    let credentials = credentials.ok_or_else(|| {
        Error::invalid(format!(
            "found no Google credentials for bucket {bucket}: set GOOGLE_APPLICATION_CREDENTIALS, \
             or for the instance's service account {hint}"
        ))
    })?;
    let endpoint = endpoint(server.as_deref().unwrap_or("https://storage.googleapis.com"), None)?;
    Ok(location(host, endpoint, bucket, Service::Gcs(credentials)))
}

fn azure(host: Host<'_>, container: &str, options: AzureOptions) -> Result<Location, Error> {
    let (account, secret, endpoint) = match (&options.connection_string, options.account) {
        (Some(text), _) => {
            let it = AzureConnection::parse(text)
                .map_err(|reason| Error::invalid(format!("the connection string {reason}")))?;
            (it.account.to_owned(), it.secret, endpoint(&it.server, it.subdomain)?)
        }
        (None, account) => {
            let secret = options.secret.or_else(|| service_principal(host));
            let (Some(account), Some(secret)) = (account, secret) else {
                return Err(Error::invalid(format!(
                    "found no Azure credentials for container {container}: it needs a connection \
                     string (AZURE_STORAGE_CONNECTION_STRING), or an account \
                     (AZURE_STORAGE_ACCOUNT) with a key (AZURE_STORAGE_KEY), a SAS token \
                     (AZURE_STORAGE_SAS_TOKEN) or a service principal (AZURE_TENANT_ID, \
                     AZURE_CLIENT_ID and AZURE_CLIENT_SECRET); for a managed identity, use \
                     ?credentials=instance or storage.azure.credentials.default=true"
                )));
            };
            let endpoint = match &options.endpoint {
                Some(url) => endpoint(url, None)?,
                None => endpoint("https://blob.core.windows.net", Some(&account))?,
            };
            (account, secret, endpoint)
        }
    };
    check_name("account name", &account)?;
    Ok(location(host, endpoint, container, Service::Azure { account, secret }))
}

/// The service principal in the variables of Azure's SDKs.
fn service_principal(host: Host<'_>) -> Option<AzureSecret> {
    let option = |key, name| host.get(name).map(|value| (key, value));
    let mut options = vec![
        option(AzureConfigKey::AuthorityId, "AZURE_TENANT_ID")?,
        option(AzureConfigKey::ClientId, "AZURE_CLIENT_ID")?,
        option(AzureConfigKey::ClientSecret, "AZURE_CLIENT_SECRET")
            .or_else(|| option(AzureConfigKey::FederatedTokenFile, "AZURE_FEDERATED_TOKEN_FILE"))?,
    ];
    let authority = option(AzureConfigKey::AuthorityHost, "AZURE_AUTHORITY_HOST");
    options.extend(authority.map(|(key, url)| (key, url.trim_end_matches('/').to_owned())));
    Some(AzureSecret::ServicePrincipal(options))
}

/// The machine's managed identity. The variables are those of Azure's SDKs.
fn managed_identity(host: Host<'_>) -> AzureSecret {
    // Beside a secret, the ID is that of an application and not of an identity.
    let id = host.get("AZURE_CLIENT_ID").filter(|_| service_principal(host).is_none());
    let mut options = Vec::from_iter(id.map(|id| (AzureConfigKey::ClientId, id)));
    if let Some(server) = host.get("AZURE_POD_IDENTITY_AUTHORITY_HOST") {
        let url = format!("{}/metadata/identity/oauth2/token", server.trim_end_matches('/'));
        options.push((AzureConfigKey::MsiEndpoint, url));
    }
    AzureSecret::ServicePrincipal(options)
}

fn location(host: Host<'_>, endpoint: String, bucket: &str, service: Service) -> Location {
    let bundle = host.get("AWS_CA_BUNDLE").filter(|_| matches!(service, Service::S3(_)));
    let tls = tls::Settings::new(|name| match name {
        "ssl.truststore.location" => bundle.clone(),
        "ssl.truststore.type" => bundle.as_ref().map(|_| "PEM".to_owned()),
        _ => None,
    });
    Location { endpoint, bucket: bucket.to_owned(), service, tls, proxy: None }
}

fn connect(env: &Env, location: &Location, storage_class: Option<String>) -> Result<Store, Error> {
    check_name("bucket name", &location.bucket)?;
    let (scheme, classes) = match location.service {
        Service::S3(_) => ("s3", S3_CLASSES),
        Service::Gcs(_) => ("gs", GCS_CLASSES),
        Service::Azure { .. } => ("az", &[][..]),
    };
    let mut chosen = None;
    if let Some(class) = storage_class {
        let Some(known) = classes.iter().find(|it| it.eq_ignore_ascii_case(&class)) else {
            let classes = classes.join(", ");
            return Err(Error::invalid(format!(
                "the storage class {class:?} is not supported; use one of {classes}"
            )));
        };
        chosen = Some(*known);
    }
    let bucket = Bucket::with_storage_class(env, location, TIMEOUT_MAX, chosen);
    let bucket = bucket.map_err(Error::invalid)?;
    Ok(Store::new(env, &format!("{scheme}://{}", location.bucket), Arc::new(bucket)))
}

fn endpoint(url: &str, subdomain: Option<&str>) -> Result<String, Error> {
    let wrong = |reason: &str| Error::invalid(format!("the store's endpoint {reason}"));
    let target = Target::parse(url).ok_or_else(|| wrong("is not an http:// or https:// URL"))?;
    let (scheme, usual) = if target.is_tls { ("https", 443) } else { ("http", 80) };
    let port = Some(target.port).filter(|port| *port != usual);
    cloud::endpoint(scheme, subdomain, &target.host, port, &target.path).map_err(|it| wrong(&it))
}

pub(crate) fn check_name(what: &str, name: &str) -> Result<(), Error> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.bytes().all(is_allowed) && name.bytes().any(|byte| byte.is_ascii_alphanumeric()) {
        Ok(())
    } else {
        Err(Error::invalid(format!("{name:?} is not a valid {what}")))
    }
}

fn boolean(name: &str, text: &str) -> Result<bool, Error> {
    let value = text.to_ascii_lowercase().parse();
    value.map_err(|_| Error::invalid(format!("{name} is {text:?}, but must be true or false")))
}
