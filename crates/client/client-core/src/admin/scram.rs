//! SCRAM credentials of users.

use bytes::Bytes;
use wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use wire::messages::describe_user_scram_credentials_request::UserName;
use wire::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};
use wire::{ErrorCode, Str};

use super::Admin;
use crate::CallFuture;
use crate::error::check;

/// A change of one credential. Mechanism 1 is SCRAM-SHA-256, and 2 is SCRAM-SHA-512.
#[derive(Debug, Clone)]
pub enum ScramChange {
    /// Creates or replaces the credential.
    Upsert {
        mechanism: i8,
        /// The number of times that the password was hashed.
        iterations: i32,
        salt: Vec<u8>,
        /// The hashed password.
        salted_password: Vec<u8>,
    },
    Delete {
        mechanism: i8,
    },
}

/// The mechanisms of a user's passwords, each with its iterations.
type Credentials = Vec<(i8, i32)>;

impl Admin {
    /// Returns the mechanisms of the users' credentials with their iterations. Without names,
    /// returns all users. Omits users without credentials.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn describe_scram<'a>(
        &'a self,
        users: Option<&'a [Str]>,
    ) -> CallFuture<'a, Vec<(Str, Credentials)>> {
        Box::pin(async move {
            let named = |name: &Str| UserName { name: name.clone(), ..UserName::default() };
            let request = DescribeUserScramCredentialsRequest {
                // An empty list means all users, as null does. Apache Kafka never responds to a
                // null list from a client that it denies.
                users: Some(users.unwrap_or_default().iter().map(named).collect()),
                ..DescribeUserScramCredentialsRequest::default()
            };
            let response = self.cluster.call_control(&request).await?;
            check(response.error_code, response.error_message.as_deref())?;
            let mut found = Vec::new();
            for user in response.results {
                if user.error_code == ErrorCode::ResourceNotFound.code() {
                    continue;
                }
                check(user.error_code, user.error_message.as_deref())?;
                let infos = user.credential_infos.iter();
                found.push((
                    user.user,
                    infos.map(|info| (info.mechanism, info.iterations)).collect(),
                ));
            }
            Ok(found)
        })
    }

    /// Changes credentials of one user.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn alter_scram<'a>(
        &'a self,
        user: &'a Str,
        changes: Vec<ScramChange>,
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let mut request = AlterUserScramCredentialsRequest::default();
            for change in changes {
                match change {
                    ScramChange::Upsert { mechanism, iterations, salt, salted_password } => {
                        request.upsertions.push(ScramCredentialUpsertion {
                            name: user.clone(),
                            mechanism,
                            iterations,
                            salt: Bytes::from(salt),
                            salted_password: Bytes::from(salted_password),
                            ..ScramCredentialUpsertion::default()
                        });
                    }
                    ScramChange::Delete { mechanism } => {
                        request.deletions.push(ScramCredentialDeletion {
                            name: user.clone(),
                            mechanism,
                            ..ScramCredentialDeletion::default()
                        });
                    }
                }
            }
            let response = self.cluster.call_control(&request).await?;
            for result in response.results {
                check(result.error_code, result.error_message.as_deref())?;
            }
            Ok(())
        })
    }
}
