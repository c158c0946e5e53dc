//! `sasl.kerberos.principal.to.local.rules`: what a principal of Kerberos is called in ACLs.

use crate::Replacement;

/// The rules; the first that fits counts.
#[derive(Debug)]
pub struct KerberosNames {
    /// The realm of this machine, to which the rule `DEFAULT` applies.
    realm: String,
    rules: Vec<Rule>,
}

#[derive(Debug)]
enum Rule {
    Default,
    Own(Box<OwnRule>),
}

/// A rule such as `RULE:[2:$1@$0](.*@EXAMPLE.COM)s/@.*//L`.
#[derive(Debug)]
struct OwnRule {
    /// It is for principals with as many parts before the realm.
    parts: usize,
    /// The text that the rest is about, in which `$0` is the realm and `$1` the first part.
    format: String,
    /// All of that text has to match.
    pattern: Option<Replacement>,
    replacement: Option<Replacement>,
    replaces_all: bool,
    case: Option<char>,
}

/// A rule cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a valid rule; expected DEFAULT or a rule such as \
     RULE:[1:$1@$0](.*@EXAMPLE.COM)s/@.*//"
)]
pub struct InvalidRule(pub String);

impl KerberosNames {
    /// Reads rules.
    ///
    /// # Errors
    /// One of them is invalid.
    pub fn new<'a>(
        realm: &str,
        rules: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, InvalidRule> {
        let read = |rule: &str| Rule::parse(rule).ok_or_else(|| InvalidRule(rule.to_owned()));
        let rules = rules.into_iter().map(str::trim).map(read).collect::<Result<_, _>>()?;
        Ok(Self { realm: realm.to_owned(), rules })
    }

    /// The short name of a principal such as `kafka/host@EXAMPLE.COM`.
    ///
    /// # Errors
    /// No rule makes a short name of it; the text is for the log.
    pub fn short(&self, principal: &str) -> Result<String, String> {
        let Some((name, realm)) = principal.split_once('@') else {
            return Ok(principal.to_owned());
        };
        let parts: Vec<&str> = [realm].into_iter().chain(name.split('/')).collect();
        if realm.contains(['@', '/']) || parts.len() > 3 {
            return Err(format!(
                "{principal} is not a valid Kerberos principal with at most two components"
            ));
        }
        let found = self.rules.iter().find_map(|rule| match rule {
            Rule::Default => (realm == self.realm).then(|| parts[1].to_owned()),
            Rule::Own(rule) => rule.apply(&parts),
        });
        let none =
            || format!("no rule in sasl.kerberos.principal.to.local.rules matches {principal}");
        let short = found.ok_or_else(none)?;
        if short.contains(['@', '/']) {
            return Err(format!(
                "sasl.kerberos.principal.to.local.rules maps {principal} to {short}, which is \
                 not a valid short name"
            ));
        }
        Ok(short)
    }
}

impl Rule {
    fn parse(text: &str) -> Option<Self> {
        if text == "DEFAULT" {
            return Some(Self::Default);
        }
        let (parts, rest) = text.strip_prefix("RULE:[")?.split_once(':')?;
        let (format, mut rest) = rest.split_once(']')?;
        let parts = usize::from(parts.parse::<u8>().ok()?);
        // It fails for every name, or for none.
        expand(format, &vec![""; parts + 1])?;
        let (mut pattern, mut replacement, mut replaces_all) = (None, None, false);
        if let Some(after) = rest.strip_prefix('(') {
            let (text, after) = after.split_once(')')?;
            pattern = Some(Replacement::new(&format!("^(?:{text})$"), "")?);
            rest = after;
        }
        if let Some(after) = rest.strip_prefix("s/") {
            let (from, after) = after.split_once('/')?;
            let (to, after) = after.split_once('/')?;
            replacement = Some(Replacement::new(from, to)?);
            replaces_all = after.starts_with('g');
            rest = after.strip_prefix('g').unwrap_or(after);
        }
        let case = match rest.strip_prefix('/').unwrap_or(rest) {
            "" => None,
            "L" => Some('L'),
            "U" => Some('U'),
            _ => return None,
        };
        let format = format.to_owned();
        Some(Self::Own(Box::new(OwnRule {
            parts,
            format,
            pattern,
            replacement,
            replaces_all,
            case,
        })))
    }
}

impl OwnRule {
    /// `parts` begins with the realm.
    fn apply(&self, parts: &[&str]) -> Option<String> {
        if parts.len() != self.parts + 1 {
            return None;
        }
        let text = expand(&self.format, parts)?;
        if let Some(pattern) = &self.pattern {
            pattern.apply(&text, false)?;
        }
        let replaced = self.replacement.as_ref().and_then(|it| it.apply(&text, self.replaces_all));
        let name = replaced.unwrap_or(text);
        Some(match self.case {
            Some('L') => name.to_lowercase(),
            Some(_) => name.to_uppercase(),
            None => name,
        })
    }
}

/// Puts parts in their places; `None` if a number after `$` is missing or names no part.
fn expand(format: &str, parts: &[&str]) -> Option<String> {
    let mut pieces = format.split('$');
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let end = piece.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(piece.len());
        text.push_str(parts.get(piece[..end].parse::<usize>().ok()?)?);
        text.push_str(&piece[end..]);
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn short(rules: &[&'static str], principal: &str) -> Option<String> {
        KerberosNames::new("HOME", rules.iter().copied()).expect("rules").short(principal).ok()
    }

    /// The rules of Apache Kafka's own KerberosNameTest, and what they make of its names.
    #[test]
    fn the_first_rule_that_fits_counts() {
        let rules = [
            "RULE:[1:$1](App\\..*)s/App\\.(.*)/$1/g",
            "RULE:[2:$1](App\\..*)s/App\\.(.*)/$1/g",
            "DEFAULT",
        ];
        for (principal, name) in [
            ("App.service-name/example.com@REALM.COM", Some("service-name")),
            ("App.service-name@REALM.COM", Some("service-name")),
            ("user/host@HOME", Some("user")),
            ("user/host@REALM.COM", None),
            ("already-short", Some("already-short")),
            ("a/b/c@HOME", None),
            ("a@b@HOME", None),
        ] {
            assert_eq!(short(&rules, principal).as_deref(), name, "{principal}");
        }
        let lower = ["RULE:[1:$1]/L", "RULE:[2:$1$0](.*X)s/HOME//U"];
        assert_eq!(short(&lower, "User@HOME").as_deref(), Some("user"));
        assert_eq!(short(&lower, "User/host@HOMEX").as_deref(), Some("USERX"));
        assert_eq!(short(&lower, "User/host@HOME"), None);
        assert_eq!(short(&["RULE:[1:$1@$0]"], "user@HOME"), None, "that is not short");
    }

    #[test]
    fn rules_that_cannot_work_are_refused() {
        for wrong in [
            "default",
            "DEFAULT/L",
            "RULE:[1:$1",
            "RULE:[:$1]",
            "RULE:[1:$2]",
            "RULE:[1:$x]",
            "RULE:[1:$1](",
            "RULE:[1:$1]((a)",
            "RULE:[1:$1]s/a/b",
            "RULE:[1:$1]s/(/b/",
            "RULE:[1:$1]/X",
            "RULE:[1:$1]/LU",
            "",
        ] {
            let read = KerberosNames::new("HOME", [wrong]);
            assert_eq!(read.err(), Some(InvalidRule(wrong.to_owned())), "{wrong}");
        }
    }
}
