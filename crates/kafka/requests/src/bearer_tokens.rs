//! The settings of OAUTHBEARER: which tokens a listener accepts.

use std::sync::Arc;
use std::time::Duration;

use config::{ServerConfig, Value};
use env::Env;
use security::{
    BadToken, Claims, JaasError, LoginModule, NotValid, Proven, TokenRules, UnsecuredRules,
};
use tls::Connector;

use crate::token_keys::{KeySettings, KeySource, Location};

/// Validates bearer tokens.
pub(crate) enum TokenCheck {
    /// Tokens are unsigned, so a client can claim any principal.
    Unsecured(UnsecuredRules),
    Signed {
        rules: TokenRules,
        keys: Arc<KeySource>,
    },
}

/// The OAUTHBEARER settings are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenSettingsError {
    #[error("sasl.jaas.config: {0}")]
    Jaas(#[from] JaasError),
    #[error("{JWKS_URL}={0} is not a valid http, https or file URL")]
    Url(String),
    #[error("{HANDLER} requires signed tokens: set {JWKS_URL} so that they can be validated")]
    NoKeys,
    #[error(
        "{HANDLER}={0} is not supported: Java classes cannot be loaded; remove it to validate \
         tokens with the sasl.oauthbearer.* settings"
    )]
    Class(String),
}

const HANDLER: &str = "sasl.server.callback.handler.class";
const ANY_AUDIENCE: &str = "sasl.oauthbearer.allow.unverified.audience";
const ANY_ISSUER: &str = "sasl.oauthbearer.allow.unverified.issuer";
const JWKS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
/// Apache Kafka's class for signed tokens; it has been in two packages.
const SIGNED: &str = ".OAuthBearerValidatorCallbackHandler";
/// Apache Kafka's class for tokens without a signature.
const UNSECURED: &str = ".OAuthBearerUnsecuredValidatorCallbackHandler";

/// The claims with the groups and the tenant of a token's user.
pub(crate) struct ClaimNames {
    groups: Option<String>,
    tenant: Option<String>,
}

/// Looks up an OAUTHBEARER setting for a listener. `prefix` is `listener.name.<name>.`.
pub fn token_setting<'a>(config: &'a ServerConfig, prefix: &str, name: &str) -> Option<&'a str> {
    let statics = config.static_config();
    let own = statics.get(&format!("{prefix}oauthbearer.{name}"));
    let own = own.or_else(|| statics.get(&format!("{prefix}{name}")));
    own.or_else(|| statics.get(name)).map(str::trim).filter(|value| !value.is_empty())
}

impl ClaimNames {
    pub(crate) fn read(config: &ServerConfig, prefix: &str) -> Self {
        let get = |name| token_setting(config, prefix, name).map(str::to_owned);
        Self {
            groups: get("confluent.oauth.groups.claim.name"),
            tenant: get("sasl.oauthbearer.tenant.claim.name"),
        }
    }

    pub(crate) fn has_groups(&self) -> bool {
        self.groups.is_some()
    }

    /// Adds the group and tenant claims of a token, which must already be verified.
    pub(crate) fn add(&self, token: &str, mut proven: Proven) -> Result<Proven, BadToken> {
        if let Some(path) = &self.groups {
            proven.groups = Claims::unverified(token)?.groups(path)?;
        }
        if let Some(path) = &self.tenant {
            proven.tenant = Claims::unverified(token)?.text(path)?.map(str::to_owned);
        }
        Ok(proven)
    }
}

/// Validated OAUTHBEARER settings.
pub(crate) enum TokenSettings {
    Unsecured(UnsecuredRules),
    Signed(TokenRules, KeySettings),
}

