//! Parses Java's syntax and writes the same expression for `fancy-regex`.
//!
//! The output has no flags, no group names and no bare punctuation, so nothing in it depends on
//! where the two syntaxes differ.

use std::fmt::Write as _;

use super::class::{self, VERTICAL, bracket};
use super::replacement::group_number;

/// The nesting limit of groups and classes.
const DEPTH_MAX: usize = 40;
const TERMINATORS: &str = r"\x{A}\x{D}\x{85}\x{2028}\x{2029}";

type Parsed<T = String> = Result<T, String>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Anchoring {
    Whole,
    Anywhere,
}

/// Returns the expression, and the names of its groups with their numbers.
pub(crate) fn translate(
    pattern: &str,
    ignore_case: bool,
    anchoring: Anchoring,
) -> Parsed<(String, Vec<(String, usize)>)> {
    let flags = Flags { ignore_case, ..Flags::default() };
    let text = unquote(pattern);
    let mut parser = Parser { text, at: 0, depth: 0, groups: 1, names: vec![], flags, anchoring };
    let out = parser.alternatives()?;
    if parser.peek().is_some() {
        return Err("unmatched closing parenthesis".to_owned());
    }
    let out = if anchoring == Anchoring::Whole { format!(r"\A(?:{out})\z") } else { out };
    Ok((out, parser.names))
}

