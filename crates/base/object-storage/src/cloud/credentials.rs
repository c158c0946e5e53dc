//! Chooses where AWS credentials come from, in the order of the AWS SDKs.
//!
//! The default chain leaves out the instance metadata service: it must be chosen by name.

use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use env::Files;
use object_store::aws::{
    AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider,
};
use object_store::{CredentialProvider, StaticCredentialProvider};

use super::KeyFile;
use super::location::NO_RETRIES;
use super::transport::Transport;

/// The files and environment variables of the process; tests give their own.
#[derive(Clone, Copy)]
pub struct Host<'a> {
    pub files: &'a Files,
    pub variable: &'a (dyn Fn(&str) -> Option<String> + Sync),
}

/// Where credentials come from.
#[derive(Clone, Debug)]
pub enum Source {
    Anonymous,
    Keys(Arc<AwsCredential>),
    Profile(Profile),
    File(Arc<KeyFile>),
    /// A provider of `object_store`, which renews them: its name and its options.
    Service(&'static str, Vec<(Key, String)>),
}

/// A profile of the shared credentials file. It is read for each request, so renewals take effect.
#[derive(Clone, Debug)]
pub struct Profile {
    files: Files,
    path: PathBuf,
    name: String,
}

impl Source {
    /// Reads the class name of a credentials provider of the AWS SDK for Java, version 1 or 2.
    pub fn of_class(class: &str, host: Host<'_>, sts: &str) -> Result<Self, String> {
        let is_sdk = ["com.amazonaws.", "software.amazon."].iter().any(|it| class.starts_with(it));
        let name = class.rsplit('.').next().filter(|_| is_sdk || !class.contains('.'));
        let (found, needs) = match name.unwrap_or(class) {
            "" | "DefaultCredentialsProvider" | "DefaultAWSCredentialsProviderChain" => {
                return Self::default_chain(host, sts);
            }
            "AnonymousCredentialsProvider" => return Ok(Source::Anonymous),
            "InstanceProfileCredentialsProvider" => return host.instance(),
            "EC2ContainerCredentialsProviderWrapper" => {
                return host.container()?.map_or_else(|| host.instance(), Ok);
            }
            "EnvironmentVariableCredentialsProvider" => {
                (host.keys(), "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
            }
            "ProfileCredentialsProvider" => (host.profile()?, "a profile in ~/.aws/credentials"),
            "WebIdentityTokenFileCredentialsProvider" | "WebIdentityTokenCredentialsProvider" => {
                (host.web_identity(sts), "AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN")
            }
            "ContainerCredentialsProvider" => {
                (host.container()?, "the AWS_CONTAINER_CREDENTIALS_* variables")
            }
            _ => return Err(format!("{class} is not supported; custom providers are not loaded")),
        };
        found.ok_or_else(|| format!("{class} needs {needs}"))
    }

    fn default_chain(host: Host<'_>, sts: &str) -> Result<Self, String> {
        if let Some(source) = host.keys().or_else(|| host.web_identity(sts)) {
            return Ok(source);
        }
        match host.profile()? {
            Some(source) => Ok(source),
            None => Ok(host.container()?.unwrap_or(Source::Anonymous)),
        }
    }

    /// What a connection test shows; `None` if requests are not signed.
    pub fn describe(&self) -> Option<String> {
        Some(match self {
            Source::Anonymous => return None,
            Source::Keys(keys) => format!("access key {}", keys.key_id),
            Source::Profile(it) => format!("profile {} of {}", it.name, it.path.display()),
            Source::File(file) => format!("the keys in {}", file.path),
            Source::Service(name, _) => (*name).to_owned(),
        })
    }

    pub(super) fn provider(
        &self,
        transport: &Transport,
    ) -> object_store::Result<Option<AwsCredentialProvider>> {
        Ok(Some(match self {
            Source::Anonymous => return Ok(None),
            Source::Keys(keys) => Arc::new(StaticCredentialProvider::new(AwsCredential {
                key_id: keys.key_id.clone(),
                secret_key: keys.secret_key.clone(),
                token: keys.token.clone(),
            })),
            Source::Profile(profile) => Arc::new(profile.clone()),
            Source::File(file) => Arc::<KeyFile>::clone(file),
            Source::Service(_, options) => {
                // The providers are private, so a store is built for the sake of its provider.
                let mut builder = AmazonS3Builder::new().with_bucket_name("unused");
                for (key, value) in options {
                    builder = builder.with_config(*key, value);
                }
                let builder = builder.with_http_connector(transport.clone()).with_retry(NO_RETRIES);
                Arc::clone(builder.build()?.credentials())
            }
        }))
    }
}

impl Host<'_> {
    pub fn get(self, name: &str) -> Option<String> {
        (self.variable)(name)
    }