impl TokenSettings {
    /// Reads the settings of a listener. `prefix` is `listener.name.<name>.`.
    pub(crate) fn read(
        config: &ServerConfig,
        prefix: &str,
        module: Option<&LoginModule>,
    ) -> Result<Self, TokenSettingsError> {
        let get = |name: &str| token_setting(config, prefix, name);
        let number = |name: &str| {
            let own = get(name).and_then(|text| text.parse().ok());
            own.unwrap_or_else(|| match config.value(name) {
                Some(Value::Int(value)) => i64::from(*value),
                Some(Value::Long(value)) => *value,
                _ => 0,
            })
        };
        let handler = get(HANDLER);
        if let Some(class) = handler
            && !class.ends_with(SIGNED)
            && !class.ends_with(UNSECURED)
        {
            return Err(TokenSettingsError::Class(class.to_owned()));
        }
        let url = match get(JWKS_URL) {
            Some(url) if !handler.is_some_and(|class| class.ends_with(UNSECURED)) => url,
            None if handler.is_some_and(|class| class.ends_with(SIGNED)) => {
                return Err(TokenSettingsError::NoKeys);
            }
            _ => return Ok(Self::Unsecured(UnsecuredRules::new(module)?)),
        };
        let text = |name: &str, default: &str| get(name).unwrap_or(default).to_owned();
        let audience = get("sasl.oauthbearer.expected.audience").unwrap_or_default().split(',');
        let audience = audience.map(str::trim).filter(|name| !name.is_empty());
        let rules = TokenRules {
            clock_skew_ms: number("sasl.oauthbearer.clock.skew.seconds").saturating_mul(1_000),
            expected_audience: audience.map(str::to_owned).collect(),
            allow_unverified_audience: is_true(get(ANY_AUDIENCE)),
            expected_issuer: get("sasl.oauthbearer.expected.issuer").map(str::to_owned),
            scope_claim: text("sasl.oauthbearer.scope.claim.name", "scope"),
            sub_claim: text("sasl.oauthbearer.sub.claim.name", "sub"),
        };
        for (claim, allowance) in unverified_claims(&rules, is_true(get(ANY_ISSUER))) {
            tracing::warn!(
                "{prefix}sasl.oauthbearer.expected.{claim} is not set, so tokens that were issued \
                 for another service may be accepted, and Apache Kafka 4.4 would not start; set \
                 it, or set {allowance}=true"
            );
        }
        let millis =
            |name: &str| Duration::from_millis(u64::try_from(number(name)).unwrap_or(0).max(1));
        let location = Location::parse(url);
        let of_tls = |name: &str| module.and_then(|module| module.option(name)).map(str::to_owned);
        let keys = KeySettings {
            location: location.ok_or_else(|| TokenSettingsError::Url(url.to_owned()))?,
            refresh: millis("sasl.oauthbearer.jwks.endpoint.refresh.ms"),
            backoff: millis("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"),
            backoff_max: millis("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms"),
            tls: Connector::new(tls::Settings::new(of_tls)),
        };
        Ok(Self::Signed(rules, keys))
    }

    /// Starts fetching the JWKS if tokens are signed.
    pub(crate) fn start(self, env: &Env, listener: &str) -> TokenCheck {
        match self {
            Self::Unsecured(rules) => {
                tracing::warn!(
                    "listener {listener} accepts unsigned OAUTHBEARER tokens, so clients can \
                     claim any principal; set {JWKS_URL}"
                );
                TokenCheck::Unsecured(rules)
            }
            Self::Signed(rules, keys) => {
                TokenCheck::Signed { rules, keys: KeySource::start(env, keys) }
            }
        }
    }
}

fn is_true(value: Option<&str>) -> bool {
    value.is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
}

/// Returns the claims that are neither expected nor waived, with the settings that waive them.
fn unverified_claims(rules: &TokenRules, any_issuer: bool) -> Vec<(&'static str, &'static str)> {
    let audience = rules.expected_audience.is_empty() && !rules.allow_unverified_audience;
    let issuer = rules.expected_issuer.is_none() && !any_issuer;
    let audience = audience.then_some(("audience", ANY_AUDIENCE));
    audience.into_iter().chain(issuer.then_some(("issuer", ANY_ISSUER))).collect()
}

impl TokenCheck {
    /// Validates a token and returns its identity.
    pub(crate) fn check(&self, token: &str, now_ms: i64) -> Result<Proven, BadToken> {
        match self {
            Self::Unsecured(rules) => rules.check(token, now_ms),
            Self::Signed { rules, keys } => {
                rules.check(token, &keys.keys(), now_ms).map_err(|error| match error {
                    NotValid::Bad(bad) => bad,
                    NotValid::UnknownKey(id) => {
                        keys.fetch_early();
                        let id: String = id.chars().take(100).collect();
                        BadToken::new(format!(
                            "no key in the JWKS matches the token's key ID {id:?}"
                        ))
                    }
                })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_that_is_neither_expected_nor_waived_is_named_with_its_setting() {
        let mut rules = TokenRules {
            clock_skew_ms: 0,
            expected_audience: Vec::new(),
            allow_unverified_audience: false,
            expected_issuer: None,
            scope_claim: String::new(),
            sub_claim: String::new(),
        };
        let audience = ("audience", "sasl.oauthbearer.allow.unverified.audience");
        let issuer = ("issuer", "sasl.oauthbearer.allow.unverified.issuer");
        assert_eq!(unverified_claims(&rules, false), [audience, issuer]);
        assert_eq!(unverified_claims(&rules, true), [audience]);
        rules.allow_unverified_audience = true;
        assert_eq!(unverified_claims(&rules, false), [issuer]);
        rules.expected_issuer = Some("provider".to_owned());
        assert_eq!(unverified_claims(&rules, false), []);
    }
}
