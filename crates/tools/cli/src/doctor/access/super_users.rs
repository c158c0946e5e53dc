//! Logins that 0.3.0 accepted without `principal.super.users.local`, and that its upgrade rejects.
//! Tokens and tickets cannot be listed, so these are candidates.

use client_core::Admin;
use config::ServerConfig;
use config::endpoint::SecurityProtocol;
use kafka_tools::error::Error;
use security::Source;
use wire::Str;

use super::{Access, BROKER, Findings};
use crate::doctor::upgrade::has_old_broker;

const WERE_LOCAL: &str = "principal.super.users.local";

pub(super) async fn look(
    admin: &Admin,
    broker: i32,
    config: &ServerConfig,
    findings: &mut Findings,
) -> Result<(), Error> {
    if !sources(config).iter().any(|it| it.is_external()) || !has_old_broker(admin).await? {
        return Ok(());
    }
    // `--secure` turned it on without a line in the file.
    let running = admin.describe_config_synonyms(BROKER, &Str::from(broker.to_string())).await?;
    let of_broker = running.iter().find(|it| it.name == WERE_LOCAL).and_then(|it| it.value.clone());
    let set = config.static_config().get(WERE_LOCAL).or(of_broker.as_deref());
    if !set.is_some_and(|it| it.trim().eq_ignore_ascii_case("true")) {
        name_locked_out(&Access::read(admin, config).await?, findings);
    }
    Ok(())
}

fn name_locked_out(access: &Access<'_>, findings: &mut Findings) {
    let sources = sources(access.config);
    // The nodes' own logins are exempt.
    let own_names = ["sasl.kerberos.service.name", "sasl.oauthbearer.client.credentials.client.id"]
        .map(|setting| access.config.text_of(setting));
    for (source, login) in
        [(Source::Token, "a token"), (Source::Directory, "LDAP"), (Source::Kerberos, "Kerberos")]
    {
        if !sources.contains(&source) {
            continue;
        }
        let has_other_source = sources.iter().any(|it| *it != source);
        // 0.3.0 kept only tokens and LDAP from the names of local users and from distinguished names.
        let is_kerberos = source == Source::Kerberos;
        let super_users = access.super_users().filter_map(|user| user.strip_prefix("User:"));
        let super_users = super_users.filter(|name| {
            let is_reserved = name.contains('=') || access.local_users.contains(*name);
            *name != "ANONYMOUS" && if is_reserved { is_kerberos } else { has_other_source }
        });
        let is_rejected =
            |name: &&str| !own_names.contains(name) && !access.is_shared(source.name(), name);
        let remedy = format!(
            "If one of them does so rightfully, add {}:NAME to principal.shared.names before the \
             upgrade.",
            source.name()
        );
        findings.affected(
            &format!("after the upgrade, these super users cannot log in with {login}"),
            super_users.filter(is_rejected),
            &remedy,
        );
        let local = access.local_users.iter().map(String::as_str).filter(|_| is_kerberos);
        findings.affected(
            "after the upgrade, these SCRAM and PLAIN users cannot log in with Kerberos",
            local.filter(is_rejected),
            &remedy,
        );
    }
}

/// The sources of the names with which clients can log in at this node.
fn sources(config: &ServerConfig) -> Vec<Source> {
    let statics = config.static_config();
    let mut sources = Vec::new();
    if statics.iter().any(|(name, _)| name.ends_with("ssl.principal.mapping.rules")) {
        sources.push(Source::Certificate);
    }
    for endpoint in &config.listeners.bound {
        if !matches!(endpoint.protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
        {
            continue;
        }
        let prefix = format!("listener.name.{}.", endpoint.listener.to_lowercase());
        let own = |name: &str| statics.get(&format!("{prefix}{name}"));
        let mechanisms =
            own("sasl.enabled.mechanisms").or_else(|| statics.get("sasl.enabled.mechanisms"));
        let handler = own("plain.sasl.server.callback.handler.class").unwrap_or_default();
        for mechanism in mechanisms.unwrap_or("GSSAPI").split(',').map(str::trim) {
            match mechanism {
                "GSSAPI" => sources.push(Source::Kerberos),
                "OAUTHBEARER" => sources.push(Source::Token),
                "PLAIN" if handler.contains("Ldap") => {
                    sources.push(Source::Directory);
                    sources.extend(own("plain.sasl.jaas.config").map(|_| Source::Local));
                }
                _ => sources.push(Source::Local),
            }
        }
    }
    sources
}

#[cfg(test)]
mod tests {
    use config::{Origin, StaticConfig};

    use super::*;

    /// The end of each finding, on a node that has the SCRAM user `sam`.
    fn locked_out(mechanisms: &str, shared: &str) -> Vec<String> {
        let mut statics = StaticConfig::new();
        for (name, value) in [
            ("process.roles", "broker,controller"),
            ("node.id", "1"),
            ("controller.quorum.voters", "1@localhost:9093"),
            ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093,SASL_PLAINTEXT://:9094"),
            (
                "listener.security.protocol.map",
                "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
            ),
            ("controller.listener.names", "CONTROLLER"),
            ("log.dirs", "/data"),
            ("super.users", "User:root;User:sam;User:kafka;User:ANONYMOUS;Group:ops"),
            ("sasl.kerberos.service.name", "kafka"),
            ("sasl.enabled.mechanisms", mechanisms),
            ("principal.shared.names", shared),
        ] {
            statics.set(name, value, Origin::CommandLine);
        }
        let config = ServerConfig::new(statics).unwrap();
        let local_users = ["sam".to_owned()].into();
        let access = Access { config: &config, acls: Vec::new(), local_users, tenants: Vec::new() };
        let mut findings = Findings::of("upgrade");
        name_locked_out(&access, &mut findings);
        findings.all.iter().map(|it| it.text.rsplit(" with ").next().unwrap().to_owned()).collect()
    }

    #[test]
    fn super_users_are_named_if_another_source_could_have_their_name() {
        assert_eq!(locked_out("OAUTHBEARER", ""), [""; 0]);
        assert_eq!(locked_out("OAUTHBEARER,SCRAM-SHA-512", ""), ["a token: root"]);
        assert_eq!(locked_out("OAUTHBEARER,SCRAM-SHA-512", "token:*"), ["a token: root"]);
        assert_eq!(locked_out("OAUTHBEARER,SCRAM-SHA-512", "token:root"), [""; 0]);
        assert_eq!(locked_out("GSSAPI,PLAIN", ""), ["Kerberos: root, sam", "Kerberos: sam"]);
    }
}
