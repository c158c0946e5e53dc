//! How programs that run by themselves serve HTTP, and how they reach brokers, in the words of
//! Confluent's.

use config::Items;
use config::setting::{Setting, list, password, string};

/// The rows for those who are served, by name.
pub(super) const SERVED: &[Setting] = &[
    string("authentication.method", "NONE").one_of(&["NONE", "BASIC", "BEARER"]).works().doc(
        "`BASIC`: HTTP Basic authentication against the brokers' users, whose ACLs apply. `BEARER`: \
         the same, and also the tokens that the brokers accept by OAUTHBEARER. `NONE`: no \
         authentication.",
    ),
    string("authentication.realm", "ottla")
        .low()
        .works()
        .doc("Realm of HTTP Basic authentication."),
    list("authentication.roles", "*")
        .items(Items::ANY)
        .low()
        .never()
        .doc("Unused: authorization is based on ACLs, not roles."),
    string("ssl.client.authentication", "NONE")
        .one_of(&["NONE", "REQUESTED", "REQUIRED"])
        .works()
        .doc("Whether `https://` listeners require a client certificate (mTLS)."),
    password("ssl.key.password").works().doc("Password of the private key in the keystore."),
    string("ssl.keystore.location", "")
        .works()
        .doc("Keystore for `https://` listeners: PEM, PKCS#12 or JKS."),
    password("ssl.keystore.password").works().doc("Password of the keystore."),
    string("ssl.truststore.location", "")
        .works()
        .doc("Truststore for verifying clients and other Schema Registry instances."),
    password("ssl.truststore.password").works().doc("Password of the truststore."),
];

/// The rows for the way to brokers, by name.
macro_rules! to_brokers {
    ($prefix:literal) => {
        &[
            password(concat!($prefix, "sasl.jaas.config"))
                .works()
                .doc("JAAS configuration with the credentials for the brokers."),
            string(concat!($prefix, "sasl.mechanism"), "GSSAPI")
                .works()
                .doc("SASL mechanism: `PLAIN`, `SCRAM-SHA-256` or `SCRAM-SHA-512`."),
            string(concat!($prefix, "security.protocol"), "PLAINTEXT")
                .one_of(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"])
                .high()
                .works()
                .doc("Security protocol for broker connections."),
            string(concat!($prefix, "ssl.endpoint.identification.algorithm"), "https")
                .low()
                .works()
                .doc("Hostname verification of broker certificates; empty disables it."),
            password(concat!($prefix, "ssl.key.password"))
                .works()
                .doc("Password of the private key in the keystore."),
            string(concat!($prefix, "ssl.keystore.location"), "")
                .works()
                .doc("Keystore with the client certificate for the brokers: PEM, PKCS#12 or JKS."),
            password(concat!($prefix, "ssl.keystore.password"))
                .works()
                .doc("Password of the keystore."),
            string(concat!($prefix, "ssl.truststore.location"), "").works().doc(
                "Truststore for verifying brokers. If empty, the system's CA certificates are \
                     used.",
            ),
            password(concat!($prefix, "ssl.truststore.password"))
                .works()
                .doc("Password of the truststore."),
        ]
    };
}

pub(super) const REGISTRY_TO_BROKERS: &[Setting] = to_brokers!("kafkastore.");
pub(super) const REST_TO_BROKERS: &[Setting] = to_brokers!("client.");
