//! Stores the SCRAM credentials that another cluster has exported.

use wire::extension::Extension as _;
use wire::extensions::ScramKeys;
use wire::extensions::export_credentials_response::ExportedCredential;
use wire::messages::AlterUserScramCredentialsRequest;
use wire::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;

use crate::{Admin, Error, check};

impl Admin {
    /// Creates or replaces a user's credential, without knowing the password.
    ///
    /// # Errors
    /// The client may not alter the cluster, or the user's tenant rejects it.
    pub async fn import_credential(&self, credential: &ExportedCredential) -> Result<(), Error> {
        let ExportedCredential {
            user: name,
            mechanism,
            iterations,
            salt,
            stored_key,
            server_key,
            ..
        } = credential.clone();
        // A controller that ignores the keys stores a random password.
        let mut unknown = vec![0; stored_key.len()];
        self.cluster.env().random().fill(&mut unknown);
        let unknown_tagged_fields =
            ScramKeys { stored_key, server_key, ..ScramKeys::default() }.to_tags()?;
        let upsertions = vec![ScramCredentialUpsertion {
            name,
            mechanism,
            iterations,
            salt,
            salted_password: unknown.into(),
            unknown_tagged_fields,
        }];
        let request = AlterUserScramCredentialsRequest { upsertions, ..Default::default() };
        let results = self.cluster.call_control(&request).await?.results;
        results.iter().try_for_each(|it| check(it.error_code, it.error_message.as_deref()))
    }
}
