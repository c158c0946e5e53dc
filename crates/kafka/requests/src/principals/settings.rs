//! The settings that decide which source a name belongs to.

use config::{ServerConfig, Value};
use security::{LoginModule, Mechanism, PlainMessage, Source};

use crate::logins::{LoginsError, Offered, source_of};

const ANY_NAME: &str = "*";

#[derive(Default)]
pub(crate) struct NameSettings {
    /// `principal.shared.names`
    shared: Vec<(Source, String)>,
    /// The user names in `super.users`.
    super_users: Vec<String>,
    /// The group names in `super.users`.
    super_groups: Vec<String>,
    /// The PLAIN users of each listener.
    plain: Vec<LoginModule>,
    /// The SCRAM users that nodes log in as.
    pub(super) node_users: Vec<String>,
    /// The SCRAM and PLAIN users as which this node logs in to others.
    pub(crate) node_logins: Vec<String>,
    /// The listeners on which nodes log in with a token or with Kerberos, each with that source.
    node_listeners: Vec<(Source, String)>,
    /// The names that this node's own token or Kerberos principal probably has.
    own_names: Vec<String>,
    /// The sources of the names with which clients can log in at this node.
    sources: Vec<Source>,
    /// Whether a listener checks passwords with LDAP.
    pub(super) has_directory_logins: bool,
}

impl NameSettings {
    pub(crate) fn read(config: &ServerConfig) -> Result<Self, LoginsError> {
        let shared = match config.value("principal.shared.names") {
            Some(Value::List(entries)) => {
                entries.iter().map(|it| shared_name(it)).collect::<Result<_, _>>()?
            }
            _ => Vec::new(),
        };
        let super_users = config.static_config().get("super.users").unwrap_or_default().split(';');
        let named = |kind: &str| {
            super_users
                .clone()
                .filter_map(|it| Some(it.trim().strip_prefix(kind)?.to_owned()))
                .collect()
        };
        // Without such rules a certificate has a distinguished name, which no other source may use.
        let mut names = config.static_config().iter().map(|(name, _)| name);
        let maps_certificates = names.any(|it| it.ends_with("ssl.principal.mapping.rules"));
        Ok(Self {
            shared,
            super_users: named("User:"),
            super_groups: named("Group:"),
            node_listeners: node_listeners(config),
            own_names: [
                "sasl.kerberos.service.name",
                "sasl.oauthbearer.client.credentials.client.id",
            ]
            .map(|name| config.text_of(name).to_owned())
            .into(),
            sources: Vec::from_iter(maps_certificates.then_some(Source::Certificate)),
            ..Self::default()
        })
    }

    /// Adds the users of a listener's mechanism.
    pub(crate) fn add(&mut self, offered: &Offered) {
        self.has_directory_logins |= offered.uses_ldap;
        if offered.uses_ldap {
            self.sources.push(Source::Directory);
        }
        if !offered.uses_ldap || offered.users.is_some() {
            self.sources.push(source_of(offered.mechanism));
        }
        match (offered.mechanism, &offered.users) {
            (Mechanism::Plain, Some(users)) => self.plain.push(users.clone()),
            (Mechanism::Scram(_), Some(own)) => {
                self.node_users.extend(own.option("username").map(str::to_owned))
            }
            _ => {}
        }
    }

    /// Adds the user that a mechanism's settings name, for a listener that nodes connect to.
    pub(crate) fn add_node_login(&mut self, offered: &Offered) {
        let name = offered.users.as_ref().and_then(|own| own.option("username"));
        self.node_logins.extend(name.map(str::to_owned));
        let Some(own) = &offered.users else { return };
        let primary = own.option("principal").and_then(|it| it.split(['/', '@']).next());
        let subjects = ["clientId", "unsecuredLoginStringClaim_sub"].map(|it| own.option(it));
        self.own_names.extend(subjects.into_iter().chain([primary]).flatten().map(str::to_owned));
    }

    pub(super) fn is_plain_user(&self, name: &str) -> bool {
        self.plain.iter().any(|users| PlainMessage::password_of(users, name).is_some())
    }

    pub(super) fn is_super_user(&self, name: &str) -> bool {
        self.super_users.iter().any(|user| user == name)
    }

    /// Whether a name in `super.users` can stand for a user of another source than `source`.
    pub(super) fn is_foreign_super_user(&self, source: Source, name: &str) -> bool {
        // A distinguished name is a certificate's, such as that of the nodes under Strimzi.
        self.is_super_user(name)
            && (name.contains('=') || self.sources.iter().any(|it| *it != source))
    }

    /// Whether a login can be that of a node. The source chooses its name, so any super user's counts.
    pub(super) fn may_be_node(&self, listener: &str, source: Source, name: &str) -> bool {
        self.node_listeners.iter().any(|(of, at)| *of == source && at == listener)
            && self.is_super_user(name)
    }

    pub(super) fn is_own_name(&self, name: &str) -> bool {
        self.own_names.iter().any(|it| it == name)
    }

    /// Whether a group is in `super.users`, and not listed as the same in tokens and LDAP.
    pub(super) fn is_unshared_super_group(&self, group: &str) -> bool {
        let is_listed = |(source, name): &(Source, String)| {
            *source == Source::Token && name.strip_prefix("Group:") == Some(group)
        };
        self.super_groups.iter().any(|it| it == group) && !self.shared.iter().any(is_listed)
    }

    /// Whether `source` may use a name of another source. A wildcard makes nobody a super user.
    pub(super) fn is_shared(&self, source: Source, name: &str) -> bool {
        let takes_wildcard = source == Source::Local || !self.is_super_user(name);
        let mut of_source = self.shared.iter().filter(|(of, _)| *of == source);
        of_source.any(|(_, shared)| shared == name || takes_wildcard && shared == ANY_NAME)
    }
}

fn node_listeners(config: &ServerConfig) -> Vec<(Source, String)> {
    let listeners = &config.listeners;
    let mut found = Vec::new();
    for (setting, names) in [
        ("sasl.mechanism.inter.broker.protocol", std::slice::from_ref(&listeners.inter_broker)),
        ("sasl.mechanism.controller.protocol", &listeners.controller_names[..]),
    ] {
        let source = config.text_of(setting).parse().map(source_of).unwrap_or_default();
        if source.is_external() {
            found.extend(names.iter().map(|name| (source, name.clone())));
        }
    }
    found
}

fn shared_name(entry: &str) -> Result<(Source, String), LoginsError> {
    use Source::{Directory, Kerberos, Local, Token};
    match entry.split_once(':').map(|(source, name)| (Source::from_name(source), name)) {
        Some((Some(source @ (Token | Directory | Kerberos | Local)), name)) if !name.is_empty() => {
            Ok((source, name.to_owned()))
        }
        _ => Err(LoginsError::SharedName(entry.to_owned())),
    }
}
