//! Translates PostgreSQL's regular expressions to the syntax of `regex-automata`.

use crate::{Error, Result, code};

const DEPTH_MAX: usize = 30;
const WORD: &str = r"\p{Alphabetic}\d_";

pub(super) fn invalid(reason: &str) -> Error {
    Error::new(code::INVALID_REGULAR_EXPRESSION, format!("invalid regular expression: {reason}"))
}

#[derive(Default)]
pub(super) struct Translation<'a> {
    rest: &'a str,
    pub text: String,
    /// The first quantifier or alternation decides whether the whole match is the longest or the
    /// shortest.
    pub is_greedy: Option<bool>,
    /// The atoms after expanding counted repetitions: the most that a search tries at one position.
    pub atoms: usize,
    ignores_case: bool,
    /// Whether `.` and `[^x]` do not match a newline.
    stops_at_newline: bool,
    is_multiline: bool,
    is_expanded: bool,
    is_literal: bool,
}

fn literal(letter: char) -> String {
    format!("\\x{{{:x}}}", u32::from(letter))
}

impl<'a> Translation<'a> {
    pub(super) fn new(pattern: &'a str, flags: &str) -> Result<Self> {
        let mut this = Translation { rest: pattern, ..Translation::default() };
        flags.chars().filter(|flag| *flag != 'g').try_for_each(|flag| this.set(flag))?;
        this.is_literal = this.is_literal || this.skip("***=");
        if !this.is_literal
            && let Some((flags, rest)) =
                pattern.strip_prefix("(?").and_then(|rest| rest.split_once(')'))
            && flags.starts_with(char::is_alphabetic)
        {
            flags
                .chars()
                .try_for_each(|flag| this.set(flag))
                .map_err(|_| invalid("invalid embedded option"))?;
            this.rest = rest;
        }
        for (is_set, flag) in [
            (this.ignores_case, "(?i)"),
            (!this.stops_at_newline, "(?s)"),
            (this.is_multiline, "(?m)"),
        ] {
            this.text += if is_set { flag } else { "" };
        }
        if this.is_literal {
            this.text.extend(this.rest.chars().map(literal));
            this.atoms = this.rest.len();
        } else {
            this.is_greedy = this.alternation(0)?;
        }
        Ok(this)
    }

    fn set(&mut self, flag: char) -> Result<()> {
        match flag {
            'i' | 'c' => self.ignores_case = flag == 'i',
            'x' | 't' => self.is_expanded = flag == 'x',
            'q' => self.is_literal = true,
            'm' | 'n' | 'p' | 's' | 'w' => {
                self.stops_at_newline = "mnp".contains(flag);
                self.is_multiline = "mnw".contains(flag);
            }
            'b' | 'e' => {
                return Err(Error::unsupported(format!(
                    "the regular expression option \"{flag}\""
                )));
            }
            _ => {
                return Err(Error::invalid_parameter(format!(
                    "invalid regular expression option: \"{flag}\""
                )));
            }
        }
        Ok(())
    }

    fn skip(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    fn take(&mut self) -> Option<char> {
        self.rest.chars().next().inspect(|letter| self.rest = &self.rest[letter.len_utf8()..])
    }

    fn skip_comments(&mut self) {
        while self.is_expanded && self.rest.starts_with(|c: char| c == '#' || c.is_whitespace()) {
            if self.take() == Some('#') {
                self.rest = self.rest.trim_start_matches(|c| c != '\n');
            }
        }
    }

    /// Translates to the end of a group, and returns whether the group is greedy.
    fn alternation(&mut self, depth: usize) -> Result<Option<bool>> {
        let mut is_greedy = None;
        loop {
            if self.quantifier()?.is_some() {
                return Err(invalid("quantifier operand invalid"));
            }
            let (mut inner, before) = (None, self.atoms);
            self.atoms = before.saturating_add(1);
            let atom = match self.take() {
                None if depth == 0 => return Ok(is_greedy),
                Some(')') if depth > 0 => return Ok(is_greedy),
                None | Some(')') => return Err(invalid("parentheses () not balanced")),
                Some(letter @ ('|' | '^' | '$')) => {
                    is_greedy = if letter == '|' { Some(true) } else { is_greedy };
                    self.text.push(letter);
                    continue;
                }
                Some('(') if depth == DEPTH_MAX => {
                    return Err(invalid("regular expression is too complex"));
                }
                Some('(') => {
                    if ["?=", "?!", "?<=", "?<!"].iter().any(|start| self.rest.starts_with(start)) {
                        return Err(Error::unsupported(
                            "lookahead or lookbehind in a regular expression",
                        ));
                    }
                    let open = if self.skip("?:") { "(?:" } else { "(" };
                    self.text += open;
                    inner = self.alternation(depth + 1)?;
                    ")".to_owned()
                }
                Some('.') => ".".to_owned(),
                Some('[') => self.bracket()?,
                Some('\\') => self.escape()?,
                Some(letter) => literal(letter),
            };
            self.text += &atom;
            let is_exact = |text: &str| text.starts_with('{') && !text.contains(',');
            let quantifier = self.quantifier()?;
            self.text += quantifier.unwrap_or("");
            let counts =
                quantifier.unwrap_or("").split(['{', ',', '}']).filter_map(|it| it.parse().ok());
            let repeated = (self.atoms - before).saturating_mul(counts.fold(1, usize::max));
            self.atoms = before.saturating_add(repeated);
            let own =
                quantifier.filter(|text| !is_exact(text)).map(|text| !text[1..].ends_with('?'));
            is_greedy = is_greedy.or(own).or(inner);
        }
    }

    fn quantifier(&mut self) -> Result<Option<&'a str>> {
        self.skip_comments();
        let start = self.rest;
        match start.as_bytes() {
            [b'*' | b'+' | b'?', ..] => self.rest = &start[1..],
            [b'{', b'0'..=b'9', ..] => {
                let (counts, rest) =
                    start[1..].split_once('}').ok_or_else(|| invalid("braces {} not balanced"))?;
                if counts.split_terminator(',').any(|count| count.parse::<u8>().is_err()) {
                    return Err(invalid("invalid repetition count(s)"));
                }
                self.rest = rest;
            }
            _ => return Ok(None),
        }
        self.skip("?");
        Ok(Some(&start[..start.len() - self.rest.len()]))
    }

