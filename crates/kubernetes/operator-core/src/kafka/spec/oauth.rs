//! Translates the options of Strimzi's OAuth library into a listener's `sasl.oauthbearer.*` settings.
//!
//! They are the fields of the authentication type `oauth` in v1beta2, and JAAS options of the type
//! `custom` in v1.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use authentication::LoginModule;

use crate::Field;
use crate::clients::quote;
use crate::kafka::node_config::SECRETS;

pub(super) const HANDLER: &str =
    "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";
pub(super) const PRINCIPAL_BUILDER: &str =
    "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder";
const MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
const JAAS: &str = "oauthbearer.sasl.jaas.config";
const REAUTHENTICATION: &str = "connections.max.reauth.ms";

/// Fields, with their JAAS options after `oauth.`.
const OPTIONS: [(&str, &str); 12] = [
    ("accessTokenIsJwt", "access.token.is.jwt"),
    ("checkAccessTokenType", "check.access.token.type"),
    ("checkAudience", "check.audience"),
    ("checkIssuer", "check.issuer"),
    ("clientId", "client.id"),
    ("fallbackUserNameClaim", "fallback.username.claim"),
    ("fallbackUserNamePrefix", "fallback.username.prefix"),
    ("groupsClaim", "groups.claim"),
    ("jwksEndpointUri", "jwks.endpoint.uri"),
    ("jwksRefreshSeconds", "jwks.refresh.seconds"),
    ("userNameClaim", "username.claim"),
    ("validIssuerUri", "valid.issuer.uri"),
];

/// Those that only tune the library.
const IGNORED: [(&str, &str); 10] = [
    ("clientSecret", "client.secret"),
    ("connectTimeoutSeconds", "connect.timeout.seconds"),
    ("enableMetrics", "enable.metrics"),
    ("failFast", "fail.fast"),
    ("httpRetries", "http.retries"),
    ("httpRetryPauseMs", "http.retry.pause.millis"),
    ("includeAcceptHeader", "include.accept.header"),
    ("jwksExpirySeconds", "jwks.expiry.seconds"),
    ("jwksMinRefreshPauseSeconds", "jwks.refresh.min.pause.seconds"),
    ("readTimeoutSeconds", "read.timeout.seconds"),
];

type Settings = BTreeMap<String, String>;

#[derive(Default)]
pub(crate) struct OAuth {
    /// The Secrets with the provider's CA certificates, each with a key or a pattern of keys.
    pub(crate) trusted: Vec<(String, String)>,
    /// The entry of a node's Secret that gets them.
    pub(crate) truststore: String,
    pub(super) warnings: Vec<String>,
    /// By the name of their field.
    options: BTreeMap<&'static str, String>,
    /// The settings `ssl.*` for the connection to the provider.
    tls: Settings,
}

