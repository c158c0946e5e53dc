//! CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken (kafka-semantics 195).

use metadata::controller::{CreateDelegationToken, Decision, Error, Reason};
use requests::delegation_tokens::check_sender;
use requests::{Operation, Principal, RequestContext, Resource, error_map};
use wire::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, ExpireDelegationTokenRequest,
    ExpireDelegationTokenResponse, RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use wire::{Bytes, ErrorCode, Str};

use crate::handle::Handle;
use crate::operation::Context;

/// The timestamp in error responses.
const NO_TIME: i64 = -1;

impl Handle {
    /// Creates a token for the sender, or for a user on whom it has the CreateTokens permission.
    pub async fn create_delegation_token(
        &self,
        context: &RequestContext,
        request: CreateDelegationTokenRequest,
    ) -> CreateDelegationTokenResponse {
        let requester = context.principal.clone();
        let owner = match request.owner_principal_name {
            Some(name) if !name.is_empty() => {
                Principal { kind: request.owner_principal_type.unwrap_or_default(), name }
            }
            _ => requester.clone(),
        };
        let response = CreateDelegationTokenResponse {
            principal_type: owner.kind.clone(),
            principal_name: owner.name.clone(),
            token_requester_principal_type: requester.kind.clone(),
            token_requester_principal_name: requester.name.clone(),
            ..CreateDelegationTokenResponse::default()
        };
        let refused = |error: ErrorCode| CreateDelegationTokenResponse {
            error_code: error.code(),
            issue_timestamp_ms: NO_TIME,
            expiry_timestamp_ms: NO_TIME,
            max_timestamp_ms: NO_TIME,
            ..response.clone()
        };
        if let Err(error) = check_sender(context) {
            return refused(error);
        }
        let name = owner.to_string();
        if owner != requester && !context.may(Operation::CreateTokens, Resource::User(&name)) {
            return refused(ErrorCode::DelegationTokenAuthorizationFailed);
        }
        if request.renewers.iter().any(|renewer| *renewer.principal_type != *"User") {
            return refused(ErrorCode::InvalidPrincipalType);
        }
        let Some(secrets) = self.token_secrets() else {
            return refused(ErrorCode::DelegationTokenAuthDisabled);
        };
        let renewer = |name: &Str| Str::from(Principal::user(name.clone()).to_string());
        let asked = CreateDelegationToken {
            owner_source: (owner == requester && context.source.is_external())
                .then(|| context.source.name()),
            owner: Str::from(name),
            requester: Str::from(requester.to_string()),
            renewers: request.renewers.iter().map(|it| renewer(&it.principal_name)).collect(),
            lifetime_ms_max: request.max_lifetime_ms,
        };
        let now = self.env().clock().wall_ms();
        let created = self
            .ask(None, move |ctx| ctx.machine.create_delegation_token(asked, now, &mut ctx.random));
        match created.await {
            Ok((id, token)) => CreateDelegationTokenResponse {
                issue_timestamp_ms: token.issue_timestamp,
                expiry_timestamp_ms: token.expiration_timestamp,
                max_timestamp_ms: token.max_timestamp,
                hmac: secrets.secret(&id),
                token_id: id,
                ..response
            },
            Err(error) => refused(error_map::code(error.reason)),
        }
    }

    /// Extends a token's expiry time.
    pub async fn renew_delegation_token(
        &self,
        context: &RequestContext,
        request: RenewDelegationTokenRequest,
    ) -> RenewDelegationTokenResponse {
        let (by, period) = (context.principal.to_string(), request.renew_period_ms);
        let now = self.env().clock().wall_ms();
        let renewed = self.change_token(context, request.hmac, move |ctx, id| {
            ctx.machine.renew_delegation_token(id, &by, period, now)
        });
        let (error_code, expiry_timestamp_ms) = told(renewed.await);
        RenewDelegationTokenResponse {
            error_code,
            expiry_timestamp_ms,
            ..RenewDelegationTokenResponse::default()
        }
    }

    /// Changes a token's expiry time, or removes the token.
    pub async fn expire_delegation_token(
        &self,
        context: &RequestContext,
        request: ExpireDelegationTokenRequest,
    ) -> ExpireDelegationTokenResponse {
        let by = (!context.is_super_user()).then(|| context.principal.to_string());
        let period = request.expiry_time_period_ms;
        let now = self.env().clock().wall_ms();
        let expired = self.change_token(context, request.hmac, move |ctx, id| {
            ctx.machine.expire_delegation_token(id, by.as_deref(), period, now)
        });
        let (error_code, expiry_timestamp_ms) = told(expired.await);
        ExpireDelegationTokenResponse {
            error_code,
            expiry_timestamp_ms,
            ..ExpireDelegationTokenResponse::default()
        }
    }

    /// Runs `decide` on the token whose HMAC is `secret`.
    async fn change_token(
        &self,
        context: &RequestContext,
        secret: Bytes,
        decide: impl FnOnce(&mut Context<'_>, &Str) -> Result<Decision<i64>, Error> + Send + 'static,
    ) -> Result<i64, ErrorCode> {
        check_sender(context)?;
        let secrets = self.token_secrets().ok_or(ErrorCode::DelegationTokenAuthDisabled)?;
        let changed = self.ask(None, move |ctx| {
            let found = secrets.find(&ctx.machine.image().delegation_tokens, &secret);
            let id = found.ok_or_else(|| Error::standard(Reason::DelegationTokenNotFound))?;
            decide(ctx, &id)
        });
        changed.await.map_err(|error| error_map::code(error.reason))
    }
}

fn told(changed: Result<i64, ErrorCode>) -> (i16, i64) {
    match changed {
        Ok(expires) => (ErrorCode::None.code(), expires),
        Err(error) => (error.code(), NO_TIME),
    }
}
