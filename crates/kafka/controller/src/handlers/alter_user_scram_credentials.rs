//! AlterUserScramCredentials (kafka-semantics 196).

use std::collections::BTreeSet;

use metadata::ScramCredential;
use metadata::controller::{Administrator, AlterScram};
use requests::Operation::Alter;
use requests::{RequestContext, error_map};
use security::ScramHash;
use wire::extension::Extension as _;
use wire::extensions::ScramKeys;
use wire::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use wire::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use wire::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use wire::{Bytes, ErrorCode, Str};

use crate::handle::Handle;

impl Handle {
    /// Alters credentials. Passwords arrive salted and hashed; only derived keys are stored.
    pub async fn alter_user_scram_credentials(
        &self,
        context: &RequestContext,
        request: AlterUserScramCredentialsRequest,
    ) -> AlterUserScramCredentialsResponse {
        let deletions = request.deletions.iter().map(|deletion| AlterScram::Delete {
            user: deletion.name.clone(),
            mechanism: deletion.mechanism,
        });
        let changes: Vec<_> = deletions.chain(request.upsertions.iter().map(upsertion)).collect();
        let users = changes.iter().map(|change| match change {
            AlterScram::Upsert { user, .. } | AlterScram::Delete { user, .. } => user.clone(),
        });
        let users: BTreeSet<Str> = users.collect();
        let refuse_all = |told: (i16, Option<Str>)| {
            let refuse = |user| result(user, told.clone());
            users.iter().cloned().map(refuse).collect::<Vec<_>>()
        };
        let results = if context.may_on_own_cluster(Alter) {
            let principal = Str::from(context.principal.to_string());
            let by = Administrator { principal, now_ms: self.env().clock().wall_ms() };
            match self
                .ask(None, move |ctx| ctx.machine.alter_scram(&changes, &by, &mut ctx.random))
                .await
            {
                Ok(results) => results
                    .into_iter()
                    .map(|(user, done)| result(user, error_map::result_to_wire(&done)))
                    .collect(),
                Err(error) => refuse_all(error_map::to_wire(&error)),
            }
        } else {
            let denied = ErrorCode::ClusterAuthorizationFailed;
            refuse_all((denied.code(), Some(Str::from_static(denied.text()))))
        };
        AlterUserScramCredentialsResponse {
            results,
            ..AlterUserScramCredentialsResponse::default()
        }
    }
}

fn result(
    user: Str,
    (error_code, error_message): (i16, Option<Str>),
) -> AlterUserScramCredentialsResult {
    AlterUserScramCredentialsResult {
        user,
        error_code,
        error_message,
        ..AlterUserScramCredentialsResult::default()
    }
}

fn upsertion(asked: &ScramCredentialUpsertion) -> AlterScram {
    let ScramCredentialUpsertion { mechanism, iterations, salt, salted_password, .. } = asked;
    let keys = ScramKeys::from_tags(&asked.unknown_tagged_fields).and_then(Result::ok);
    let credential = match (ScramHash::from_code(*mechanism), keys) {
        // From a backup, which has no passwords.
        (Some(_), Some(ScramKeys { stored_key, server_key, .. })) => {
            let [salt, stored_key, server_key] =
                [salt, &stored_key, &server_key].map(|bytes| Bytes::copy_from_slice(bytes));
            ScramCredential { salt, stored_key, server_key, iterations: *iterations }
        }
        (Some(hash), None) => {
            let security::ScramCredential { salt, stored_key, server_key, iterations } =
                hash.credential(salted_password, salt, *iterations);
            ScramCredential { salt, stored_key, server_key, iterations }
        }
        // The state machine rejects the unknown mechanism.
        (None, _) => ScramCredential {
            salt: Bytes::new(),
            stored_key: Bytes::new(),
            server_key: Bytes::new(),
            iterations: *iterations,
        },
    };
    AlterScram::Upsert { user: asked.name.clone(), mechanism: *mechanism, credential }
}