    fn keys(self) -> Option<Source> {
        Some(Source::Keys(Arc::new(AwsCredential {
            key_id: self.get("AWS_ACCESS_KEY_ID")?,
            secret_key: self.get("AWS_SECRET_ACCESS_KEY")?,
            token: self.get("AWS_SESSION_TOKEN"),
        })))
    }

    fn web_identity(self, sts: &str) -> Option<Source> {
        let session = self.get("AWS_ROLE_SESSION_NAME").unwrap_or_else(|| "ottla".to_owned());
        let options = vec![
            (Key::WebIdentityTokenFile, self.get("AWS_WEB_IDENTITY_TOKEN_FILE")?),
            (Key::RoleArn, self.get("AWS_ROLE_ARN")?),
            (Key::RoleSessionName, session),
            (Key::StsEndpoint, sts.to_owned()),
        ];
        Some(Source::Service("web identity", options))
    }

    fn container(self) -> Result<Option<Source>, String> {
        const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
        const TOKEN_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";
        if let Some(uri) = self.get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
            let options = vec![(Key::ContainerCredentialsRelativeUri, uri)];
            return Ok(Some(Source::Service("ECS task role", options)));
        }
        let Some(uri) = self.get(FULL_URI) else { return Ok(None) };
        // Without it, `object_store` would go on to the instance metadata service.
        let file = self.get(TOKEN_FILE).ok_or_else(|| format!("{FULL_URI} needs {TOKEN_FILE}"))?;
        let options = vec![
            (Key::ContainerCredentialsFullUri, uri),
            (Key::ContainerAuthorizationTokenFile, file),
        ];
        Ok(Some(Source::Service("EKS Pod Identity", options)))
    }

    fn instance(self) -> Result<Source, String> {
        if self.get("AWS_EC2_METADATA_DISABLED").is_some_and(|it| it.eq_ignore_ascii_case("true")) {
            return Err("AWS_EC2_METADATA_DISABLED forbids the instance profile".to_owned());
        }
        let endpoint = self.get("AWS_EC2_METADATA_SERVICE_ENDPOINT");
        let option =
            endpoint.map(|it| (Key::MetadataEndpoint, it.trim_end_matches('/').to_owned()));
        Ok(Source::Service("EC2 instance profile", option.into_iter().collect()))
    }

    fn profile(self) -> Result<Option<Source>, String> {
        let name = self.profile_name();
        let path = self.file("AWS_SHARED_CREDENTIALS_FILE", "credentials");
        let profile = path.map(|path| Profile { files: self.files.clone(), path, name });
        if let Some(profile) = profile.filter(|profile| profile.read().is_some()) {
            return Ok(Some(Source::Profile(profile)));
        }
        let unsupported = ["role_arn", "credential_process", "sso_session", "sso_start_url"];
        match unsupported.into_iter().find(|name| self.configured(name).is_some()) {
            Some(name) => Err(format!("the AWS profile uses {name}, which is not supported")),
            None => Ok(None),
        }
    }

    /// The region that the AWS tools would use.
    pub fn region(self) -> Option<String> {
        let variable = self.get("AWS_REGION").or_else(|| self.get("AWS_DEFAULT_REGION"));
        variable.or_else(|| self.configured("region"))
    }

    /// An entry of the profile in `~/.aws/config`.
    fn configured(self, name: &str) -> Option<String> {
        let path = self.file("AWS_CONFIG_FILE", "config")?;
        let text = String::from_utf8(self.files.read(path).ok()?).ok()?;
        match self.profile_name() {
            profile if profile == "default" => entry(&text, &profile, name),
            profile => entry(&text, &format!("profile {profile}"), name),
        }
    }

    fn profile_name(self) -> String {
        self.get("AWS_PROFILE").unwrap_or_else(|| "default".to_owned())
    }

