//! Delegation tokens: how long they live, and who may change that (kafka-semantics 195).

use wire::Str;
use wire::stored::metadata::{MetadataRecord, RemoveDelegationTokenRecord};

use super::error::{Error, Reason, Result};
use super::{Controller, Decision, RECORDS_PER_REQUEST_MAX, Random};
use crate::image::DelegationToken;

/// What somebody asks of a new token. Principals are texts such as `User:alice`.
#[derive(Clone, Debug)]
pub struct CreateDelegationToken {
    pub owner: Str,
    /// The name of the source that the owner has logged in from, if it is the requester.
    pub owner_source: Option<&'static str>,
    pub requester: Str,
    pub renewers: Vec<Str>,
    /// What is not above 0 stands for the longest that the settings allow.
    pub lifetime_ms_max: i64,
}

/// All times are in ms since the Unix epoch.
impl Controller {
    /// Creates a token. Returns its id as well.
    ///
    /// # Errors
    /// `UnsupportedVersion`.
    pub fn create_delegation_token(
        &self,
        asked: CreateDelegationToken,
        now_ms: i64,
        random: &mut dyn Random,
    ) -> Result<Decision<(Str, DelegationToken)>> {
        self.check_tokens_supported()?;
        let longest = self.setting_ms("delegation.token.max.lifetime.ms");
        let lifetime = shorter(longest, asked.lifetime_ms_max);
        let max_timestamp = now_ms.saturating_add(lifetime);
        let renewed = now_ms.saturating_add(self.setting_ms("delegation.token.expiry.time.ms"));
        let user = Str::copy_from(asked.owner.strip_prefix("User:").unwrap_or_default());
        // The tokens of a local user end with its deletion.
        let source = asked.owner_source.filter(|_| self.image.scram.user_id(&user).is_none());
        let token = DelegationToken {
            owner: asked.owner,
            owner_source: source.map(Into::into),
            requester: asked.requester,
            renewers: asked.renewers,
            issue_timestamp: now_ms,
            max_timestamp,
            expiration_timestamp: renewed.min(max_timestamp),
        };
        let id = Str::from(random.uuid().to_string());
        Ok(Decision::atomic(vec![record(&id, &token)], (id, token)))
    }

    /// Lets a token live for another period. Returns when it expires.
    ///
    /// # Errors
    /// `DelegationTokenNotFound`, `DelegationTokenExpired`, `DelegationTokenOwnerMismatch`,
    /// `UnsupportedVersion`.
    pub fn renew_delegation_token(
        &self,
        id: &Str,
        by: &str,
        period_ms: i64,
        now_ms: i64,
    ) -> Result<Decision<i64>> {
        let token = self.delegation_token(id)?;
        if is_expired(token, now_ms) {
            return Err(Error::standard(Reason::DelegationTokenExpired));
        }
        check_renewer(token, by)?;
        let period = shorter(self.setting_ms("delegation.token.expiry.time.ms"), period_ms);
        Ok(expiring(id, token, now_ms.saturating_add(period)))
    }

    /// Lets a token expire after a period; a negative one removes it at once. Returns when it
    /// expires. `by` is `None` for a super user, who may expire any token.
    ///
    /// # Errors
    /// As [`renew_delegation_token`](Self::renew_delegation_token).
    pub fn expire_delegation_token(
        &self,
        id: &Str,
        by: Option<&str>,
        period_ms: i64,
        now_ms: i64,
    ) -> Result<Decision<i64>> {
        let token = self.delegation_token(id)?;
        by.map_or(Ok(()), |by| check_renewer(token, by))?;
        if period_ms < 0 {
            return Ok(Decision::atomic(vec![removal(id)], now_ms));
        }
        if is_expired(token, now_ms) {
            return Err(Error::standard(Reason::DelegationTokenExpired));
        }
        Ok(expiring(id, token, now_ms.saturating_add(period_ms)))
    }

    /// Removes tokens that have expired. The response says how many.
    pub fn remove_expired_delegation_tokens(&self, now_ms: i64) -> Decision<usize> {
        let tokens = self.image.delegation_tokens.tokens.iter();
        let expired = tokens.filter(|(_, token)| is_expired(token, now_ms));
        let records: Vec<_> =
            expired.take(RECORDS_PER_REQUEST_MAX).map(|(id, _)| removal(id)).collect();
        let count = records.len();
        Decision::of(records, count)
    }

    fn check_tokens_supported(&self) -> Result<()> {
        if self.metadata_version().is_delegation_token_supported() {
            Ok(())
        } else {
            Err(Error::standard(Reason::UnsupportedVersion))
        }
    }

    fn delegation_token(&self, id: &Str) -> Result<&DelegationToken> {
        self.check_tokens_supported()?;
        let found = self.image.delegation_tokens.tokens.get(id);
        found.ok_or_else(|| Error::standard(Reason::DelegationTokenNotFound))
    }

    fn setting_ms(&self, name: &str) -> i64 {
        self.settings.number(name).unwrap_or(0)
    }
}

/// A period, unless a shorter one is asked for.
fn shorter(longest: i64, asked: i64) -> i64 {
    if asked > 0 { asked.min(longest) } else { longest }
}

fn is_expired(token: &DelegationToken, now_ms: i64) -> bool {
    token.max_timestamp < now_ms || token.expiration_timestamp < now_ms
}

fn check_renewer(token: &DelegationToken, by: &str) -> Result<()> {
    if *token.owner == *by || token.renewers.iter().any(|renewer| **renewer == *by) {
        Ok(())
    } else {
        Err(Error::standard(Reason::DelegationTokenOwnerMismatch))
    }
}

fn expiring(id: &Str, token: &DelegationToken, at: i64) -> Decision<i64> {
    let expiration_timestamp = at.min(token.max_timestamp);
    let token = DelegationToken { expiration_timestamp, ..token.clone() };
    Decision::atomic(vec![record(id, &token)], expiration_timestamp)
}

fn record(id: &Str, token: &DelegationToken) -> MetadataRecord {
    MetadataRecord::DelegationToken(token.record(id))
}

pub(super) fn removal(id: &Str) -> MetadataRecord {
    MetadataRecord::RemoveDelegationToken(RemoveDelegationTokenRecord {
        token_id: id.clone(),
        ..RemoveDelegationTokenRecord::default()
    })
}
