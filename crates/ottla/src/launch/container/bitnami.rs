//! The users and the mounted files of Bitnami's image.
//!
//! Its default password is public, so it is never used: a node without a login of its own uses that
//! of the first client.

use std::collections::BTreeMap;
use std::path::PathBuf;

use config::properties;
use node::Declared;
use security::{LoginModule, ScramHash};

use super::jaas::{self, ENABLED, OF_CONTROLLERS};
use super::setup::{CONTROLLER_NAMES, Setup};
use crate::launch::start::read;

const USERS: &str = "KAFKA_CLIENT_USERS";
const OF_BROKERS: &str = "sasl.mechanism.inter.broker.protocol";
const GENERATED: &str = "# Written at every start. Delete this line to keep your changes.\n";

#[derive(Clone)]
struct User {
    name: String,
    password: String,
}

/// Returns the login module of a mechanism with passwords, and its hash if that is SCRAM.
fn module(mechanism: &str, login: Option<&User>) -> Option<(LoginModule, Option<ScramHash>)> {
    let (class, hash) = match mechanism {
        "plain" => ("plain.PlainLoginModule", None),
        "scram-sha-256" => ("scram.ScramLoginModule", Some(ScramHash::Sha256)),
        "scram-sha-512" => ("scram.ScramLoginModule", Some(ScramHash::Sha512)),
        _ => return None,
    };
    let mut options = BTreeMap::new();
    if let Some(user) = login {
        options.insert("username".to_owned(), user.name.clone());
        options.insert("password".to_owned(), user.password.clone());
    }
    Some((LoginModule { name: format!("org.apache.kafka.common.security.{class}"), options }, hash))
}

pub(super) fn mounted(setup: &Setup<'_>, file: &str) -> Option<PathBuf> {
    let dirs = ["bitnami/kafka/config", "opt/bitnami/kafka/config"];
    dirs.iter().map(|dir| setup.root.join(dir).join(file)).find(|path| path.exists())
}

/// Accepts one underscore in `KAFKA_CFG_LISTENER_NAME_SASL_SSL_…` and `…_SASL_PLAINTEXT_…`.
pub(super) fn rename_listener_settings(setup: &mut Setup<'_>) {
    if setup.names_in("listeners").iter().any(|it| it == "sasl") {
        return;
    }
    let names = setup.settings.iter().filter_map(|it| it.0.strip_prefix("listener.name.sasl."));
    for rest in names.map(str::to_owned).collect::<Vec<_>>() {
        let meant = format!("listener.name.sasl_{rest}");
        if setup.get(&meant).is_none()
            && let Some((value, origin)) =
                setup.settings.remove(&format!("listener.name.sasl.{rest}"))
        {
            setup.settings.set(meant, value, origin);
        }
    }
}

