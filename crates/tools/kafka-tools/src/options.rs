//! Parses options like Apache Kafka's tools: `--name value` or `--name=value`, which may be
//! repeated, and any unique beginning of a name. Error messages and the layout of the help are also
//! the same.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::str::FromStr;

use sorting::SharedSort as _;

/// The value of an option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Takes {
    /// The option has no value.
    Nothing,
    /// The option needs a value. The text is its placeholder in the help.
    Value(&'static str),
    /// The value may be missing.
    Optionally(&'static str),
}

/// One option of a tool.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Spec {
    /// The name without dashes.
    pub(crate) name: &'static str,
    pub(crate) takes: Takes,
    /// The help text.
    pub(crate) doc: &'static str,
}

/// Creates an option without a value.
pub(crate) const fn flag(name: &'static str, doc: &'static str) -> Spec {
    Spec { name, takes: Takes::Nothing, doc }
}

/// Creates an option with a value.
pub(crate) const fn value(name: &'static str, shown: &'static str, doc: &'static str) -> Spec {
    Spec { name, takes: Takes::Value(shown), doc }
}

/// The options of every tool.
const COMMON: [Spec; 2] =
    [flag("help", "Print usage information."), flag("version", "Display the version.")];

/// Options that Kafka 4.0 removed, and their successors. Scripts for older images still use them.
const RENAMED: [(&str, &str); 2] = [("broker-list", "bootstrap-server"), ("whitelist", "include")];

/// The reason why a command line is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Refused(pub(crate) String);

impl Refused {
    pub(crate) fn missing(name: &str) -> Self {
        Self(format!("Missing required argument \"[{name}]\""))
    }
}

#[derive(Debug)]
pub(crate) struct Options {
    /// One sentence about the tool.
    pub(crate) about: &'static str,
    /// A typical command line.
    pub(crate) example: &'static str,
    /// The tool's own options.
    pub(crate) specs: &'static [Spec],
    /// The required options. They are checked before everything else.
    pub(crate) required: &'static [&'static str],
    /// The form of the message for an invalid option.
    pub(crate) refusal: Refusal,
}

/// The form of the message for an invalid option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The error and the help.
    WithHelp,
    /// Only the error.
    Alone,
    /// The error, after this text.
    After(&'static str),
}

/// A parsed command line: the options with their values, in order.
#[derive(Debug, Default)]
pub(crate) struct Given {
    values: BTreeMap<&'static str, Vec<String>>,
    /// The options in the order of the command line.
    pub(crate) order: Vec<&'static str>,
    /// The whole command line.
    pub(crate) line: String,
    /// The subcommand, if the tool has any.
    pub(crate) command: Option<&'static str>,
    /// The words that belong to no option.
    pub(crate) words: Vec<String>,
}

impl Options {
    fn all(&self) -> impl Iterator<Item = &Spec> {
        self.specs.iter().chain(&COMMON)
    }

    fn find(&self, name: &str) -> Result<&Spec, Refused> {
        let successor =
            || self.all().find(|spec| RENAMED.iter().any(|it| it.0 == name && it.1 == spec.name));
        if let Some(exact) = self.all().find(|spec| spec.name == name).or_else(successor) {
            return Ok(exact);
        }
        let mut begin = self.all().filter(|spec| !name.is_empty() && spec.name.starts_with(name));
        match (begin.next(), begin.next()) {
            (Some(one), None) => Ok(one),
            (None, _) => Err(Refused(format!("{name} is not a recognized option"))),
            (Some(one), Some(other)) => Err(Refused(format!(
                "{name} is not a recognized option: it may stand for {} or {}",
                one.name, other.name
            ))),
        }
    }