    fn file(self, variable: &str, usual: &str) -> Option<PathBuf> {
        match self.get(variable) {
            Some(path) => Some(PathBuf::from(path)),
            None => Some(PathBuf::from(self.get("HOME")?).join(".aws").join(usual)),
        }
    }
}

impl Profile {
    fn read(&self) -> Option<AwsCredential> {
        let text = String::from_utf8(self.files.read(&self.path).ok()?).ok()?;
        let get = |name: &str| entry(&text, &self.name, name);
        Some(AwsCredential {
            key_id: get("aws_access_key_id")?,
            secret_key: get("aws_secret_access_key")?,
            token: get("aws_session_token"),
        })
    }
}

/// The credentials file has lost its profile, probably while it is being rewritten.
#[derive(Debug, thiserror::Error)]
#[error("{} has no keys for profile {}", .0.path.display(), .0.name)]
pub(super) struct ProfileMissing(Profile);

#[async_trait]
impl CredentialProvider for Profile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        self.read().map(Arc::new).ok_or_else(|| object_store::Error::Generic {
            store: "S3",
            source: Box::new(ProfileMissing(self.clone())),
        })
    }
}

/// Finds `name = value` below `[section]`.
fn entry(text: &str, section: &str, name: &str) -> Option<String> {
    let mut here = false;
    for line in text.lines().map(str::trim) {
        if let Some(title) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            here = title.trim() == section;
        } else if here
            && let Some((key, value)) = line.split_once('=')
            && key.trim() == name
        {
            return Some(value.trim().to_owned());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only chooses the source; nothing is requested.
    fn chosen(class: &str, variables: &[(&str, &str)]) -> Result<Option<String>, String> {
        let env = env::Env::sim(1);
        let files = env.files();
        files.create_dir_all("/me/.aws").unwrap();
        let text = b"[default]\naws_access_key_id = A\naws_secret_access_key=S\n[other]\n\
                     aws_access_key_id=B\naws_secret_access_key=T\naws_session_token=U\n";
        files.write_atomically("/me/.aws/credentials", text).unwrap();
        files.write_atomically("/me/.aws/config", b"[profile sso]\nsso_session = a\n").unwrap();
        let variable = |name: &str| {
            variables.iter().find(|(known, _)| *known == name).map(|(_, it)| (*it).to_owned())
        };
        let source = Source::of_class(class, Host { files, variable: &variable }, "http://sts");
        source.map(|source| source.describe())
    }

    #[test]
    fn the_default_chain_has_the_order_of_the_sdks_without_the_instance_profile() {
        let all = [
            ("AWS_ACCESS_KEY_ID", "C"),
            ("AWS_SECRET_ACCESS_KEY", "V"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", "/token"),
            ("AWS_ROLE_ARN", "arn"),
            ("AWS_PROFILE", "other"),
            ("HOME", "/me"),
            ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/role"),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://agent"),
            ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "/token"),
        ];
        for (from, wanted) in [
            (0, Some("access key C")),
            (2, Some("web identity")),
            (4, Some("profile other of /me/.aws/credentials")),
            (5, Some("profile default of /me/.aws/credentials")),
            (6, Some("ECS task role")),
            (7, Some("EKS Pod Identity")),
            (9, None),
        ] {
            let class = "com.amazonaws.auth.DefaultAWSCredentialsProviderChain";
            assert_eq!(chosen(class, &all[from..]).unwrap().as_deref(), wanted);
        }
    }

    #[test]
    fn what_cannot_work_is_an_error() {
        let instance = "software.amazon.awssdk.auth.credentials.InstanceProfileCredentialsProvider";
        assert_eq!(chosen(instance, &[]).unwrap().as_deref(), Some("EC2 instance profile"));
        for (class, variables, reason) in [
            (instance, &[("AWS_EC2_METADATA_DISABLED", "true")][..], "forbids"),
            ("com.example.DefaultCredentialsProvider", &[], "is not supported"),
            ("WebIdentityTokenCredentialsProvider", &[], "needs AWS_WEB_IDENTITY_TOKEN_FILE"),
            ("", &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://agent")], "TOKEN_FILE"),
            ("", &[("HOME", "/me"), ("AWS_PROFILE", "sso")], "uses sso_session"),
        ] {
            let error = chosen(class, variables).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
