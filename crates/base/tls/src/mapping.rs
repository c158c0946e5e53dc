//! `ssl.principal.mapping.rules`: what the owner of a certificate is called in ACLs.

use std::fmt;

use authentication::Replacement;

/// The rules; the first that matches counts.
#[derive(Debug)]
pub(crate) struct Mapping(Vec<Rule>);

enum Rule {
    Default,
    Replace(Replacement, Case),
}

#[derive(Clone, Copy, PartialEq)]
enum Case {
    Kept,
    Lower,
    Upper,
}

impl fmt::Debug for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("DEFAULT"),
            Self::Replace(replacement, _) => write!(f, "RULE:{replacement:?}"),
        }
    }
}

impl Mapping {
    /// Reads rules such as `RULE:^CN=(.*?),.*$/$1/L,DEFAULT`; `None` if one is invalid.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (mut rules, mut rest) = (Vec::new(), text.trim());
        while !rest.is_empty() {
            let (rule, after) = match rest.strip_prefix("DEFAULT") {
                Some(after) => (Rule::Default, after),
                None => {
                    let (pattern, after) = part(rest.strip_prefix("RULE:")?)?;
                    let (replacement, after) = part(after)?;
                    let (case, after) = match after.chars().next() {
                        Some('L') => (Case::Lower, &after[1..]),
                        Some('U') => (Case::Upper, &after[1..]),
                        _ => (Case::Kept, after),
                    };
                    let whole = Replacement::new(&format!("^(?:{pattern})$"), replacement)?;
                    (Rule::Replace(whole, case), after)
                }
            };
            rules.push(rule);
            let after = after.trim_start();
            rest = if after.is_empty() { after } else { after.strip_prefix(',')?.trim_start() };
        }
        Some(Self(rules))
    }

    /// The name for the owner of a certificate; `None` if no rule matches.
    pub(crate) fn apply(&self, owner: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(owner.to_owned()),
            Rule::Replace(replacement, case) => {
                let name = replacement.apply(owner, false)?;
                Some(match case {
                    Case::Kept => name,
                    Case::Lower => name.to_lowercase(),
                    Case::Upper => name.to_uppercase(),
                })
            }
        })
    }
}

/// The text up to the next slash that is not escaped, and what follows it.
fn part(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let end = text.find(|letter| {
        let is_end = letter == '/' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        is_end
    })?;
    Some((&text[..end], &text[end + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of Apache Kafka's documentation.
    #[test]
    fn the_first_rule_that_matches_counts() {
        let rules = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/,\
                     RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L,\
                     RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L,DEFAULT";
        let rules = Mapping::parse(rules).expect("rules");
        for (owner, name) in [
            (
                "CN=serviceuser,OU=ServiceUsers,O=Unknown,L=Unknown,ST=Unknown,C=Unknown",
                "serviceuser",
            ),
            ("CN=adminUser,OU=Admin,O=Unknown,L=Unknown,ST=Unknown,C=Unknown", "adminuser@admin"),
            ("OU=x,cn=Kafka1.Example.com,O=y", "kafka1.example.com"),
            ("O=only", "O=only"),
        ] {
            assert_eq!(rules.apply(owner).as_deref(), Some(name), "{owner}");
        }
    }

    #[test]
    fn rules_can_be_wrong_or_match_nothing() {
        for wrong in ["RULE:a", "RULE:a/b", "RULE:(/b/", "NOPE", "RULE:a/b/LL", "DEFAULT DEFAULT"] {
            assert!(Mapping::parse(wrong).is_none(), "{wrong}");
        }
        assert_eq!(Mapping::parse("RULE:a/b/").expect("a rule").apply("c"), None);
        assert_eq!(
            Mapping::parse("RULE:(a)\\/b/$1\\$$2/U").expect("a rule").apply("a/b").as_deref(),
            Some("A$$2")
        );
    }
}
