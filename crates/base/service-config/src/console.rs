//! The settings of the console.

use config::setting::{Setting, boolean, long, password, string};
use config::{Password, typed};

typed! {
    /// The settings of the console.
    pub struct ConsoleConfig in crate::NODE => {
        assistant_api_key: Option<Password> = "console.assistant.api.key",
        assistant_model: String = "console.assistant.model",
        assistant_url: String = "console.assistant.url",
        cluster_name: String = "console.cluster.name",
        connect_url: String = "console.connect.url",
        read_only: bool = "console.read.only",
        sql_url: String = "console.sql.url",
    }
}

/// The rows, by name.
pub(crate) const ROWS: &[Setting] = &[
    password("console.assistant.api.key")
        .own()
        .works()
        .doc("API key that the console's assistant sends to its endpoint as a bearer token."),
    string("console.assistant.model", "")
        .own()
        .works()
        .doc("Model that the console's assistant uses. It must support tool calls."),
    string("console.assistant.url", "").own().works().doc(
        "Base URL of an OpenAI-compatible API for the console's assistant, such as \
         `http://localhost:11434/v1`. If empty, the assistant is off. Questions and tool results, \
         including records, are sent there.",
    ),
    string("console.cluster.name", "")
        .own()
        .works()
        .doc("Name of the cluster in the console's header. If empty, its address is shown."),
    string("console.connect.url", "http://localhost:8083").own().works().doc(
        "Kafka Connect URL used by the console, as `http://host:port`. Unless it is set, the \
         console uses the node's own Kafka Connect.",
    ),
    string("console.oidc.authorization.parameters", "")
        .own()
        .works()
        .doc("Additional query parameters of the authorization request, such as `audience=kafka`."),
    string("console.oidc.client.id", "")
        .own()
        .works()
        .doc("The console's client ID at the identity provider."),
    password("console.oidc.client.secret")
        .own()
        .works()
        .doc("The console's client secret. Without it, the console is a public client."),
    string("console.oidc.issuer", "").own().works().doc(
        "Issuer URL of the OpenID Connect provider for single sign-on to the console. If \
         empty, single sign-on is off.",
    ),
    string("console.oidc.redirect.url", "").own().works().doc(
        "Redirect URI that is registered at the provider: the console's URL in browsers, \
         followed by `/auth/callback`.",
    ),
    string("console.oidc.scope", "openid")
        .own()
        .works()
        .doc("Scopes of the authorization request, separated by spaces."),
    long("console.oidc.session.max.ms", 28_800_000)
        .at_least(1_000)
        .own()
        .works()
        .doc("Time after which a user of the console must sign in again."),
    string("console.oidc.ssl.truststore.location", "").own().works().doc(
        "Truststore for verifying the provider. If empty, the system's CA certificates are \
         used.",
    ),
    password("console.oidc.ssl.truststore.password")
        .own()
        .works()
        .doc("Password of that truststore."),
    boolean("console.read.only", false).own().works().doc(
        "Whether this node's console rejects all changes, whatever the user's permissions. This \
         covers its API, its SQL editor and AI agents, but no other port.",
    ),
    string("console.sql.url", "http://localhost:8088").own().works().doc(
        "SQL server used by the console, as `http://host:port`. Unless it is set, the console uses \
         the node's own.",
    ),
];
