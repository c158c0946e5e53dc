//! AWS keys in a Java properties file: `aws.credentials.file` of Aiven's plug-in.

use std::sync::Arc;

use async_trait::async_trait;
use env::Files;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use parking_lot::Mutex;

/// The file is read for each request, so renewals take effect.
#[derive(Debug)]
pub struct KeyFile {
    files: Files,
    pub(super) path: String,
    /// Used while the file is being rewritten.
    last: Mutex<Arc<AwsCredential>>,
}

impl KeyFile {
    pub(crate) fn open(files: &Files, path: String) -> Result<Self, String> {
        let keys = read(files, &path).map_err(|reason| format!("{path}: {reason}"))?;
        Ok(Self { files: files.clone(), path, last: Mutex::new(keys) })
    }
}

fn read(files: &Files, path: &str) -> Result<Arc<AwsCredential>, String> {
    let bytes = files.read(path).map_err(|error| error.to_string())?;
    let properties = config::properties::parse(&bytes).map_err(|error| error.to_string())?;
    let find = |name: &str| properties.iter().rfind(|it| it.name == name);
    let get = |name: &str| {
        let found = find(&format!("rsm.config.storage.{name}")).or_else(|| find(name));
        let value = found.map(|it| it.value.trim().to_owned()).filter(|it| !it.is_empty());
        value.ok_or_else(|| format!("{name} is missing"))
    };
    Ok(Arc::new(AwsCredential {
        key_id: get("aws.access.key.id")?,
        secret_key: get("aws.secret.access.key")?,
        token: get("aws.session.token").ok(),
    }))
}

#[async_trait]
impl CredentialProvider for KeyFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        if let Ok(keys) = read(&self.files, &self.path) {
            *self.last.lock() = keys;
        }
        Ok(Arc::clone(&self.last.lock()))
    }
}