/// Configures the SASL listeners from `kafka_jaas.conf` and from the variables for users.
pub(super) fn add_users(setup: &mut Setup<'_>) {
    let listeners = setup.listeners_with("sasl");
    if listeners.is_empty() {
        return;
    }
    let clients = clients(setup);
    let broker = user(setup, "inter.broker", "user").or_else(|| clients.first().cloned());
    let controller = user(setup, "controller", "controller_user").or_else(|| broker.clone());
    let file = mounted(setup, "kafka_jaas.conf");
    if controller.is_none() && file.is_none() {
        return;
    }
    setup.fill(ENABLED, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", USERS);
    let first = setup.list(ENABLED).into_iter().next().unwrap_or_default();
    setup.fill(OF_BROKERS, &first, USERS);
    setup.fill(OF_CONTROLLERS, "PLAIN", USERS);
    if let Some(file) = file {
        jaas::apply(setup, &file);
    }
    let of_brokers = ["inter.broker.listener.name", "security.inter.broker.protocol"];
    let of_brokers = of_brokers.iter().find_map(|it| setup.get(it));
    let of_brokers = of_brokers.unwrap_or("PLAINTEXT").to_lowercase();
    for listener in listeners {
        if setup.names_in(CONTROLLER_NAMES).contains(&listener) {
            let mechanism = setup.list(OF_CONTROLLERS).concat();
            setup.fill(&format!("listener.name.{listener}.{ENABLED}"), &mechanism, USERS);
            configure(setup, &listener, controller.as_ref(), &[]);
        } else {
            let own = broker.as_ref().filter(|_| listener == of_brokers);
            configure(setup, &listener, own, &clients);
        }
    }
    if let Some(text) = clients.first().and_then(|it| client_properties(setup, it)) {
        write_client_files(setup, &text);
    }
}

/// Returns `None` unless the listener for clients takes passwords.
fn client_properties(setup: &mut Setup<'_>, client: &User) -> Option<String> {
    let listener = setup.take("client.listener.name").as_deref().unwrap_or("client").to_lowercase();
    if !setup.listeners_with("sasl").contains(&listener) {
        return None;
    }
    let named = setup.take("client.sasl.mechanism").map(|it| it.to_lowercase());
    let mut mechanisms = named.into_iter().chain(jaas::mechanisms(setup, &listener));
    let (login, mechanism) = mechanisms.find_map(|it| Some((module(&it, Some(client))?.0, it)))?;
    let has_tls = setup.listeners_with("ssl").contains(&listener);
    let mut text = GENERATED.to_owned();
    properties::append(
        &mut text,
        "security.protocol",
        if has_tls { "SASL_SSL" } else { "SASL_PLAINTEXT" },
    );
    properties::append(&mut text, "sasl.mechanism", &mechanism.to_uppercase());
    properties::append(&mut text, "sasl.jaas.config", &login.to_line());
    for (name, value) in setup.settings.iter() {
        if has_tls
            && ["ssl.key", "ssl.truststore.", "ssl.endpoint."].iter().any(|it| name.starts_with(it))
        {
            properties::append(&mut text, name, value.trim());
        }
    }
    Some(text)
}

/// The image has these files empty. One that the user has mounted or edited stays.
fn write_client_files(setup: &mut Setup<'_>, text: &str) {
    for role in ["producer", "consumer"] {
        let path = setup.root.join(format!("opt/bitnami/kafka/config/{role}.properties"));
        if read(&path).is_ok_and(|it| it.is_empty() || it.starts_with(GENERATED.as_bytes()))
            && let Err(error) = env::Files::os().write_secret(&path, text.as_bytes())
        {
            setup.warnings.push(format!("cannot write {}: {error}", path.display()));
        }
    }
}

fn clients(setup: &mut Setup<'_>) -> Vec<User> {
    let names = setup.take("client.users");
    let passwords = setup.take("client.passwords").unwrap_or_default();
    if names.is_none() && passwords.is_empty() {
        return Vec::new();
    }
    let [names, passwords] = [names.as_deref().unwrap_or("user"), passwords.as_str()].map(|text| {
        Vec::from_iter(text.split([',', ';', ' ']).filter(|it| !it.is_empty()).map(str::to_owned))
    });
    if names.len() != passwords.len() {
        let warning = format!("ignoring {USERS}: KAFKA_CLIENT_PASSWORDS needs one for each user");
        setup.warnings.push(warning);
        return Vec::new();
    }
    names.into_iter().zip(passwords).map(|(name, password)| User { name, password }).collect()
}

fn user(setup: &mut Setup<'_>, role: &str, default_name: &str) -> Option<User> {
    let password = setup.take(&format!("{role}.password"))?;
    let name = setup.take(&format!("{role}.user")).unwrap_or_else(|| default_name.to_owned());
    Some(User { name, password })
}

/// Lets `clients` log in at a listener, and the node itself as `own`.
fn configure(setup: &mut Setup<'_>, listener: &str, own: Option<&User>, clients: &[User]) {
    for mechanism in jaas::mechanisms(setup, listener) {
        let Some((mut login, hash)) = module(&mechanism, own) else { continue };
        for User { name, password } in own.into_iter().chain(clients).cloned() {
            if let Some(hash) = hash {
                setup.declared.push(Declared::User { name, password, hash });
            } else {
                login.options.entry(format!("user_{name}")).or_insert(password);
            }
        }
        setup.fill(&jaas::setting(listener, &mechanism), &login.to_line(), USERS);
    }
}
