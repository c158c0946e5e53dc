//! Actions on passwords, quotas and delegation tokens.

use security::ScramHash;
use serde_json::{Value, json};
use sorting::SharedSort as _;
use wire::Str;
use wire::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse, CreateDelegationTokenRequest, CreateDelegationTokenResponse,
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse, RenewDelegationTokenRequest,
    RenewDelegationTokenResponse,
};

use super::{Codes, Recorder};

pub(super) fn alter_credentials(
    log: &Recorder<'_>,
    request: &AlterUserScramCredentialsRequest,
    response: Option<&AlterUserScramCredentialsResponse>,
) {
    let codes =
        Codes::of(response, |it| (0, it.results.iter().map(|it| (&it.user, it.error_code))));
    let deletions = request.deletions.iter().map(|it| ("DeletePassword", &it.name, it.mechanism));
    let upsertions = request.upsertions.iter().map(|it| ("SetPassword", &it.name, it.mechanism));
    let names = [(ScramHash::Sha256, "SCRAM-SHA-256"), (ScramHash::Sha512, "SCRAM-SHA-512")];
    for (action, user, code) in deletions.chain(upsertions) {
        let mechanism = names.iter().find(|it| it.0.code() == code).map(|it| it.1);
        log.add(action, ("User", user), json!({"mechanism": mechanism}), codes.get(user));
    }
}

pub(super) fn alter_quotas(
    log: &Recorder<'_>,
    request: &AlterClientQuotasRequest,
    response: Option<&AlterClientQuotasResponse>,
) {
    let codes = Codes::of(response, |it| {
        let each = it.entries.iter().map(|entry| {
            let parts = entry.entity.iter().map(|it| (&it.entity_type, &it.entity_name));
            (entity(parts), entry.error_code)
        });
        (0, each)
    });
    for entry in &request.entries {
        let name = entity(entry.entity.iter().map(|it| (&it.entity_type, &it.entity_name)));
        let quotas = entry.ops.iter().map(|it| (&*it.key, (!it.remove).then_some(it.value)));
        let details = json!({"quotas": quotas.collect::<Value>()});
        log.add("AlterQuotas", ("Quota", &name), details, codes.get(name.clone()));
    }
}

/// Such as `client-id=<default>,user=ann`.
fn entity<'a>(parts: impl Iterator<Item = (&'a Str, &'a Option<Str>)>) -> String {
    let parts =
        parts.map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or("<default>")));
    let mut parts: Vec<_> = parts.collect();
    parts.shared_sort();
    parts.join(",")
}

pub(super) fn create_token(
    log: &Recorder<'_>,
    request: &CreateDelegationTokenRequest,
    response: Option<&CreateDelegationTokenResponse>,
) {
    let owner = request.owner_principal_name.as_ref().filter(|name| !name.is_empty());
    let renewers =
        request.renewers.iter().map(|it| format!("{}:{}", it.principal_type, it.principal_name));
    let details = json!({
        "owner": format!("User:{}", owner.unwrap_or(&log.context.principal.name)),
        "renewers": renewers.collect::<Value>(),
        "max_lifetime_ms": request.max_lifetime_ms,
    });
    let id = response.map_or("", |it| &it.token_id);
    log.add(
        "CreateDelegationToken",
        ("DelegationToken", id),
        details,
        response.map(|it| it.error_code),
    );
}

pub(super) fn renew_token(
    log: &Recorder<'_>,
    request: &RenewDelegationTokenRequest,
    response: Option<&RenewDelegationTokenResponse>,
) {
    let code = response.map(|it| it.error_code);
    alter_token(log, "RenewDelegationToken", &request.hmac, request.renew_period_ms, code);
}

pub(super) fn expire_token(
    log: &Recorder<'_>,
    request: &ExpireDelegationTokenRequest,
    response: Option<&ExpireDelegationTokenResponse>,
) {
    let code = response.map(|it| it.error_code);
    alter_token(log, "ExpireDelegationToken", &request.hmac, request.expiry_time_period_ms, code);
}

/// The request names the token by its secret, and the event by its ID.
fn alter_token(
    log: &Recorder<'_>,
    name: &'static str,
    hmac: &[u8],
    period_ms: i64,
    code: Option<i16>,
) {
    let id = log.log.token_secrets().and_then(|it| it.find(&log.image.delegation_tokens, hmac));
    log.add(
        name,
        ("DelegationToken", &id.unwrap_or_default()),
        json!({"period_ms": period_ms}),
        code,
    );
}
