//! Finds the users whose access changes when a cluster is upgraded from a release, or moved from an
//! Apache Kafka, in which a principal was only a name. Also checks the LDAP directory.

mod directory;
mod names;
mod services;
mod super_users;

use std::collections::BTreeSet;

use client_core::{Admin, TenantDescription};
use config::ServerConfig;
use kafka_tools::error::Error;
use metadata::Acl;
use security::LoginModule;
use wire::Str;

use super::{Finding, Findings};
use crate::authorization::{BROKER, acls_of, secret_readers};

/// The maximum number of names in a finding.
const NAMES_MAX: usize = 200;
const LDAP_URL: &str = "ldap.java.naming.provider.url";
const JWKS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

/// The users and rules of a cluster, and the configuration that it will have.
struct Access<'a> {
    config: &'a ServerConfig,
    acls: Vec<Acl>,
    /// The users of SCRAM and PLAIN.
    local_users: BTreeSet<String>,
    tenants: Vec<TenantDescription>,
}

fn of_secrets(readers: Result<BTreeSet<String>, Error>) -> Findings {
    let mut secrets = Findings::of("secrets");
    let readers = readers.unwrap_or_else(|error| {
        secrets.warning(
            format!("cannot check who reads the topics with secrets: {error}"),
            "Run the command on a broker, or with the --config of a super user.",
        );
        BTreeSet::new()
    });
    secrets.affected(
        "an ACL for all topics gives the passwords of connectors and other stored secrets to",
        readers.iter().map(String::as_str),
        &format!(
            "Grant those topics by name to whoever needs them, then run `ottla config unset \
             broker all {}`.",
            system_topics::SECRET_READERS
        ),
    );
    secrets
}

pub(super) async fn look(admin: &Admin, broker: i32, local: Option<&ServerConfig>) -> Vec<Finding> {
    let secrets = of_secrets(Box::pin(secret_readers(admin)).await);
    let Some(config) = local else { return secrets.all };
    let (mut of_ldap, mut findings) = (Findings::of("ldap"), Findings::of("upgrade"));
    let directory = directory::read(admin.cluster().env(), config, &mut of_ldap).await;
    let checked = match Access::before_upgrade(admin, broker, config, &mut findings).await {
        Ok(None) => Box::pin(super_users::look(admin, broker, config, &mut findings)).await,
        Ok(Some(access)) => {
            names::look(&access, &mut findings);
            if let Some(directory) = &directory {
                directory.look(&access, &mut findings);
            }
            services::look(&access.acls, &mut findings);
            Ok(())
        }
        Err(error) => Err(error),
    };
    if let Err(error) = checked {
        findings.warning(
            format!("cannot check whose access an upgrade changes: {error}"),
            "Run the command on a broker, or with the --config of a super user.",
        );
    }
    of_ldap.all.extend(findings.all);
    of_ldap.all.extend(secrets.all);
    of_ldap.all
}

impl<'a> Access<'a> {
    async fn read(admin: &Admin, config: &'a ServerConfig) -> Result<Self, Error> {
        let acls = match acls_of(admin).await {
            // There is no authorizer.
            Err(Error::Refused(_)) => Vec::new(),
            acls => acls?,
        };
        let of_scram = admin.describe_scram(None).await?.into_iter().map(|it| it.0.to_string());
        let tenants = admin.describe_tenants().await?;
        let mut access = Self { config, acls, local_users: of_scram.collect(), tenants };
        let modules = access.settings("plain.sasl.jaas.config").flat_map(LoginModule::parse);
        let options: Vec<String> = modules.flat_map(|it| it.options.into_keys()).collect();
        access
            .local_users
            .extend(options.iter().filter_map(|it| Some(it.strip_prefix("user_")?.to_owned())));
        Ok(access)
    }

    /// `None` if the cluster already keeps the sources of names apart.
    async fn before_upgrade(
        admin: &Admin,
        broker: i32,
        config: &'a ServerConfig,
        findings: &mut Findings,
    ) -> Result<Option<Self>, Error> {
        if admin.whoami().await?.is_some() {
            return Ok(None);
        }
        let access = Self::read(admin, config).await?;
        let running =
            admin.describe_config_synonyms(BROKER, &Str::from(broker.to_string())).await?;
        for name in [LDAP_URL, JWKS_URL] {
            let mut entries = running.iter().filter(|entry| entry.name.ends_with(name));
            let is_set =
                entries.any(|it| it.value.as_ref().map_or(it.is_sensitive, |it| !it.is_empty()));
            if is_set && !access.has(name) {
                findings.warning(
                    format!("broker {broker} has {name}, but its users were not checked"),
                    "Run the command with that broker's file and --override options.",
                );
            }
        }
        Ok(Some(access))
    }

    /// The values of a setting, with or without a listener's prefix.
    fn settings(&self, name: &str) -> impl Iterator<Item = &str> {
        let all = self.config.static_config().iter().filter(move |it| it.0.ends_with(name));
        all.map(|(_, value)| value.trim()).filter(|value| !value.is_empty())
    }

    fn has(&self, name: &str) -> bool {
        self.settings(name).next().is_some()
    }

    fn has_ldap_logins(&self) -> bool {
        self.settings("plain.sasl.server.callback.handler.class").any(|it| it.contains("Ldap"))
    }

    fn super_users(&self) -> impl Iterator<Item = &str> {
        self.config.static_config().get("super.users").unwrap_or_default().split(';').map(str::trim)
    }

    /// Whether `principal.shared.names` lets a source keep a name.
    fn is_shared(&self, source: &str, name: &str) -> bool {
        let is_super = self.super_users().any(|it| it.strip_prefix("User:").unwrap_or(it) == name);
        let entries = self.settings("principal.shared.names").flat_map(|list| list.split(','));
        let mut names = entries.filter_map(|it| it.trim().strip_prefix(source)?.strip_prefix(':'));
        names.any(|it| it == name || it == "*" && (source == "local" || !is_super))
    }
}

impl Findings {
    /// Warns of a change, if it affects anybody.
    fn affected<'a>(&mut self, what: &str, names: impl IntoIterator<Item = &'a str>, remedy: &str) {
        let names: BTreeSet<&str> = names.into_iter().collect();
        let some: Vec<&str> = names.iter().take(NAMES_MAX).copied().collect();
        let more = match names.len() - some.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        if !some.is_empty() {
            self.warning(format!("{what}: {}{more}", some.join(", ")), remedy);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_readers_of_secrets_are_a_warning() {
        assert!(of_secrets(Ok(BTreeSet::new())).all.is_empty());
        let found = of_secrets(Err(Error::Io(std::io::ErrorKind::TimedOut.into()))).all;
        assert!(found[0].text.starts_with("cannot check who reads"));
    }
}
