//! The settings of OAUTHBEARER: which tokens a listener accepts.

use std::sync::Arc;
use std::time::Duration;

use config::{ServerConfig, Value};
use env::Env;
use security::{
    BadToken, ClaimMapping, FallbackClaim, InvalidMapping, JaasError, LoginModule, Proven,
    TokenRules, UnsecuredRules,
};
use tls::Connector;

use crate::token_keys::{KeySettings, KeySource, KeySources, Location};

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
    #[error(
        "OAUTHBEARER would accept unsigned tokens, with which a client can claim any principal: \
         set {JWKS_URL}, or for development {UNSIGNED}=true"
    )]
    Unsigned,
    #[error(
        "OAUTHBEARER would accept tokens that were issued for another service: set \
         sasl.oauthbearer.expected.{0}, or sasl.oauthbearer.allow.unverified.{0}=true"
    )]
    Unverified(&'static str),
    #[error(transparent)]
    Mapping(#[from] InvalidMapping),
}

const HANDLER: &str = "sasl.server.callback.handler.class";
const ANY_AUDIENCE: &str = "sasl.oauthbearer.allow.unverified.audience";
const ANY_ISSUER: &str = "sasl.oauthbearer.allow.unverified.issuer";
const UNSIGNED: &str = "sasl.oauthbearer.allow.unsigned";
const JWKS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
/// Apache Kafka's class for signed tokens; it has been in two packages.
const SIGNED: &str = ".OAuthBearerValidatorCallbackHandler";
/// Apache Kafka's class for tokens without a signature.
const UNSECURED: &str = ".OAuthBearerUnsecuredValidatorCallbackHandler";

/// Looks up an OAUTHBEARER setting for a listener. `prefix` is `listener.name.<name>.`.
pub fn token_setting<'a>(config: &'a ServerConfig, prefix: &str, name: &str) -> Option<&'a str> {
    let statics = config.static_config();
    let own = statics.get(&format!("{prefix}oauthbearer.{name}"));
    let own = own.or_else(|| statics.get(&format!("{prefix}{name}")));
    own.or_else(|| statics.get(name)).map(str::trim).filter(|value| !value.is_empty())
}

/// Reads what the claims of a listener's tokens mean.
pub(crate) fn claim_mapping(
    config: &ServerConfig,
    listener: &str,
) -> Result<ClaimMapping, TokenSettingsError> {
    let prefix = format!("listener.name.{}.", listener.to_lowercase());
    let mut mapping = ClaimMapping::read(|name| token_setting(config, &prefix, name))?;
    let uses_tokens = |setting| config.text_of(setting) == "OAUTHBEARER";
    let listeners = &config.listeners;
    let is_for_nodes = if listeners.is_controller(listener) {
        uses_tokens("sasl.mechanism.controller.protocol")
    } else {
        listeners.inter_broker == listener && uses_tokens("sasl.mechanism.inter.broker.protocol")
    };
    // The nodes' own tokens have no tenant.
    if is_for_nodes {
        mapping.admit_by_default(config.static_config().get("super.users").unwrap_or_default());
    }
    Ok(mapping)
}

/// Validated OAUTHBEARER settings.
pub(crate) enum TokenSettings {
    Unsecured(UnsecuredRules),
    Signed(TokenRules, Box<KeySettings>),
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
            _ if !is_true(get(UNSIGNED)) => {
                return Err(TokenSettingsError::Unsigned);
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
            fallback: get("sasl.oauthbearer.fallback.claim.name").map(|name| FallbackClaim {
                name: name.to_owned(),
                prefix: text("sasl.oauthbearer.fallback.prefix", "client-"),
            }),
        };
        if rules.expected_issuer.is_none() && !is_true(get(ANY_ISSUER)) {
            return Err(TokenSettingsError::Unverified("issuer"));
        }
        if rules.expected_audience.is_empty() && !rules.allow_unverified_audience {
            return Err(TokenSettingsError::Unverified("audience"));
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
        Ok(Self::Signed(rules, Box::new(keys)))
    }

    /// Starts fetching the JWKS if tokens are signed.
    pub(crate) fn start(self, env: &Env, listener: &str, sources: &KeySources) -> TokenCheck {
        match self {
            Self::Unsecured(rules) => TokenCheck::Unsecured(rules),
            Self::Signed(rules, keys) => {
                TokenCheck::Signed { rules, keys: sources.of(env, listener, *keys) }
            }
        }
    }
}

fn is_true(value: Option<&str>) -> bool {
    value.is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
}

impl TokenCheck {
    /// Validates a token and returns its identity.
    pub(crate) fn check(&self, token: &str, now_ms: i64) -> Result<Proven, BadToken> {
        match self {
            Self::Unsecured(rules) => rules.check(token, now_ms),
            Self::Signed { rules, keys } => rules.check(token, &keys.keys(), now_ms),
        }
    }

    /// The source to refresh before a token can be judged, if its key may be a new one.
    pub(crate) fn outdated_keys(&self, token: &str) -> Option<Arc<KeySource>> {
        let Self::Signed { keys, .. } = self else { return None };
        keys.keys().may_lack_key_of(token).then(|| Arc::clone(keys))
    }
}