impl OAuth {
    /// Reads an authentication of type `oauth`. It is strict, so other fields are errors.
    pub(super) fn of_fields(field: &Field<'_>, listener: &str, settings: &mut Settings) -> Self {
        let source = |source: &Field<'_>| {
            let key = source.get("certificate").or(source.get("pattern")).required().string();
            source.get("secretName").required().string().zip(key)
        };
        let mut oauth = Self {
            trusted: field
                .get("tlsTrustedCertificates")
                .items()
                .iter()
                .filter_map(source)
                .collect(),
            truststore: format!("oauth-{listener}.crt"),
            options: OPTIONS
                .iter()
                .filter_map(|(it, _)| Some((*it, field.get(it).scalar()?)))
                .collect(),
            ..Self::default()
        };
        IGNORED.iter().for_each(|(name, _)| field.get(name).ignore("it has no effect in Ottla"));
        for (name, supported) in [("enableOauthBearer", true), ("enablePlain", false)] {
            if field.get(name).bool() == Some(!supported) {
                field.get(name).reject("tokens are accepted only with OAUTHBEARER");
            }
        }
        if !oauth.trusted.is_empty() {
            let path = format!("{SECRETS}/{}", oauth.truststore);
            oauth.tls.insert("ssl.truststore.location".to_owned(), path);
        }
        if field.get("disableTlsHostnameVerification").bool() == Some(true) {
            oauth.tls.insert("ssl.endpoint.identification.algorithm".to_owned(), String::new());
        }
        if let Some(seconds) =
            field.get("maxSecondsWithoutReauthentication").int(0..=i32::MAX.into())
        {
            settings.insert(REAUTHENTICATION.to_owned(), (seconds * 1_000).to_string());
        }
        settings.insert("sasl.enabled.mechanisms".to_owned(), "OAUTHBEARER".to_owned());
        oauth.finish(field, settings)
    }

    /// Replaces the JAAS options in the settings of a `listenerConfig` that names [`HANDLER`].
    pub(super) fn of_jaas(config: &Field<'_>, settings: &mut Settings) -> Self {
        let (field, mut oauth) = (config.get(JAAS), Self::default());
        let module = LoginModule::parse(settings.get(JAAS).map_or("", String::as_str));
        let module = module.inspect_err(|error| field.error(format!("is invalid: {error}")));
        for (option, value) in module.into_iter().flat_map(|module| module.options) {
            let name = option.strip_prefix("oauth.").unwrap_or_default();
            if let Some((known, _)) = OPTIONS.iter().find(|(_, it)| *it == name) {
                oauth.options.insert(known, value);
            } else if name.starts_with("ssl.truststore.") || name.starts_with("ssl.endpoint.") {
                oauth.tls.insert(name.to_owned(), value);
            } else if IGNORED.iter().any(|(_, it)| *it == name) {
                oauth.warnings.push(format!("{}: {option} has no effect in Ottla", field.path()));
            } else if option != "unsecuredLoginStringClaim_sub" && name != "config.id" {
                field.error(format!("has the option {option}, which is not supported"));
            }
        }
        oauth.finish(&field, settings)
    }

    fn finish(self, field: &Field<'_>, settings: &mut Settings) -> Self {
        if let Err(error) = self.validation(settings).and_then(|()| self.claims(settings)) {
            field.error(error);
        } else if !self.checks_audience_or_waives_it() {
            // The settings are complete, since pods are replaced from a saved spec that may lack this.
            field.error(format!(
                "would accept ID tokens and the tokens of other applications; set {} to true, or to \
                 accept them, set it and {} to false",
                named("checkAudience"),
                named("checkAccessTokenType")
            ));
        }
        let options = self.tls.iter().map(|(name, value)| format!(" {name}=\"{}\"", quote(value)));
        settings.insert(
            JAAS.to_owned(),
            format!("{MODULE} required{};", options.collect::<Vec<_>>().concat()),
        );
        if let Some(limit) = settings.get(REAUTHENTICATION).cloned() {
            settings.entry(format!("oauthbearer.{REAUTHENTICATION}")).or_insert(limit);
        }
        self
    }

    /// The claim `typ` is not checked, so only the audience keeps ID tokens out.
    fn checks_audience_or_waives_it(&self) -> bool {
        match self.flag("checkAudience") {
            Ok(Some(true)) => true,
            Ok(Some(false)) => self.flag("checkAccessTokenType") == Ok(Some(false)),
            _ => false,
        }
    }

    fn text(&self, name: &str) -> Result<&str, String> {
        let value = self.options.get(name).map(|it| it.trim()).filter(|it| !it.is_empty());
        value.ok_or_else(|| format!("needs {}", named(name)))
    }

    fn flag(&self, name: &str) -> Result<Option<bool>, String> {
        let flag = self.options.get(name).map(|value| value.to_ascii_lowercase().parse());
        flag.transpose().map_err(|_| format!("needs true or false in {}", named(name)))
    }

    /// Adds the settings that say which tokens are valid.
    fn validation(&self, settings: &mut Settings) -> Result<(), String> {
        for (name, supported) in [("accessTokenIsJwt", true), ("checkAccessTokenType", false)] {
            if self.flag(name)? == Some(!supported) {
                return Err(format!("supports only {supported} in {}", named(name)));
            }
        }
        let mut set = |name, value: &str| {
            drop(settings.insert(format!("sasl.oauthbearer.{name}"), value.into()))
        };
        let url = self.text("jwksEndpointUri")?;
        if !url.starts_with("https://") && !url.starts_with("http://") {
            return Err(format!("needs an http or https URL in {}", named("jwksEndpointUri")));
        }
        set("jwks.endpoint.url", url);
        let seconds = self.text("jwksRefreshSeconds").unwrap_or("300").parse::<NonZeroU32>();
        let seconds =
            seconds.map_err(|_| format!("needs a positive {}", named("jwksRefreshSeconds")))?;
        set("jwks.endpoint.refresh.ms", &format!("{seconds}000"));
        match (self.text("validIssuerUri"), self.flag("checkIssuer")?) {
            (Err(_), Some(false)) => set("allow.unverified.issuer", "true"),
            (issuer, _) => set("expected.issuer", issuer?),
        }
        match self.flag("checkAudience")? {
            Some(true) => set("expected.audience", self.text("clientId")?),
            _ => set("allow.unverified.audience", "true"),
        }
        Ok(())
    }

    /// Adds the settings that say whom a token names.
    fn claims(&self, settings: &mut Settings) -> Result<(), String> {
        for (name, setting) in [
            ("userNameClaim", "sasl.oauthbearer.sub.claim.name"),
            ("fallbackUserNameClaim", "sasl.oauthbearer.fallback.claim.name"),
            ("groupsClaim", "confluent.oauth.groups.claim.name"),
        ] {
            let Ok(claim) = self.text(name) else { continue };
            let claim = claim.strip_prefix("$.").filter(|_| name == "groupsClaim").unwrap_or(claim);
            if claim.starts_with('.') || claim.contains(['$', '[', '*', ',', '@']) {
                return Err(format!("supports no JSONPath query in {}", named(name)));
            }
            settings.insert(setting.to_owned(), claim.to_owned());
        }
        // Without a prefix, the broker would use its own, and ACLs would not match.
        if self.text("fallbackUserNameClaim").is_ok() {
            let prefix = self.text("fallbackUserNamePrefix")?.to_owned();
            settings.insert("sasl.oauthbearer.fallback.prefix".to_owned(), prefix);
        }
        Ok(())
    }
}

/// Returns both names of an option.
fn named(field: &str) -> String {
    let option = OPTIONS.iter().find(|(known, _)| *known == field).map_or("", |(_, option)| option);
    format!("{field} (oauth.{option})")
}
