//! SASL mechanisms.

use crate::setting::{Setting, boolean, class, double, int, list, long, password, short, string};
use crate::valid::{Items, Valid};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    class("sasl.client.callback.handler.class", "").null().never().doc(
        "Callback handler class for connections to other nodes. Java classes are not \
         loaded.",
    ),
    list("sasl.enabled.mechanisms", "GSSAPI")
        .works()
        .items(Items::ANY)
        .per_broker()
        .doc("Enabled SASL mechanisms."),
    password("sasl.jaas.config")
        .works()
        .per_broker()
        .doc("JAAS configuration, with the prefix `listener.name.{name}.{mechanism}.`."),
    string("sasl.kerberos.kinit.cmd", "/usr/bin/kinit")
        .per_broker()
        .never()
        .doc("Path of `kinit`."),
    long("sasl.kerberos.min.time.before.relogin", 60_000)
        .per_broker()
        .never()
        .doc("Minimum time between Kerberos logins."),
    list("sasl.kerberos.principal.to.local.rules", "DEFAULT")
        .works()
        .items(Items::ANY)
        .per_broker()
        .doc("Rules that map Kerberos principals to short names."),
    string("sasl.kerberos.service.name", "")
        .works()
        .null()
        .per_broker()
        .doc("Kerberos service name of the brokers."),
    double("sasl.kerberos.ticket.renew.jitter", 0.05)
        .per_broker()
        .never()
        .doc("Random jitter added to the ticket renewal time."),
    double("sasl.kerberos.ticket.renew.window.factor", 0.8)
        .per_broker()
        .never()
        .doc("Fraction of a ticket's lifetime after which it is renewed."),
    class("sasl.login.callback.handler.class", "")
        .null()
        .never()
        .doc("Callback handler class for logins. Java classes are not loaded."),
    class("sasl.login.class", "").null().never().doc("Login class. Java classes are not loaded."),
    int("sasl.login.connect.timeout.ms", 0)
        .works()
        .null()
        .low()
        .doc("Connect timeout for the identity provider."),
    int("sasl.login.read.timeout.ms", 0)
        .works()
        .null()
        .low()
        .doc("Read timeout for the identity provider."),
    short("sasl.login.refresh.buffer.seconds", 300)
        .per_broker()
        .doc("Refresh credentials at least this long before they expire."),
    short("sasl.login.refresh.min.period.seconds", 60)
        .per_broker()
        .doc("Minimum time between credential refreshes."),
    double("sasl.login.refresh.window.factor", 0.8)
        .per_broker()
        .doc("Fraction of a credential's lifetime after which it is refreshed."),
    double("sasl.login.refresh.window.jitter", 0.05)
        .per_broker()
        .doc("Random jitter added to the credential refresh time."),
    long("sasl.login.retry.backoff.max.ms", 10_000)
        .works()
        .low()
        .doc("Maximum backoff between login attempts with the identity provider."),
    long("sasl.login.retry.backoff.ms", 100)
        .works()
        .low()
        .doc("Initial backoff between login attempts with the identity provider."),
    string("sasl.mechanism.controller.protocol", "GSSAPI")
        .works()
        .high()
        .doc("SASL mechanism for connections to controllers."),
    string("sasl.mechanism.inter.broker.protocol", "GSSAPI")
        .works()
        .per_broker()
        .doc("SASL mechanism for inter-broker traffic; must be in `sasl.enabled.mechanisms`."),
    boolean("sasl.oauthbearer.allow.unverified.audience", false)
        .works()
        .doc("Without `sasl.oauthbearer.expected.audience`, accept tokens for any audience."),
    boolean("sasl.oauthbearer.allow.unverified.issuer", false)
        .works()
        .doc("Without `sasl.oauthbearer.expected.issuer`, accept tokens of any issuer."),
    string("sasl.oauthbearer.assertion.algorithm", "RS256")
        .valid(Valid::OneOfAnyCase(&["ES256", "RS256"]))
        .doc("Signing algorithm of JWT assertions."),
    string("sasl.oauthbearer.assertion.claim.aud", "").null().doc("Audience claim of assertions."),
    int("sasl.oauthbearer.assertion.claim.exp.seconds", 300)
        .between(0, 86_400)
        .low()
        .doc("Lifetime of assertions."),
    string("sasl.oauthbearer.assertion.claim.iss", "").null().doc("Issuer claim of assertions."),
    boolean("sasl.oauthbearer.assertion.claim.jti.include", false)
        .doc("Include a unique `jti` claim in each assertion."),
    int("sasl.oauthbearer.assertion.claim.nbf.seconds", 60)
        .between(0, 3600)
        .low()
        .doc("Seconds in the past from which assertions are valid (`nbf` claim)."),
    string("sasl.oauthbearer.assertion.claim.sub", "").null().doc("Subject claim of assertions."),
    string("sasl.oauthbearer.assertion.file", "")
        .null()
        .doc("File with a pre-generated JWT assertion."),
    string("sasl.oauthbearer.assertion.private.key.file", "")
        .null()
        .doc("PEM file with the private key that signs assertions."),
    password("sasl.oauthbearer.assertion.private.key.passphrase")
        .doc("Passphrase of the assertion private key."),
    string("sasl.oauthbearer.assertion.template.file", "")
        .null()
        .doc("JSON file with additional headers and claims for assertions."),
    string("sasl.oauthbearer.client.credentials.client.id", "")
        .works()
        .null()
        .doc("Client ID for the OAuth client credentials grant."),
    password("sasl.oauthbearer.client.credentials.client.secret")
        .works()
        .doc("Client secret for the OAuth client credentials grant."),
    int("sasl.oauthbearer.clock.skew.seconds", 30)
        .works()
        .low()
        .doc("Clock skew allowed when validating tokens."),
    list("sasl.oauthbearer.expected.audience", "")
        .works()
        .items(Items::ANY)
        .high()
        .doc("Accepted token audiences. A listener with a JWKS URL requires it."),
    string("sasl.oauthbearer.expected.issuer", "")
        .works()
        .null()
        .high()
        .doc("Expected token issuer. A listener with a JWKS URL requires it."),
    long("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000)
        .works()
        .low()
        .doc("Refresh interval of the JWKS."),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", 10_000)
        .works()
        .low()
        .doc("Maximum backoff between attempts to fetch the JWKS."),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", 100)
        .works()
        .low()
        .doc("Initial backoff between attempts to fetch the JWKS."),
    string("sasl.oauthbearer.jwks.endpoint.url", "")
        .works()
        .null()
        .doc("JWKS URL of the OAuth/OIDC provider: http, https or file."),
    class(
        "sasl.oauthbearer.jwt.retriever.class",
        "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever",
    )
    .never()
    .doc("Class that retrieves JWTs. Java classes are not loaded."),
    class(
        "sasl.oauthbearer.jwt.validator.class",
        "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
    )
    .never()
    .doc("Class that validates JWTs. A custom class stops the first start."),
    string("sasl.oauthbearer.scope", "").works().null().doc("Scope of token requests."),
    string("sasl.oauthbearer.scope.claim.name", "scope")
        .works()
        .low()
        .doc("Name of the claim that holds the scope."),
    string("sasl.oauthbearer.sub.claim.name", "sub")
        .works()
        .low()
        .doc("Name of the claim that holds the principal."),
    string("sasl.oauthbearer.token.endpoint.url", "")
        .works()
        .null()
        .doc("Token endpoint URL of the OAuth/OIDC provider."),
    class("sasl.server.callback.handler.class", "").null().never().doc(
        "Callback handler class for authenticating clients. A custom class stops the first start.",
    ),
    int("sasl.server.max.receive.size", 524_288)
        .works()
        .doc("Maximum request size during SASL authentication."),
];
