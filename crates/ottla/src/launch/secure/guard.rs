//! Keeps a secure data directory from starting with less security than it had.

use std::fmt::Write as _;
use std::io;
use std::path::Path;

use config::endpoint::SecurityProtocol;
use config::{Origin, ServerConfig, StaticConfig};
use env::Files;
use node::{StartError, refusals};

use super::{failed, folder};

/// Has the names of the [`WATCHED`] settings of the last start. Values can be secrets, so it has none.
pub(super) const LAST_START_FILE: &str = "secure.properties";
const VERSION: &str = "1";
const CHECKS: &str = "secure.checks.enable";

/// Settings that turn a check or a record on, with or without a listener's prefix.
const WATCHED: [&str; 11] = [
    "audit.log.topic",
    "confluent.oauth.groups.claim.name",
    "console.oidc.issuer",
    "ldap.java.naming.provider.url",
    "ldap.tenant.group.prefix",
    "ldap.user.search.filter",
    "plain.sasl.server.callback.handler.class",
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
    "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.oauthbearer.tenant.claim.name",
];

/// Whether the clients of a listener need not authenticate.
pub(crate) fn is_anonymous(config: &ServerConfig, listener: &str) -> bool {
    match config.listeners.protocol(listener) {
        Some(SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl) => false,
        Some(SecurityProtocol::Ssl) => !requests::requires_certificate(config, listener),
        Some(SecurityProtocol::Plaintext) | None => true,
    }
}

fn has_value(settings: &StaticConfig, name: &str, value: &str) -> bool {
    settings.get(name).is_some_and(|own| own.trim().eq_ignore_ascii_case(value))
}

/// Whether the user accepts a configuration that is not secure.
pub(super) fn is_waived(settings: &StaticConfig) -> bool {
    has_value(settings, CHECKS, "false")
}

/// Says how a configuration gives away what the directory's ACLs protect.
fn weakness(config: &ServerConfig) -> Option<String> {
    let settings = config.static_config();
    let bound = config.listeners.bound.iter().map(|endpoint| &endpoint.listener);
    let (open, closed): (Vec<_>, Vec<_>) = bound.partition(|it| is_anonymous(config, it));
    if closed.is_empty() {
        return Some("no listener authenticates its clients".to_owned());
    }
    if !requests::authorizer(config).is_ok_and(|authorizer| authorizer.is_some()) {
        return Some("authorizer.class.name is not set".to_owned());
    }
    let mut super_users = settings.get("super.users").unwrap_or_default().split(';');
    let rights = if super_users.any(|user| user.trim() == "User:ANONYMOUS") {
        "User:ANONYMOUS is in super.users"
    } else if has_value(settings, "allow.everyone.if.no.acl.found", "true") {
        "allow.everyone.if.no.acl.found is true"
    } else {
        return None;
    };
    Some(format!("listener {} does not authenticate its clients, and {rights}", open.first()?))
}

/// Checks that settings are valid and secure without generated keys and logins.
///
/// # Errors
/// Why they are not.
pub(super) fn check_alone(settings: &StaticConfig) -> Result<(), String> {
    let config = ServerConfig::new(settings.clone()).map_err(|error| error.to_string())?;
    refusals::check(&config).map_err(|error| error.to_string())?;
    weakness(&config).map_or(Ok(()), Err)
}

pub(super) fn insecure(folder: &Path, reason: &str) -> StartError {
    StartError::Unsupported(format!(
        "{} is a secure data directory, but this configuration is not secure: {reason}. Leave the \
         listeners and the authorizer to --secure, or configure authentication and ACLs; \
         {CHECKS}=false accepts the risk",
        folder.display()
    ))
}

/// # Errors
/// The configuration is not secure.
pub(super) fn check(config: &ServerConfig) -> Result<(), StartError> {
    let folder = folder(config.static_config()).unwrap_or_default();
    let reason = weakness(config).filter(|_| !is_waived(config.static_config()));
    reason.map_or(Ok(()), |reason| Err(insecure(&folder, &reason)))
}

fn watched(name: &str) -> Option<&'static str> {
    let is_of_listener = name.starts_with("listener.name.");
    WATCHED.into_iter().find(|it| name == *it || is_of_listener && name.ends_with(it))
}

/// The settings without the defaults of `--secure`, which replace nothing that the user had chosen.
fn given(settings: &StaticConfig) -> impl Iterator<Item = (&str, &str)> {
    settings.iter().filter(|(name, _)| settings.origin(name) != Some(&Origin::BuiltIn))
}

/// # Errors
/// A watched setting of the last start is neither set nor explicitly empty.
pub(crate) fn check_dropped(files: &Files, settings: &StaticConfig) -> Result<(), StartError> {
    let path = folder(settings).unwrap_or_default().join(LAST_START_FILE);
    let (shown, mut last) = (path.display().to_string(), StaticConfig::new());
    match files.read(&path) {
        Ok(content) => last.set_file(&shown, &content)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(source) => return Err(failed(&path, source)),
    }
    if last.get("version") != Some(VERSION) {
        return Err(StartError::Unsupported(format!("{shown} is damaged, or of a newer release")));
    }
    let present: Vec<_> = given(settings).filter_map(|(name, _)| watched(name)).collect();
    let dropped = last.iter().filter(|it| watched(it.0).is_some_and(|it| !present.contains(&it)));
    let dropped: Vec<String> = dropped.map(|(name, origin)| format!("{name} ({origin})")).collect();
    if dropped.is_empty() {
        return Ok(());
    }
    Err(StartError::Unsupported(format!(
        "security settings of this node's last start are missing: {}. Pass the same file and \
         options again, or turn a setting off with --override NAME=",
        dropped.join(", ")
    )))
}

/// Records the watched settings of a node that has started.
pub(crate) fn remember(files: &Files, settings: &StaticConfig) -> Result<(), StartError> {
    let mut text = format!(
        "# Written by Ottla: the security settings of the last start, with their origins.\n\
         version={VERSION}\n"
    );
    for (name, _) in given(settings).filter(|it| watched(it.0).is_some() && !it.1.trim().is_empty())
    {
        let origin = settings.origin(name).map(Origin::to_string).unwrap_or_default();
        _ = writeln!(text, "{name}={}", origin.replace(['\\', '\n'], " "));
    }
    super::write(files, &folder(settings).unwrap_or_default().join(LAST_START_FILE), &text)
}
