//! The claims of a token, for those who need more of it than its subject.

use serde_json::{Map, Value};
use sorting::SharedSort as _;

use super::BadToken;
use super::jwt::{Jwt, find};

/// A token with more groups is rejected.
const GROUPS_MAX: usize = 1_024;

/// Claims that differ between the tokens that one user gets for the same permissions.
const PER_TOKEN: [&str; 13] = [
    "exp",
    "iat",
    "nbf",
    "jti",
    "auth_time",
    "nonce",
    "at_hash",
    "sid",
    "session_state",
    "acr",
    // Microsoft Entra's
    "uti",
    "rh",
    "aio",
];

/// What a token says. It means nothing unless the token is also verified.
pub struct Claims {
    claims: Map<String, Value>,
    is_signed: bool,
    expires_ms: Option<i64>,
}

/// The groups in a token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClaimedGroups {
    pub names: Vec<String>,
    /// The token only points to its groups, as Microsoft Entra's do if there are too many.
    pub is_partial: bool,
}

impl Claims {
    /// Reads a token without checking its signature.
    ///
    /// # Errors
    /// It is not a JWT.
    pub fn unverified(token: &str) -> Result<Self, BadToken> {
        let token = Jwt::parse(token)?;
        let is_signed = !token.signature.is_empty() && token.header("alg") != Some("none");
        Ok(Self { is_signed, expires_ms: token.time_ms("exp")?, claims: token.claims })
    }

    /// Whether the token has a signature, valid or not.
    pub fn is_signed(&self) -> bool {
        self.is_signed
    }

    /// In ms since the Unix epoch.
    pub fn expires_ms(&self) -> Option<i64> {
        self.expires_ms
    }

    fn at(&self, path: &str) -> Option<&Value> {
        find(&self.claims, path)
    }

    /// A claim that is a string.
    ///
    /// # Errors
    /// It has another type.
    pub fn text(&self, path: &str) -> Result<Option<&str>, BadToken> {
        let wrong = || BadToken::new(format!("claim {path} is not a string"));
        self.at(path).map(|value| value.as_str().ok_or_else(wrong)).transpose()
    }

    /// The groups in a claim, which is a string or an array of strings. Without it there are none.
    ///
    /// # Errors
    /// It has another type, or too many groups.
    pub fn groups(&self, path: &str) -> Result<ClaimedGroups, BadToken> {
        let items = match self.at(path) {
            Some(Value::Array(items)) => items.as_slice(),
            Some(one) => std::slice::from_ref(one),
            None => &[],
        };
        if items.len() > GROUPS_MAX {
            return Err(BadToken::new(format!("claim {path} has more than {GROUPS_MAX} groups")));
        }
        let wrong =
            || BadToken::new(format!("claim {path} is not a string or an array of strings"));
        let names = items.iter().map(|item| item.as_str().map(str::to_owned).ok_or_else(wrong));
        let is_elsewhere = self.claims.get("_claim_names").is_some_and(|it| it.get(path).is_some());
        let is_partial = is_elsewhere || self.claims.get("hasgroups") == Some(&Value::Bool(true));
        Ok(ClaimedGroups { names: names.collect::<Result<_, _>>()?, is_partial })
    }

    /// The organization in a claim: a string, or the only item of an array or key of an object.
    pub(super) fn organization(&self, path: &str) -> Result<Option<String>, BadToken> {
        let names = match self.at(path) {
            Some(Value::Object(by_name)) => by_name.keys().cloned().collect(),
            _ => self.groups(path)?.names,
        };
        if names.len() > 1 {
            return Err(BadToken::new(format!("claim {path} names several tenants")));
        }
        Ok(names.into_iter().next())
    }

    /// Equal for two tokens if one only renews the other: same user, groups and scopes.
    pub fn grant(&self) -> String {
        let mut lasting: Vec<_> =
            self.claims.iter().filter(|(name, _)| !PER_TOKEN.contains(&name.as_str())).collect();
        lasting.shared_sort_by_key(|(name, _)| *name);
        Value::from_iter(lasting.into_iter().map(|(name, value)| (name, value.clone()))).to_string()
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use serde_json::json;

    use super::*;
    use crate::bearer::jwt::BASE64_URL;

    fn claims(claims: &Value) -> Claims {
        let header = BASE64_URL.encode(r#"{"alg":"RS256"}"#);
        let token = format!("{header}.{}.AAAA", BASE64_URL.encode(claims.to_string()));
        Claims::unverified(&token).expect("a token")
    }

    #[test]
    fn groups_come_from_a_claim_or_a_path() {
        let token = claims(&json!({
            "groups": ["a", "b"], "one": "c", "https://example.com/groups": ["d"],
            "realm_access": {"roles": ["e"]}, "numbers": [1], "object": {},
            "many": vec!["g"; GROUPS_MAX + 1],
        }));
        for (path, expected) in [
            ("groups", "a,b"),
            ("one", "c"),
            ("https://example.com/groups", "d"),
            ("realm_access.roles", "e"),
            ("realm_access.other", ""),
            ("missing", ""),
        ] {
            let groups = token.groups(path).expect(path);
            assert_eq!((groups.names.join(",").as_str(), groups.is_partial), (expected, false));
        }
        for path in ["numbers", "object", "many"] {
            assert!(token.groups(path).is_err(), "{path}");
        }
        let overage = claims(&json!({"_claim_names": {"groups": "src1"}}));
        assert!(overage.groups("groups").expect("no groups").is_partial);
    }

    #[test]
    fn only_a_renewed_token_has_the_same_grant() {
        let of = |groups, exp| claims(&json!({"sub": "a", "groups": groups, "exp": exp})).grant();
        assert_eq!(of("x", 1), of("x", 2));
        assert_ne!(of("x", 1), of("y", 1));
    }
}