    /// Parses a command line.
    ///
    /// # Errors
    /// An option is unknown, or its value is missing.
    pub(crate) fn parse(&self, arguments: &[String]) -> Result<Given, Refused> {
        let mut given = Given { line: arguments.join(" "), ..Given::default() };
        let mut arguments = arguments.iter().peekable();
        while let Some(argument) = arguments.next() {
            let option = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-'));
            let Some(option) = option.filter(|option| !option.is_empty()) else {
                given.words.push(argument.clone());
                continue;
            };
            let (name, inline) = match option.split_once('=') {
                Some((name, inline)) => (name, Some(inline.to_owned())),
                None => (option, None),
            };
            let spec = self.find(name)?;
            given.order.push(spec.name);
            let values = given.values.entry(spec.name).or_default();
            match (spec.takes, inline) {
                (Takes::Nothing, None) => {}
                (Takes::Nothing, Some(_)) => {
                    let name = spec.name;
                    return Err(Refused(format!("Option {name} does not accept a value")));
                }
                (_, Some(inline)) => values.push(inline),
                (Takes::Value(_), None) => match arguments.next() {
                    Some(next) => values.push(next.clone()),
                    None => {
                        return Err(Refused(format!("Option {} requires an argument", spec.name)));
                    }
                },
                (Takes::Optionally(_), None) => {
                    let is_value =
                        |next: &&String| !next.starts_with('-') || next.parse::<i64>().is_ok();
                    if let Some(next) = arguments.next_if(is_value) {
                        values.push(next.clone());
                    }
                }
            }
        }
        let missing = self.required.iter().filter(|name| !given.has(name)).copied();
        let missing: Vec<&str> = missing.collect();
        if !missing.is_empty() && !given.has("help") && !given.has("version") {
            let missing = missing.join(", ");
            return Err(Refused(format!("Missing required option(s) [{missing}]")));
        }
        Ok(given)
    }

    /// Returns the help: a table of all options in two columns.
    pub(crate) fn help(&self) -> String {
        const WIDTH: usize = 39;
        let mut specs: Vec<&Spec> = self.all().collect();
        specs.shared_sort_by_key(|spec| spec.name);
        let mut help = format!("{:WIDTH$}  {:WIDTH$}\n", "Option", "Description");
        let _ = writeln!(help, "{:WIDTH$}  {:WIDTH$}", "------", "-----------");
        for spec in specs {
            let shown = match spec.takes {
                Takes::Nothing => format!("--{}", spec.name),
                Takes::Value(shown) => format!("--{} <{shown}>", spec.name),
                Takes::Optionally(shown) => format!("--{} [{shown}]", spec.name),
            };
            let (left, right) = (wrap(&shown, WIDTH), wrap(spec.doc, WIDTH));
            for at in 0..left.len().max(right.len()) {
                let of = |side: &[String]| side.get(at).cloned().unwrap_or_default();
                let _ = writeln!(help, "{:WIDTH$}  {:WIDTH$}", of(&left), of(&right));
            }
        }
        let _ = write!(help, "\nExample:\n  {}\n", self.example);
        help
    }
}

/// Wraps text. Indents all lines except the first by two.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let line = &lines[lines.len() - 1];
        let is_first_word = line.trim().is_empty();
        if !is_first_word && line.chars().count() + 1 + word.chars().count() > width {
            lines.push(format!("  {word}"));
        } else {
            let last = lines.len() - 1;
            if !is_first_word {
                lines[last].push(' ');
            }
            lines[last].push_str(word);
        }
    }
    lines
}

impl Given {
    /// Returns the values of an option, and adds the option if it is missing.
    pub(crate) fn values_of(&mut self, name: &'static str) -> &mut Vec<String> {
        self.values.entry(name).or_default()
    }

    /// Tells whether an option is given.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Returns all values of an option.
    pub(crate) fn all(&self, name: &str) -> &[String] {
        self.values.get(name).map_or(&[], Vec::as_slice)
    }

    /// Returns the value of an option; `None` if it is not given.
    ///
    /// # Errors
    /// It is given more than once.
    pub(crate) fn one(&self, name: &str) -> Result<Option<&str>, Refused> {
        match self.all(name) {
            [] => Ok(None),
            [one] => Ok(Some(one)),
            _ => Err(Refused(format!(
                "Found multiple arguments for option {name}, but you asked for only one"
            ))),
        }
    }