/// Replaces each character between `\Q` and `\E` with an escape.
fn unquote(pattern: &str) -> Vec<char> {
    let mut out = String::new();
    let mut rest = pattern;
    while let Some((before, after)) = rest.split_once('\\') {
        out.push_str(before);
        if let Some(quoted) = after.strip_prefix('Q') {
            let (quoted, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            quoted.chars().for_each(|c| out.push_str(&escaped(c)));
            rest = after;
        } else {
            let mut after = after.chars();
            out.push('\\');
            out.extend(after.next());
            rest = after.as_str();
        }
    }
    out.chars().chain(rest.chars()).collect()
}

fn escaped(c: char) -> String {
    format!(r"\x{{{:X}}}", u32::from(c))
}

#[derive(Clone, Copy, Default)]
struct Flags {
    ignore_case: bool,
    unix_lines: bool,
    multiline: bool,
    dot_all: bool,
    unicode_case: bool,
    comments: bool,
    unicode_classes: bool,
}

/// What an escape stands for, inside a class or outside.
enum Member {
    Char(char),
    Class(String),
}

struct Parser {
    text: Vec<char>,
    at: usize,
    depth: usize,
    /// The groups opened so far, with group 0.
    groups: usize,
    names: Vec<(String, usize)>,
    flags: Flags,
    anchoring: Anchoring,
}

impl Parser {
    fn peek(&mut self) -> Option<char> {
        while self.flags.comments {
            match self.text.get(self.at) {
                Some(' ' | '\t'..='\r') => self.at += 1,
                Some('#') => _ = self.take_while(|c| !matches!(c, '\n' | '\r')),
                _ => break,
            }
        }
        self.text.get(self.at).copied()
    }

    fn next(&mut self) -> Option<char> {
        self.peek().inspect(|_| self.at += 1)
    }

    fn eat(&mut self, expected: char) -> bool {
        let found = self.peek() == Some(expected);
        self.at += usize::from(found);
        found
    }

    /// Takes the next character, even if it is white space or starts a comment.
    fn raw(&mut self) -> Parsed<char> {
        let c = self.text.get(self.at).copied().ok_or("it ends with an incomplete escape")?;
        self.at += 1;
        Ok(c)
    }

    fn take_while(&mut self, wanted: impl Fn(char) -> bool) -> String {
        let taken: String = self.text[self.at..].iter().take_while(|c| wanted(**c)).collect();
        self.at += taken.chars().count();
        taken
    }

    fn until(&mut self, end: char) -> Parsed {
        let taken = self.take_while(|c| c != end);
        self.raw().map(|_| taken).map_err(|_| format!("{end} is missing"))
    }

    fn nested(&mut self, parse: fn(&mut Self) -> Parsed) -> Parsed {
        if self.depth == DEPTH_MAX {
            return Err(format!("it is nested more than {DEPTH_MAX} levels deep"));
        }
        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    fn alternatives(&mut self) -> Parsed {
        let mut out = String::new();
        while let Some(c) = self.peek().filter(|c| *c != ')') {
            self.at += 1;
            if c == '|' {
                out.push('|');
                continue;
            }
            let is_line_break = self.text.get(self.at) == Some(&'R');
            let atom = self.atom(c)?;
            // Flags are no atom, so a quantifier after them dangles.
            let quantifier = if atom.is_empty() { atom.clone() } else { self.quantifier()? };
            let is_optional = ["*", "?", "{0"].iter().any(|start| quantifier.starts_with(start));
            _ = match c {
                // Java lets an anchor be repeated, which makes it optional or changes nothing.
                '^' | '$' if is_optional => Ok(()),
                '^' | '$' => write!(out, "{atom}"),
                // It does not backtrack into a repeated line break.
                '\\' if is_line_break && !quantifier.is_empty() => {
                    write!(out, "(?>{atom}){quantifier}")
                }
                _ => write!(out, "{atom}{quantifier}"),
            };
        }
        Ok(out)
    }

    fn atom(&mut self, c: char) -> Parsed {
        Ok(match c {
            '(' => self.nested(Self::group)?,
            '[' => {
                let class = self.nested(Self::class)?;
                self.folded(class)
            }
            '.' if self.flags.dot_all => "(?s:.)".to_owned(),
            '.' => bracket(self.terminators(), true),
            '^' if self.flags.multiline => {
                format!(r"(?:\A|(?<=[{}]){})(?!\z)", self.terminators(), self.outside_crlf())
            }
            '^' => r"\A".to_owned(),
            '$' if self.flags.multiline => {
                format!(r"(?=[{}]|\z){}", self.terminators(), self.outside_crlf())
            }
            '$' => self.end_of_last_line(),
            '\\' => self.escape()?,
            '*' | '+' | '?' | '{' => return Err(format!("{c} has nothing to repeat")),
            c => self.literal(c),
        })
    }

    fn terminators(&self) -> &'static str {
        if self.flags.unix_lines { r"\x{A}" } else { TERMINATORS }
    }

    fn outside_crlf(&self) -> &'static str {
        if self.flags.unix_lines { "" } else { r"(?!(?<=\x{D})\x{A})" }
    }

    /// At the end of an alternative this needs no lookahead, which keeps `^a.*$` linear.
    fn end_of_last_line(&mut self) -> String {
        let crlf = if self.flags.unix_lines { "" } else { r"\x{D}\x{A}|" };
        let rest = format!(r"(?:{crlf}[{}])?\z", self.terminators());
        match (self.depth == 0 && matches!(self.peek(), None | Some('|')), self.anchoring) {
            (true, Anchoring::Whole) => r"\z".to_owned(),
            (true, Anchoring::Anywhere) => rest,
            (false, _) => format!("(?={rest}){}", self.outside_crlf()),
        }
    }

    fn literal(&self, c: char) -> String {
        if self.flags.ignore_case && c.is_alphabetic() {
            self.folded(bracket(&self.range(c, c), false))
        } else {
            escaped(c)
        }
    }

    /// Applies Unicode case folding, if it is on; [`Parser::range`] folds ASCII.
    fn folded(&self, class: String) -> String {
        if self.flags.ignore_case && self.flags.unicode_case {
            format!("(?i:{class})")
        } else {
            class
        }
    }

    fn range(&self, from: char, to: char) -> String {
        let mut out = format!("{}-{}", escaped(from), escaped(to));
        if self.flags.ignore_case {
            let letters = ('A'..='Z').zip('a'..='z').flat_map(|(a, b)| [(a, b), (b, a)]);
            out.extend(letters.filter(|(c, _)| (from..=to).contains(c)).map(|(_, other)| other));
        }
        out
    }

    fn quantifier(&mut self) -> Parsed {
        let mut out = match self.peek() {
            Some(c @ ('*' | '+' | '?')) => {
                self.at += 1;
                c.to_string()
            }
            Some('{') => {
                self.at += 1;
                let bounds = self.until('}')?;
                let (least, most) = bounds.split_once(',').unwrap_or((&bounds, &bounds));
                let number = |text: &str| text.parse::<u32>().ok().filter(|_| !text.contains('+'));
                match (number(least), number(most)) {
                    (Some(least), Some(most)) if least <= most => format!("{{{least},{most}}}"),
                    (Some(least), None) if most.is_empty() => format!("{{{least},}}"),
                    _ => return Err(format!("{{{bounds}}} is not a valid repetition")),
                }
            }
            _ => return Ok(String::new()),
        };
        out.extend(['?', '+'].into_iter().find(|kind| self.eat(*kind)));
        Ok(out)
    }

    fn group(&mut self) -> Parsed {
        let outer = self.flags;
        let opening = if !self.eat('?') {
            self.groups += 1;
            "(".to_owned()
        } else if let Some(kind) = [':', '=', '!', '>'].into_iter().find(|kind| self.eat(*kind)) {
            format!("(?{kind}")
        } else if self.eat('<') {
            match ['=', '!'].into_iter().find(|kind| self.eat(*kind)) {
                Some(kind) => format!("(?<{kind}"),
                None => self.named_group()?,
            }
        } else if self.set_flags()? == ')' {
            return Ok(String::new());
        } else {
            "(?:".to_owned()
        };
        let inner = self.alternatives()?;
        if !self.eat(')') {
            return Err("a group is not closed".to_owned());
        }
        self.flags = outer;
        Ok(format!("{opening}{inner})"))
    }

    fn named_group(&mut self) -> Parsed {
        let name = self.until('>')?;
        let is_valid = name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric())
            && self.names.iter().all(|(known, _)| *known != name);
        if !is_valid {
            return Err(format!("the group name {name:?} is invalid or used twice"));
        }
        self.names.push((name, self.groups));
        self.groups += 1;
        Ok("(".to_owned())
    }

    /// Reads the flags of `(?i-s)` or `(?i-s:`, and returns the character that ends them.
    fn set_flags(&mut self) -> Parsed<char> {
        let mut on = true;
        loop {
            let c = self.next().ok_or("a group is not closed")?;
            let flags = &mut self.flags;
            match c {
                ')' | ':' => return Ok(c),
                '-' if on => on = false,
                'i' => flags.ignore_case = on,
                'd' => flags.unix_lines = on,
                'm' => flags.multiline = on,
                's' => flags.dot_all = on,
                'u' => flags.unicode_case = on,
                'x' => flags.comments = on,
                'U' => (flags.unicode_classes, flags.unicode_case) = (on, on),
                _ => return Err(format!("(?{c} is not a known group or flag")),
            }
        }
    }

    fn escape(&mut self) -> Parsed {
        Ok(match self.raw()? {
            'b' if self.text[self.at..].starts_with(&['{', 'g']) => {
                return Err(r"\b{g} is not supported".to_owned());
            }
            c @ ('A' | 'z' | 'b' | 'B') => format!(r"\{c}"),
            'Z' => self.end_of_last_line(),
            'R' => format!(r"(?:\x{{D}}\x{{A}}|[{VERTICAL}])"),
            'k' if self.eat('<') => {
                let name = self.until('>')?;
                let known = self.names.iter().find(|(known, _)| *known == name);
                self.backreference(known.ok_or_else(|| format!("there is no group {name}"))?.1)
            }
            '1'..='9' => {
                let digits = self.text[self.at - 1..].iter().copied();
                let (number, count) = group_number(digits, self.groups).unwrap_or((1, 1));
                self.at += count - 1;
                self.backreference(number)
            }
            c => match self.member(c)? {
                Member::Char(c) => self.literal(c),
                Member::Class(class) => class,
            },
        })
    }

    fn backreference(&self, number: usize) -> String {
        format!(r"(?{}:\{number})", if self.flags.ignore_case { "i" } else { "" })
    }

    /// Reads an escape that is also valid in a class. `c` follows the backslash.
    fn member(&mut self, c: char) -> Parsed<Member> {
        if let Some(class) = class::shorthand(c, self.flags.unicode_classes) {
            return Ok(Member::Class(class));
        }
        let code = match c {
            'p' | 'P' => {
                let name = if self.eat('{') { self.until('}')? } else { self.raw()?.to_string() };
                let Flags { ignore_case, unicode_classes, .. } = self.flags;
                let members = class::property(&name, ignore_case, unicode_classes)?;
                return Ok(Member::Class(bracket(&members, c == 'P')));
            }
            'a' => 7,
            't' => 9,
            'n' => 10,
            'f' => 12,
            'r' => 13,
            'e' => 27,
            'c' => u32::from(self.raw()?) ^ 64,
            '0' => {
                let most = if matches!(self.text.get(self.at), Some('0'..='3')) { 3 } else { 2 };
                self.number(8, 1, most)?
            }
            'x' if self.eat('{') => {
                let code = self.number(16, 1, 7)?;
                self.eat('}').then_some(code).ok_or("} is missing")?
            }
            'x' => self.number(16, 2, 2)?,
            'u' => self.utf16()?,
            c if c.is_ascii_alphanumeric() => return Err(format!(r"\{c} is not supported")),
            c => c.into(),
        };
        let c = char::from_u32(code).ok_or_else(|| format!("U+{code:X} is not a character"))?;
        Ok(Member::Char(c))
    }

    fn number(&mut self, radix: u32, least: usize, most: usize) -> Parsed<u32> {
        let digits = self.text[self.at..].iter().map_while(|c| c.to_digit(radix)).take(most);
        let (number, count) = digits.fold((0, 0), |(n, count), d| (n * radix + d, count + 1));
        self.at += count;
        if count < least { Err("an escape lacks digits".to_owned()) } else { Ok(number) }
    }

    /// Reads the digits of `\uD83D`, and the second escape of a surrogate pair.
    fn utf16(&mut self) -> Parsed<u32> {
        let high = self.number(16, 4, 4)?;
        if !(0xD800..0xDC00).contains(&high) || !self.text[self.at..].starts_with(&['\\', 'u']) {
            return Ok(high);
        }
        self.at += 2;
        match self.number(16, 4, 4)? {
            low @ 0xDC00..0xE000 => Ok(0x1_0000 + ((high - 0xD800) << 10) + (low - 0xDC00)),
            _ => Ok(high),
        }
    }

    fn class(&mut self) -> Parsed {
        let negated = self.eat('^');
        let mut members = String::new();
        loop {
            match self.next().ok_or("a character class is not closed")? {
                ']' if !members.is_empty() => {
                    return Ok(bracket(members.trim_end_matches("&&"), negated));
                }
                '[' => members.push_str(&self.nested(Self::class)?),
                '&' if self.eat('&') => {
                    if members.is_empty() || members.ends_with('&') {
                        return Err("&& has no left operand".to_owned());
                    }
                    members.push_str("&&");
                }
                c => match self.class_member(c)? {
                    Member::Class(class) => members.push_str(&class),
                    Member::Char(from) => members.push_str(&self.class_range(from)?),
                },
            }
        }
    }

    fn class_member(&mut self, c: char) -> Parsed<Member> {
        match c {
            '\\' => self.raw().and_then(|c| self.member(c)),
            c => Ok(Member::Char(c)),
        }
    }

    fn class_range(&mut self, from: char) -> Parsed {
        if self.peek() != Some('-') || matches!(self.text.get(self.at + 1), Some('[' | ']')) {
            return Ok(self.range(from, from));
        }
        self.at += 1;
        let c = self.next().ok_or("a character class is not closed")?;
        match self.class_member(c)? {
            Member::Char(to) if from <= to => Ok(self.range(from, to)),
            _ => Err(format!("the range that starts with {from:?} is invalid")),
        }
    }
}