    fn escape(&mut self) -> Result<String> {
        let bad = || invalid("invalid escape \\ sequence");
        let letter = self.take().ok_or_else(bad)?;
        Ok(match letter {
            'a' | 'f' | 'n' | 'r' | 't' | 'v' | 's' | 'S' | 'A' => format!("\\{letter}"),
            'd' => "[0-9]".into(),
            'D' => "[^0-9]".into(),
            'w' => format!("[{WORD}]"),
            'W' => format!("[^{WORD}]"),
            'Z' => r"\z".into(),
            'm' => r"\b{start}".into(),
            'M' => r"\b{end}".into(),
            'y' => r"\b".into(),
            'Y' => r"\B".into(),
            'b' => literal('\x08'),
            'B' => literal('\\'),
            'e' => literal('\x1b'),
            'x' | 'u' | 'U' => {
                let available = self.rest.bytes().take_while(u8::is_ascii_hexdigit).count();
                let length = if letter == 'x' {
                    available
                } else if letter == 'u' {
                    4
                } else {
                    8
                };
                let digits = self.rest[..available].get(..length).ok_or_else(bad)?;
                self.rest = &self.rest[length..];
                format!("\\x{{{digits}}}")
            }
            '0'..='9' => {
                return Err(Error::unsupported(
                    "a back reference or octal escape in a regular expression",
                ));
            }
            _ if letter.is_ascii_alphabetic() => return Err(bad()),
            _ => literal(letter),
        })
    }

    fn bracket(&mut self) -> Result<String> {
        let unbalanced = || invalid("brackets [] not balanced");
        let open = match (self.skip("^"), self.stops_at_newline) {
            (false, _) => "[",
            (true, false) => "[^",
            (true, true) => "[^\\n",
        };
        let mut items = String::new();
        loop {
            let item = match self.take().ok_or_else(unbalanced)? {
                ']' if !items.is_empty() => return Ok(format!("{open}{items}]")),
                '-' if !items.is_empty()
                    && !items.ends_with('-')
                    && !self.rest.starts_with(']') =>
                {
                    let follows_range =
                        items.rsplit_once('\\').is_some_and(|(before, _)| before.ends_with('-'));
                    if items.ends_with(']') || follows_range {
                        return Err(invalid("invalid character range"));
                    }
                    "-".to_owned()
                }
                '[' if self.rest.starts_with(['.', '=']) => {
                    return Err(Error::unsupported("a collating element in a regular expression"));
                }
                '[' if self.skip(":") => {
                    let (name, rest) = self.rest.split_once(":]").ok_or_else(unbalanced)?;
                    self.rest = rest;
                    format!("[{}]", class(name).ok_or_else(|| invalid("invalid character class"))?)
                }
                '\\' => self.escape()?,
                letter => literal(letter),
            };
            items += &item;
        }
    }
}

fn class(name: &str) -> Option<&'static str> {
    Some(match name {
        "alpha" => r"\p{Alphabetic}",
        "alnum" => r"\p{Alphabetic}\d",
        "word" => WORD,
        "digit" => "0-9",
        "xdigit" => "0-9a-fA-F",
        "lower" => r"\p{Lowercase}",
        "upper" => r"\p{Uppercase}",
        "space" => r"\s",
        "blank" => r" \t",
        "punct" => r"\pP\pS",
        "cntrl" => r"\p{Cc}",
        "print" => r"\P{Cc}",
        "graph" => r"^\p{Cc}\s",
        "ascii" => r"\x00-\x7f",
        _ => return None,
    })
}
