//! Where the name of a user comes from.

use std::fmt;

/// What has vouched for a user's name. Equal names from different sources need not be the same user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// The client has not authenticated.
    #[default]
    Anonymous,
    /// A SCRAM credential, or a PLAIN user in a listener's settings.
    Local,
    Certificate,
    Kerberos,
    /// LDAP.
    Directory,
    /// An OAuth identity provider.
    Token,
    DelegationToken,
}

const SOURCES: [(Source, &str); 7] = [
    (Source::Anonymous, "anonymous"),
    (Source::Local, "local"),
    (Source::Certificate, "certificate"),
    (Source::Kerberos, "kerberos"),
    (Source::Directory, "directory"),
    (Source::Token, "token"),
    (Source::DelegationToken, "delegation-token"),
];

impl Source {
    /// The name in settings, audit events and stored identities.
    pub fn name(self) -> &'static str {
        SOURCES.iter().find(|(source, _)| *source == self).map_or("", |(_, name)| name)
    }

    /// Whether another system chooses the names of these users.
    pub fn is_external(self) -> bool {
        matches!(self, Self::Directory | Self::Token | Self::Kerberos)
    }

    pub fn from_name(name: &str) -> Option<Self> {
        SOURCES.iter().find(|(_, known)| *known == name).map(|(source, _)| *source)
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
