//! Encryption at rest: the key store, and the key of new topics.

use crate::setting::{Setting, long, password, string};

/// The rows, by name.
pub(crate) const ROWS: &[Setting] = &[
    string("default.encryption.key", "").own().works().doc(
        "The `encryption.key` that the controller gives to new topics without one, internal topics \
         included. If empty, such topics are not encrypted.",
    ),
    long("encryption.key.check.interval.ms", 60_000)
        .at_least(100)
        .own()
        .works()
        .doc("How often a broker asks the key store whether its keys were rotated or destroyed."),
    string("encryption.key.file", "").own().works().doc(
        "A file with the keys, one per line as `NAME:VERSION=KEY`, where KEY is 32 bytes in \
         Base64. Changes need no restart.",
    ),
    string("encryption.vault.mount", "transit")
        .own()
        .works()
        .doc("The path at which Vault's transit secrets engine is mounted."),
    string("encryption.vault.ssl.truststore.location", "")
        .own()
        .works()
        .doc("A PEM file with the CA certificates of Vault. If empty, the system's are trusted."),
    password("encryption.vault.token").own().works().doc("The token for Vault."),
    string("encryption.vault.token.file", "")
        .own()
        .works()
        .doc("A file with the token for Vault, read for each request, as Vault Agent renews it."),
    string("encryption.vault.url", "")
        .own()
        .works()
        .doc("The address of the Vault server that has the keys, such as `https://vault:8200`."),
];
