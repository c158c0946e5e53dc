//! Tokens without a signature, with which Apache Kafka's OAUTHBEARER works unless it is told
//! otherwise. Everybody can make one, so they are for development only.

use std::collections::BTreeMap;

use base64::Engine;
use serde_json::{Map, Value, json};

use super::BadToken;
use super::jwt::{BASE64_URL, Jwt};
use super::message::is_extension;
use crate::jaas::{JaasError, LoginModule};
use crate::sasl::Proven;

/// What a broker expects, from the options `unsecuredValidator*` of its login module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsecuredRules {
    principal_claim: String,
    scope_claim: String,
    required_scope: Vec<String>,
    clock_skew_ms: i64,
}

fn option<'a>(module: &'a LoginModule, name: &str) -> Option<&'a str> {
    module.option(name).map(str::trim).filter(|value| !value.is_empty())
}

impl UnsecuredRules {
    /// Reads the options.
    ///
    /// # Errors
    /// The clock skew is not a number, or negative.
    pub fn new(module: Option<&LoginModule>) -> Result<Self, JaasError> {
        const SKEW: &str = "unsecuredValidatorAllowableClockSkewMs";
        let get = |name: &str| module.and_then(|module| option(module, name));
        let skew = get(SKEW).unwrap_or("0").parse::<i32>().ok().filter(|skew| *skew >= 0);
        let scope = get("unsecuredValidatorRequiredScope").unwrap_or_default();
        Ok(Self {
            principal_claim: get("unsecuredValidatorPrincipalClaimName").unwrap_or("sub").into(),
            scope_claim: get("unsecuredValidatorScopeClaimName").unwrap_or("scope").into(),
            required_scope: scope.split_whitespace().map(str::to_owned).collect(),
            clock_skew_ms: skew.ok_or(JaasError::InvalidOption(SKEW))?.into(),
        })
    }

    /// Checks a token at a time, in ms since the Unix epoch. Returns whom it names.
    ///
    /// # Errors
    /// [`BadToken`].
    pub fn check(&self, token: &str, now_ms: i64) -> Result<Proven, BadToken> {
        let token = Jwt::parse(token)?;
        if token.header("alg") != Some("none") || !token.signature.is_empty() {
            return Err(BadToken::new(
                "the token is signed, but no keys are configured to verify it: set \
                 sasl.oauthbearer.jwks.endpoint.url",
            ));
        }
        let name = token.text(&self.principal_claim)?.unwrap_or_default();
        if name.trim().is_empty() {
            return Err(BadToken::new("the token's principal claim is missing or empty"));
        }
        let expires =
            token.time_ms("exp")?.ok_or_else(|| BadToken::new("the token has no exp claim"))?;
        let issued = token.time_ms("iat")?;
        if issued.is_some_and(|issued| issued > now_ms.saturating_add(self.clock_skew_ms)) {
            return Err(BadToken::new("the token was issued in the future"));
        }
        if now_ms.saturating_sub(self.clock_skew_ms) >= expires {
            return Err(BadToken::new("the token has expired"));
        }
        if issued.is_some_and(|issued| expires <= issued) {
            return Err(BadToken::new("the token expires before it becomes valid"));
        }
        let scope: Vec<&str> = token.texts(&self.scope_claim)?.into_iter().map(str::trim).collect();
        if !self.required_scope.iter().all(|required| scope.contains(&required.as_str())) {
            let missing_scope = Some(format!("[{}]", self.required_scope.join(", ")));
            return Err(BadToken {
                reason: "the token lacks a required scope".to_owned(),
                missing_scope,
            });
        }
        Ok(Proven { expires_ms: Some(expires), ..Proven::user(name.to_owned()) })
    }
}

/// The tokens that a client makes for itself, from the options `unsecuredLogin*` of its login
/// module.
#[derive(Clone, Debug, PartialEq)]
pub struct UnsecuredLogin {
    claims: Map<String, Value>,
    lifetime_seconds: i64,
    pub extensions: BTreeMap<String, String>,
}

