//! Authorization, delegation tokens, TLS.

use crate::setting::{Setting, boolean, class, list, long, password, string};
use crate::valid::{Items, Valid};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    string("allow.everyone.if.no.acl.found", "false")
        .internal()
        .own()
        .works()
        .doc("If `true`, resources without any ACL are accessible to all users."),
    string("authorizer.class.name", "").valid(Valid::NonNull).low().works().doc(
        "Authorizer class; Kafka's StandardAuthorizer selects the built-in one. Empty disables \
         authorization.",
    ),
    string(system_topics::SECRET_READERS, "").cluster_wide().own().works().doc(
        "The principals whose ACLs for the topic `*` still apply to the internal topics that hold \
         secrets, separated by semicolons. An upgrade or a migration lists those who had such an \
         ACL. Remove it once they have ACLs for these topics by name.",
    ),
    long("connections.max.reauth.ms", 0).works().doc(
        "Time after which clients must re-authenticate; 0 disables it. Set it per mechanism with \
         the prefix `listener.name.{name}.{mechanism}.`.",
    ),
    long("delegation.token.expiry.check.interval.ms", 3_600_000)
        .works()
        .at_least(1)
        .low()
        .doc("Interval between checks for expired delegation tokens."),
    long("delegation.token.expiry.time.ms", 86_400_000)
        .works()
        .at_least(1)
        .doc("How long a delegation token is valid before it must be renewed."),
    long("delegation.token.max.lifetime.ms", 604_800_000)
        .works()
        .at_least(1)
        .doc("Maximum lifetime of a delegation token, including renewals."),
    password("delegation.token.secret.key")
        .works()
        .doc("Secret key that signs delegation tokens; must be the same on all nodes."),
    class(
        "principal.builder.class",
        "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
    )
    .per_broker()
    .never()
    .doc(
        "Class that builds the principal of an authenticated connection. A custom class stops the \
         first start.",
    ),
    string("security.providers", "").null().low().never().doc("Java security providers."),
    boolean("ssl.allow.dn.changes", false)
        .low()
        .doc("Allow a keystore update to change the certificate's distinguished name."),
    boolean("ssl.allow.san.changes", false)
        .low()
        .doc("Allow a keystore update to change the certificate's subject alternative names."),
    list("ssl.cipher.suites", "")
        .works()
        .items(Items::ANY)
        .per_broker()
        .doc("Enabled cipher suites; if empty, the defaults."),
    string("ssl.client.auth", "none")
        .works()
        .one_of(&["required", "requested", "none"])
        .per_broker()
        .doc("Client certificate authentication (mTLS): `required`, `requested` or `none`."),
    list("ssl.enabled.protocols", "TLSv1.2,TLSv1.3")
        .works()
        .items(Items::ANY)
        .per_broker()
        .doc("Enabled TLS versions."),
    string("ssl.endpoint.identification.algorithm", "https")
        .works()
        .low()
        .per_broker()
        .doc("Hostname verification of server certificates; empty disables it."),
    class("ssl.engine.factory.class", "")
        .null()
        .low()
        .per_broker()
        .never()
        .doc("SSL engine factory class. A custom class stops the first start."),
    password("ssl.key.password").works().per_broker().doc("Password of the private key."),
    string("ssl.keymanager.algorithm", "SunX509")
        .per_broker()
        .never()
        .doc("Java key manager algorithm."),
    password("ssl.keystore.certificate.chain")
        .works()
        .per_broker()
        .doc("Certificate chain in PEM."),
    password("ssl.keystore.key").works().per_broker().doc("Private key in PEM."),
    string("ssl.keystore.location", "").works().null().per_broker().doc("Path of the keystore."),
    password("ssl.keystore.password").works().per_broker().doc("Password of the keystore."),
    string("ssl.keystore.type", "JKS")
        .never()
        .per_broker()
        .doc("Format of the keystore: JKS, PKCS12 or PEM."),
    string("ssl.principal.mapping.rules", "DEFAULT")
        .works()
        .low()
        .doc("Rules that map a certificate's distinguished name to a principal."),
    string("ssl.protocol", "TLSv1.3").per_broker().doc("Protocol of the Java SSLContext."),
    string("ssl.provider", "").null().per_broker().never().doc("Java security provider for TLS."),
    string("ssl.secure.random.implementation", "")
        .null()
        .low()
        .per_broker()
        .never()
        .doc("Java random number generator for TLS."),
    string("ssl.trustmanager.algorithm", "PKIX")
        .per_broker()
        .never()
        .doc("Java trust manager algorithm."),
    password("ssl.truststore.certificates")
        .works()
        .per_broker()
        .doc("Trusted certificates in PEM."),
    string("ssl.truststore.location", "")
        .works()
        .null()
        .per_broker()
        .doc("Path of the truststore."),
    password("ssl.truststore.password").works().per_broker().doc("Password of the truststore."),
    string("ssl.truststore.type", "JKS")
        .never()
        .per_broker()
        .doc("Format of the truststore: JKS, PKCS12 or PEM."),
    string("super.users", "")
        .internal()
        .own()
        .works()
        .doc("Principals that bypass ACLs, such as `User:admin;User:node`."),
];
