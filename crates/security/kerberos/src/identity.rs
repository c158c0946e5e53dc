//! Whom a login module names.

use authentication::LoginModule;

/// Who logs in, or is logged in to, and where its keys and tickets are: what a line with
/// `Krb5LoginModule` says. The library knows what the line leaves out, from `/etc/krb5.conf` and the
/// environment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    pub principal: Option<String>,
    /// The file with the keys.
    pub keytab: Option<String>,
    /// The file with the tickets of a client that has no keys.
    pub tickets: Option<String>,
}

impl Identity {
    /// Reads the options of the module.
    pub fn new(module: &LoginModule) -> Self {
        let file = |name| {
            let path = module.option(name)?;
            // Java takes a URL as well.
            Some(path.strip_prefix("file:").unwrap_or(path).to_owned())
        };
        let principal = module.option("principal").map(str::to_owned);
        Self { principal, keytab: file("keyTab"), tickets: file("ticketCache") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_those_of_java() {
        let read = |options: &str| {
            let module = LoginModule::parse(&format!("K required {options};")).expect("a module");
            let Identity { principal, keytab, tickets } = Identity::new(&module);
            [principal, keytab, tickets].map(Option::unwrap_or_default)
        };
        assert_eq!(
            read(r#"useKeyTab=true keyTab="/etc/kafka.keytab" principal="kafka/host@REALM""#),
            ["kafka/host@REALM", "/etc/kafka.keytab", ""]
        );
        assert_eq!(read(r#"keyTab="file:/etc/keys""#), ["", "/etc/keys", ""]);
        assert_eq!(read(r#"useTicketCache=true ticketCache="/tmp/t""#), ["", "", "/tmp/t"]);
    }
}
