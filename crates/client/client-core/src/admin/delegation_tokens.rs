//! Delegation tokens, with which a service authenticates as another user.

use bytes::Bytes;
use wire::Str;
use wire::messages::create_delegation_token_request::CreatableRenewers;
use wire::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use wire::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};

use super::Admin;
use crate::CallFuture;
use crate::error::check;

/// The type and the name of a principal.
pub type Principal = (Str, Str);

/// A token. All times are in ms since the Unix epoch.
#[derive(Debug, Clone)]
pub struct DelegationToken {
    /// The id, which is also the user name for authentication.
    pub id: Str,
    /// The secret, which is also the password for authentication.
    pub hmac: Bytes,
    /// The principal that the token authenticates.
    pub owner: Principal,
    /// The principal that created the token.
    pub requester: Principal,
    /// The principals that may renew the token, in addition to its owner.
    pub renewers: Vec<Principal>,
    pub issued_ms: i64,
    /// The time when the token expires if it is not renewed.
    pub expiry_ms: i64,
    /// The latest time to which it can be renewed.
    pub max_ms: i64,
}

impl Admin {
    /// Creates a token for the caller, or for `owner`.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn create_delegation_token(
        &self,
        owner: Option<Principal>,
        renewers: Vec<Principal>,
        lifetime_ms_max: i64,
    ) -> CallFuture<'_, DelegationToken> {
        Box::pin(async move {
            let (owner_principal_type, owner_principal_name) = owner.unzip();
            let renewer = |(principal_type, principal_name): &Principal| CreatableRenewers {
                principal_type: principal_type.clone(),
                principal_name: principal_name.clone(),
                ..CreatableRenewers::default()
            };
            let request = CreateDelegationTokenRequest {
                owner_principal_type,
                owner_principal_name,
                renewers: renewers.iter().map(renewer).collect(),
                max_lifetime_ms: lifetime_ms_max,
                ..CreateDelegationTokenRequest::default()
            };
            let token = self.cluster.call_control(&request).await?;
            check(token.error_code, None)?;
            Ok(DelegationToken {
                id: token.token_id,
                hmac: token.hmac,
                owner: (token.principal_type, token.principal_name),
                requester: (
                    token.token_requester_principal_type,
                    token.token_requester_principal_name,
                ),
                renewers,
                issued_ms: token.issue_timestamp_ms,
                expiry_ms: token.expiry_timestamp_ms,
                max_ms: token.max_timestamp_ms,
            })
        })
    }

    /// Renews a token. Returns its new expiry time.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn renew_delegation_token(&self, hmac: Bytes, period_ms: i64) -> CallFuture<'_, i64> {
        Box::pin(async move {
            let request = RenewDelegationTokenRequest {
                hmac,
                renew_period_ms: period_ms,
                ..RenewDelegationTokenRequest::default()
            };
            let response = self.cluster.call_control(&request).await?;
            check(response.error_code, None)?;
            Ok(response.expiry_timestamp_ms)
        })
    }

    /// Sets when a token expires; at once if `period_ms` is negative.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn expire_delegation_token(&self, hmac: Bytes, period_ms: i64) -> CallFuture<'_, i64> {
        Box::pin(async move {
            let request = ExpireDelegationTokenRequest {
                hmac,
                expiry_time_period_ms: period_ms,
                ..ExpireDelegationTokenRequest::default()
            };
            let response = self.cluster.call_control(&request).await?;
            check(response.error_code, None)?;
            Ok(response.expiry_timestamp_ms)
        })
    }

    /// Returns the tokens of some owners, or all that the caller may see.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn describe_delegation_tokens<'a>(
        &'a self,
        owners: &'a [Principal],
    ) -> CallFuture<'a, Vec<DelegationToken>> {
        Box::pin(async move {
            let owner =
                |(principal_type, principal_name): &Principal| DescribeDelegationTokenOwner {
                    principal_type: principal_type.clone(),
                    principal_name: principal_name.clone(),
                    ..DescribeDelegationTokenOwner::default()
                };
            let request = DescribeDelegationTokenRequest {
                owners: (!owners.is_empty()).then(|| owners.iter().map(owner).collect()),
                ..DescribeDelegationTokenRequest::default()
            };
            let response = self.cluster.call_control(&request).await?;
            check(response.error_code, None)?;
            let tokens = response.tokens.into_iter().map(|token| DelegationToken {
                id: token.token_id,
                hmac: token.hmac,
                owner: (token.principal_type, token.principal_name),
                requester: (
                    token.token_requester_principal_type,
                    token.token_requester_principal_name,
                ),
                renewers: token
                    .renewers
                    .into_iter()
                    .map(|renewer| (renewer.principal_type, renewer.principal_name))
                    .collect(),
                issued_ms: token.issue_timestamp,
                expiry_ms: token.expiry_timestamp,
                max_ms: token.max_timestamp,
            });
            Ok(tokens.collect())
        })
    }
}
