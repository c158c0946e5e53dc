//! What the resources that configure Kafka clients have in common.

use std::collections::BTreeMap;

use crate::Field;
use crate::cluster::Listener;

pub(crate) const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

/// Escapes a value for double quotes in `sasl.jaas.config`.
pub(crate) fn quote(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r")
}

/// Returns the value of `sasl.jaas.config`, in which the name and the password stay data.
pub(crate) fn jaas(module: &str, username: &str, password: &str) -> String {
    format!("{module} required username=\"{}\" password=\"{}\";", quote(username), quote(password))
}

pub(crate) fn security_protocol(is_tls: bool, is_sasl: bool) -> &'static str {
    match (is_tls, is_sasl) {
        (false, false) => "PLAINTEXT",
        (true, false) => "SSL",
        (false, true) => "SASL_PLAINTEXT",
        (true, true) => "SASL_SSL",
    }
}

/// Chooses the listener for a client in a pod: an internal one, and the most secure of those.
pub(crate) fn best_listener(listeners: Vec<Listener<'_>>) -> Option<Listener<'_>> {
    let usable = |listener: &Listener<'_>| {
        matches!(listener.authentication, None | Some("tls" | "scram-sha-512"))
    };
    listeners.into_iter().filter(usable).min_by_key(|listener| {
        let is_external = !matches!(listener.kind, "internal" | "cluster-ip");
        let authentication = listener.authentication;
        (is_external, authentication.is_none(), !listener.is_tls, authentication == Some("tls"))
    })
}

/// Reads a `config`. A list becomes a comma-separated value.
pub(crate) fn settings(config: &Field<'_>) -> BTreeMap<String, String> {
    let value = |field: Field<'_>| {
        if field.raw().is_array() {
            let items: Option<Vec<String>> = field.items().iter().map(Field::scalar).collect();
            items.map(|items| items.join(","))
        } else {
            field.scalar()
        }
    };
    let entries = config.entries().into_iter();
    entries.filter_map(|(name, field)| Some((name.to_owned(), value(field)?))).collect()
}

#[cfg(test)]
mod tests {
    use authentication::LoginModule;

    #[test]
    fn a_client_reads_back_any_password() {
        for password in ["plain", "a\" other=\"b", "back\\slash\\", "two\r\nlines;", "é // /* '"] {
            let module = LoginModule::parse(&super::jaas("a.Module", "x\"y", password)).unwrap();
            assert_eq!(module.options.len(), 2);
            assert_eq!(module.option("username"), Some("x\"y"));
            assert_eq!(module.option("password"), Some(password));
        }
    }
}
