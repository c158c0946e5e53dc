//! Checks the passwords of existing users where AMQP clients need no login.
//!
//! AMQP has no anonymous login that clients use by default, so such a server takes any name that
//! is nobody's. A client that gives a user's name expects its password to be checked.

use amqp_server::PasswordCheck;
use metadata::ScramCredential;
use security::{LoginModule, PlainMessage, ScramHash};
use service::Host;
use subtle::ConstantTimeEq as _;
use web::Credentials;
use wire::Str;

/// The name that RabbitMQ's clients give by default.
const GUEST: &str = "guest";

pub(super) fn check(host: Host<'_>) -> PasswordCheck {
    let view = host.view.clone();
    let has_directory = host.identity.directory.is_some();
    let settings = host.config.static_config().iter();
    let plain_users: Vec<LoginModule> = settings
        .filter(|(name, _)| name.ends_with(".plain.sasl.jaas.config"))
        .filter_map(|(_, line)| LoginModule::parse(line).ok())
        .collect();
    PasswordCheck::new(move |Credentials { name, password }| {
        let Some(image) = view.image() else { return false };
        let scram = image
            .scram
            .credentials_of(&Str::copy_from(name))
            .map(|(mechanism, stored)| {
                ScramHash::from_code(mechanism)
                    .is_some_and(|hash| is_password(hash, stored, password))
            })
            .collect::<Vec<_>>();
        let plain = plain_users.iter().filter_map(|users| PlainMessage::password_of(users, name));
        let plain = plain.map(|stored| bool::from(stored.as_bytes().ct_eq(password.as_bytes())));
        let is_right = scram.into_iter().chain(plain).reduce(|first, second| first || second);
        // Any other name may be that of an LDAP user.
        is_right.unwrap_or(!has_directory || name == GUEST)
    })
}

fn is_password(hash: ScramHash, stored: &ScramCredential, password: &str) -> bool {
    let salted = hash.salted(password, &stored.salt, stored.iterations);
    let given = hash.credential(&salted, &stored.salt, stored.iterations);
    given.stored_key[..].ct_eq(&stored.stored_key).into()
}
