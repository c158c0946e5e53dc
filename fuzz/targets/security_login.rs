//! Takes whatever clients and identity providers may send: messages of every mechanism, tokens with
//! a set of keys, and the lines of login modules.

#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use security::{
    BadToken, Claims, KerberosContext, LoginModule, Mechanism, Proven, SaslServer, ScramCredential,
    ScramHash, TokenKeys, TokenRules, UnsecuredRules, Users,
};

/// One user with a password, a token, and an unsigned one.
struct Known(LoginModule, ScramCredential);

impl Users for Known {
    fn plain(&self) -> Option<&LoginModule> {
        Some(&self.0)
    }

    fn scram(&self, _: ScramHash, user: &str) -> Option<ScramCredential> {
        (user == "ada").then(|| self.1.clone())
    }

    fn delegation_token(&self, hash: ScramHash, id: &str) -> Option<(ScramCredential, Proven)> {
        let proven = Proven {
            expires_ms: Some(1),
            secret: Some(security::Secret::DelegationToken(id.to_owned())),
            ..Proven::user("ada".to_owned())
        };
        Some((self.scram(hash, id)?, proven))
    }

    fn bearer(&self, token: &str) -> Result<Proven, BadToken> {
        UnsecuredRules::new(None).expect("rules").check(token, 1_000_000)
    }

    fn kerberos(&self) -> Option<Box<dyn KerberosContext>> {
        None
    }
}

const SALT: &[u8] = b"salt";

// The first byte chooses what the rest is: a set of keys and a token with a zero byte between, the
// line of a login module, or two messages of a mechanism with a zero byte between.
fuzz_target!(|data: &[u8]| {
    let Some((&choice, data)) = data.split_first() else { return };
    let middle = data.iter().rposition(|byte| *byte == 0).unwrap_or(data.len());
    let (first, second) = (&data[..middle], data.get(middle + 1..).unwrap_or_default());
    let mechanism = match choice % 6 {
        0 => {
            let rules = TokenRules {
                allow_unverified_audience: false,
                clock_skew_ms: 0,
                expected_audience: Vec::new(),
                expected_issuer: None,
                scope_claim: "scope".to_owned(),
                sub_claim: "sub".to_owned(),
                fallback: None,
            };
            let keys = TokenKeys::parse(first).unwrap_or_default();
            let token = String::from_utf8_lossy(second);
            if let Ok(claims) = Claims::unverified(&token) {
                let _ = (claims.groups("realm.groups"), claims.grant());
            }
            // Nobody can have signed it.
            match rules.check(&token, &keys, 1_000_000) {
                Err(_) => return,
                Ok(proven) => assert!(!proven.name.is_empty()),
            }
            return;
        }
        1 => {
            let _ = LoginModule::parse(&String::from_utf8_lossy(data));
            return;
        }
        2 => Mechanism::Plain,
        3 => Mechanism::Scram(ScramHash::Sha256),
        4 => Mechanism::Scram(ScramHash::Sha512),
        _ => Mechanism::OAuthBearer,
    };
    let hash = match mechanism {
        Mechanism::Scram(hash) => hash,
        _ => ScramHash::Sha256,
    };
    let users = LoginModule::parse("M required user_ada=secret;").expect("a module");
    // A salted password costs too much to be made each time; nobody knows this one.
    let users = Known(users, hash.credential(&[7; 64], SALT, 4_096));
    let mut server = SaslServer::new(mechanism);
    for message in [first, second] {
        match server.answer(message, &users, || "nonce".to_owned()) {
            Ok(answer) if answer.user.is_some() => {
                assert_eq!(answer.user.map(|user| user.name.is_empty()), Some(false));
                return;
            }
            Ok(_) => {}
            Err(_) => return,
        }
    }
});
