//! AlterUserScramCredentials (kafka-semantics 196).

use std::collections::BTreeMap;

use wire::Str;
use wire::stored::metadata::{
    MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord,
};

use super::error::{Error, Reason, Result};
use super::tenants::{Counted, TenantUsage};
use super::{Administrator, Controller, Decision, Random, check_record_count};
use crate::image::{MECHANISMS, ScramCredential};

/// How often a password must have been hashed.
const ITERATIONS_MIN: i32 = 4_096;
/// Each authentication costs its client as many hashes.
const ITERATIONS_MAX: i32 = 16_384;

/// A change of one credential. The key of a credential is its mechanism and its user.
#[derive(Clone, Debug)]
pub enum AlterScram {
    Upsert { user: Str, mechanism: i8, credential: ScramCredential },
    Delete { user: Str, mechanism: i8 },
}

/// A result for each user of the request.
pub type AlterScramResult = Vec<(Str, Result<()>)>;

impl Controller {
    /// Changes credentials; one for each user.
    ///
    /// # Errors
    /// `PolicyViolation` for the whole request if it is too large.
    pub fn alter_scram(
        &self,
        changes: &[AlterScram],
        by: &Administrator,
        random: &mut dyn Random,
    ) -> Result<Decision<AlterScramResult>> {
        let mut results: BTreeMap<&Str, Result<MetadataRecord>> = BTreeMap::new();
        for change in changes {
            let (AlterScram::Upsert { user, .. } | AlterScram::Delete { user, .. }) = change;
            let result = match results.get(user) {
                Some(Err(_)) => continue,
                Some(Ok(_)) => Err(Error::new(
                    Reason::DuplicateResource,
                    "A user credential cannot be altered twice in the same request",
                )),
                None => self.alter_credential(change),
            };
            results.insert(user, result);
        }
        let mut records = Vec::new();
        let mut usage = TenantUsage::new(&self.image);
        let told = results.into_iter().map(|(user, mut result)| {
            if result.is_ok() && self.image.scram.user_id(user).is_none() {
                let counted = usage.add(self.image.tenants.of_user(user), &[(Counted::Users, 1)]);
                result = counted.and(result);
            }
            let result = result.map(|record| records.push(record));
            (user.clone(), result)
        });
        let told = told.collect();
        records.extend(self.follow_credentials(&records, by, random));
        check_record_count(&records)?;
        Ok(Decision::atomic(records, told))
    }

    fn alter_credential(&self, change: &AlterScram) -> Result<MetadataRecord> {
        if !self.metadata_version().is_scram_supported() {
            let text = "The current metadata.version does not support SCRAM";
            return Err(Error::new(Reason::UnsupportedVersion, text));
        }
        let (AlterScram::Upsert { user, mechanism, .. } | AlterScram::Delete { user, mechanism }) =
            change;
        let (name, mechanism) = (user.clone(), *mechanism);
        if name.is_empty() {
            return Err(unacceptable("Username must not be empty"));
        }
        if !MECHANISMS.contains(&mechanism) {
            return Err(Error::new(Reason::UnsupportedSaslMechanism, "Unknown SCRAM mechanism"));
        }
        match change {
            AlterScram::Upsert { credential, .. } => match credential.iterations {
                ..ITERATIONS_MIN => Err(unacceptable("Too few iterations")),
                iterations if iterations > ITERATIONS_MAX => {
                    Err(unacceptable("Too many iterations"))
                }
                iterations => Ok(MetadataRecord::UserScramCredential(UserScramCredentialRecord {
                    name,
                    mechanism,
                    salt: credential.salt.clone(),
                    stored_key: credential.stored_key.clone(),
                    server_key: credential.server_key.clone(),
                    iterations,
                    ..UserScramCredentialRecord::default()
                })),
            },
            AlterScram::Delete { .. } => {
                if !self.image.scram.credentials.contains_key(&(mechanism, name.clone())) {
                    let text = "Attempt to delete a user credential that does not exist";
                    return Err(Error::new(Reason::ResourceNotFound, text));
                }
                Ok(removal(name, mechanism))
            }
        }
    }
}

pub(super) fn removal(name: Str, mechanism: i8) -> MetadataRecord {
    MetadataRecord::RemoveUserScramCredential(RemoveUserScramCredentialRecord {
        name,
        mechanism,
        ..RemoveUserScramCredentialRecord::default()
    })
}

fn unacceptable(text: &'static str) -> Error {
    Error::new(Reason::UnacceptableCredential, text)
}