    /// Does the same as [`Given::one`], and parses the value.
    ///
    /// # Errors
    /// Also if the value is invalid.
    pub(crate) fn parsed<T: FromStr>(&self, name: &str) -> Result<Option<T>, Refused> {
        let invalid = |text| Refused(format!("Cannot parse argument '{text}' of option {name}"));
        self.one(name)?.map(|text| text.parse().map_err(|_| invalid(text))).transpose()
    }

    /// Checks that all of `names` are given.
    ///
    /// # Errors
    /// The first one that is missing.
    pub(crate) fn require(&self, names: &[&str]) -> Result<(), Refused> {
        let missing = names.iter().find(|name| !self.has(name));
        missing.map_or(Ok(()), |name| Err(Refused::missing(name)))
    }

    /// Checks that `used` is not combined with any of `others`.
    ///
    /// # Errors
    /// It is.
    pub(crate) fn forbid(&self, used: &str, others: &[&str]) -> Result<(), Refused> {
        let clash = others.iter().find(|other| self.has(used) && self.has(other));
        clash.map_or(Ok(()), |other| {
            Err(Refused(format!("Option \"[{other}]\" can't be used with option \"[{used}]\"")))
        })
    }

    /// Does the same as [`Given::forbid`], but names the options in the opposite order.
    ///
    /// # Errors
    /// `used` is combined with one of `others`.
    pub(crate) fn forbid_with(&self, used: &str, others: &[&str]) -> Result<(), Refused> {
        let clash = others.iter().find(|other| self.has(used) && self.has(other));
        clash.map_or(Ok(()), |other| {
            Err(Refused(format!("Option \"[{used}]\" can't be used with option \"[{other}]\"")))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPTIONS: Options = Options {
        about: "Tests options.",
        example: "test --topic t",
        specs: &[
            flag("from-beginning", "Starts at the oldest record."),
            value("formatter", "String: class", "Formats."),
            value("topic", "String: topic", "The topic."),
            Spec { name: "codec", takes: Takes::Optionally("String: codec"), doc: "Compresses." },
        ],
        required: &[],
        refusal: Refusal::WithHelp,
    };

    fn parse(line: &str) -> Result<Given, Refused> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        OPTIONS.parse(&words)
    }

    #[test]
    fn values_come_after_a_blank_or_an_equals_sign() {
        let given = parse("--topic a --topic=b --codec --fro word").unwrap();
        assert_eq!(given.all("topic"), ["a", "b"]);
        assert!(given.has("codec") && given.all("codec").is_empty());
        assert!(given.has("from-beginning"));
        assert_eq!(given.words, ["word"]);
    }

    #[test]
    fn a_removed_option_means_its_successor_unless_the_tool_still_has_it() {
        const SPECS: &[Spec] = &[value("bootstrap-server", "", ""), value("broker-list", "", "")];
        let meaning = |specs| Options { specs, ..OPTIONS }.find("broker-list").map(|it| it.name);
        assert_eq!(meaning(&SPECS[..1]), Ok("bootstrap-server"));
        assert_eq!(meaning(SPECS), Ok("broker-list"));
        assert!(meaning(&[]).is_err());
    }

    #[test]
    fn refusals_name_the_option() {
        let refused = |line| parse(line).unwrap_err().0;
        assert_eq!(refused("--nope"), "nope is not a recognized option");
        assert!(refused("--f x").contains("from-beginning or formatter"));
        assert_eq!(refused("--topic"), "Option topic requires an argument");
        assert!(parse("--topic a --topic b").unwrap().one("topic").is_err());
        let given = parse("--topic x").unwrap();
        let parsed = given.parsed::<i32>("topic").unwrap_err();
        assert_eq!(parsed.0, "Cannot parse argument 'x' of option topic");
    }

    #[test]
    fn the_help_names_every_option_and_an_example() {
        let help = OPTIONS.help();
        for word in ["--codec [String: codec]", "--topic <String: topic>", "--help", "--version"] {
            assert!(help.contains(word), "{word}");
        }
        assert!(help.contains("test --topic t"));
        assert!(help.lines().all(|line| line.len() <= 80), "{help}");
    }
}