impl UnsecuredLogin {
    /// Reads the options.
    ///
    /// # Errors
    /// A number is none, a claim is reserved, or nobody is named.
    pub fn new(module: &LoginModule) -> Result<Self, JaasError> {
        let mut claims = Map::new();
        let mut extensions = BTreeMap::new();
        for (name, value) in &module.options {
            let Some(name) = name.strip_prefix("unsecuredLogin") else { continue };
            let (claim, value) = match name.split_once('_') {
                Some(("StringClaim", claim)) => (claim, Value::from(value.as_str())),
                Some(("NumberClaim", claim)) => {
                    let number = value.trim().parse::<f64>().ok().filter(|it| it.is_finite());
                    (
                        claim,
                        json!(
                            number.ok_or(JaasError::InvalidOption("unsecuredLoginNumberClaim_"))?
                        ),
                    )
                }
                Some(("ListClaim", claim)) => (claim, list(value)),
                Some(("Extension", key)) => {
                    if !is_extension(key, value) {
                        return Err(JaasError::InvalidOption("unsecuredLoginExtension_"));
                    }
                    extensions.insert(key.to_owned(), value.clone());
                    continue;
                }
                _ => continue,
            };
            if claim == "iat" || claim == "exp" {
                return Err(JaasError::InvalidOption("unsecuredLoginNumberClaim_"));
            }
            claims.insert(claim.to_owned(), value);
        }
        const LIFETIME: &str = "unsecuredLoginLifetimeSeconds";
        let lifetime = option(module, LIFETIME).unwrap_or("3600").parse::<i64>().ok();
        let principal = option(module, "unsecuredLoginPrincipalClaimName").unwrap_or("sub");
        if claims.get(principal).and_then(Value::as_str).is_none_or(|name| name.trim().is_empty()) {
            return Err(JaasError::NoOption("unsecuredLoginStringClaim_sub"));
        }
        Ok(Self {
            claims,
            lifetime_seconds: lifetime.ok_or(JaasError::InvalidOption(LIFETIME))?,
            extensions,
        })
    }

    /// Makes a token at a time, in ms since the Unix epoch.
    pub fn token(&self, now_ms: i64) -> String {
        let now = now_ms as f64 / 1_000.0;
        let mut claims = self.claims.clone();
        claims.insert("iat".to_owned(), json!(now));
        claims.insert("exp".to_owned(), json!(now + self.lifetime_seconds as f64));
        let claims = BASE64_URL.encode(Value::Object(claims).to_string());
        format!("{}.{claims}.", BASE64_URL.encode("{\"alg\":\"none\"}"))
    }
}

/// Reads a list whose first sign separates its items.
fn list(value: &str) -> Value {
    let mut letters = value.chars();
    match letters.next() {
        Some(separator) if value.chars().count() > 1 => letters.as_str().split(separator).collect(),
        _ => Value::Array(Vec::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_of_ones_own_names_whoever_one_likes() {
        let module = LoginModule::parse(
            "M required unsecuredLoginStringClaim_sub=\"ada\" unsecuredLoginListClaim_scope=\",a,b\" \
             unsecuredLoginExtension_lkc=\"x\" unsecuredValidatorRequiredScope=\"a b\";",
        );
        let module = module.expect("a module");
        let login = UnsecuredLogin::new(&module).expect("a login");
        assert_eq!(login.extensions.get("lkc").map(String::as_str), Some("x"));
        let rules = UnsecuredRules::new(Some(&module)).expect("rules");
        let token = login.token(5_000);
        let proven = rules.check(&token, 6_000).expect("a valid token");
        assert_eq!((proven.name.as_str(), proven.expires_ms), ("ada", Some(3_605_000)));
        assert!(rules.check(&token, 3_605_000).is_err());
        assert!(rules.check(&token, 4_000).is_err());
        let strict = LoginModule::parse("M required unsecuredValidatorRequiredScope=c;");
        let strict = UnsecuredRules::new(strict.ok().as_ref()).expect("rules");
        let told = strict.check(&token, 6_000).expect_err("no such scope").told();
        assert_eq!(told, "{\"status\":\"insufficient_scope\", \"scope\":\"[c]\"}");
        let nobody = LoginModule::parse("M required;").expect("a module");
        assert!(UnsecuredLogin::new(&nobody).is_err());
    }
}
