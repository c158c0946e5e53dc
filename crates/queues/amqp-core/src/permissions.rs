//! The patterns of RabbitMQ's permissions, as far as ACLs can express them: names and prefixes.

use std::collections::BTreeSet;

/// The characters that a name keeps in its topic's name.
fn is_plain(c: char) -> bool {
    c.is_ascii_alphanumeric() || "-._".contains(c)
}

/// Some of the queues and exchanges of a virtual host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scope {
    pub name: String,
    /// It has all names that begin with `name`.
    pub is_prefix: bool,
}

impl Scope {
    pub const ALL: Self = Self { name: String::new(), is_prefix: true };

    /// An unescaped dot in a name stands only for itself, which grants less than in RabbitMQ.
    fn parse(pattern: &str) -> Option<Self> {
        if matches!(pattern, ".*" | ".*$" | ".+" | "^.+" | "^.+$") {
            return Some(Self::ALL);
        }
        let rest = pattern.strip_prefix('^')?;
        let prefix = rest.strip_suffix(".*$").or_else(|| rest.strip_suffix(".*"));
        let whole = rest.strip_suffix('$').filter(|_| prefix.is_none());
        let name = prefix.or(whole).unwrap_or(rest).replace("\\.", ".").replace("\\-", "-");
        name.chars().all(is_plain).then_some(Self { name, is_prefix: whole.is_none() })
    }

    fn pattern(&self) -> String {
        let name = self.name.replace('.', "\\.");
        match (self.is_prefix, name.is_empty()) {
            (true, true) => ".*".to_owned(),
            (true, false) => format!("^{name}.*"),
            (false, _) => format!("^{name}$"),
        }
    }
}

/// Reads alternatives of `.*`, `^prefix.*` and `^name$`. `None` for any other regular expression.
pub fn parse(pattern: &str) -> Option<BTreeSet<Scope>> {
    if matches!(pattern, "" | "^$") {
        return Some(BTreeSet::new());
    }
    pattern.split('|').map(Scope::parse).collect()
}

/// The inverse of [`parse`], in one of the possible spellings.
pub fn pattern(scopes: &BTreeSet<Scope>) -> String {
    if scopes.contains(&Scope::ALL) {
        return Scope::ALL.pattern();
    }
    scopes.iter().map(Scope::pattern).collect::<Vec<_>>().join("|")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_prefixes_are_read_and_written() {
        for (given, written) in [
            (".*", ".*"),
            ("^.*$", ".*"),
            ("", ""),
            ("^$", ""),
            (r"^amq\.default$|^shop\..*", r"^amq\.default$|^shop\..*"),
            ("^shop-", "^shop-.*"),
        ] {
            assert_eq!(parse(given).as_ref().map(pattern).as_deref(), Some(written), "{given}");
        }
    }

    #[test]
    fn what_acls_cannot_express_is_not_guessed() {
        for given in ["shop", ".*-events$", "^(a|b).*", r"^a\.*", "^a[0-9]", "^a:b", "^a|"] {
            assert_eq!(parse(given), None, "{given}");
        }
    }
}
