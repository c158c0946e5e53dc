//! Splits SQL statements into tokens.

use super::Session;
use crate::mysql::Flavor;

/// Bits of `sql_mode` that change how a statement is tokenized.
const ANSI_QUOTES: u64 = 1 << 2;
const NO_BACKSLASH_ESCAPES: u64 = 1 << 20;
/// Only this many characters of a statement are read.
const LENGTH_MAX: usize = 4 << 20;

/// A part of a statement.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Token {
    /// A keyword or an unquoted identifier.
    Word(String),
    /// A quoted identifier.
    Name(String),
    Text(String),
    Number(String),
    Sign(char),
}

impl Token {
    pub(crate) fn is(&self, word: &str) -> bool {
        matches!(self, Token::Word(own) if own.eq_ignore_ascii_case(word))
    }
}

/// Returns the tokens, and whether they cover the whole statement. Comments are dropped, except
/// for the contents of executable ones (`/*!40100 … */`).
pub(crate) fn read(sql: &str, session: &Session<'_>) -> (Vec<Token>, bool) {
    let characters: Vec<char> = sql.chars().take(LENGTH_MAX).collect();
    let mut tokens = Vec::new();
    let is_complete = split(&characters, session, &mut tokens).is_some();
    (tokens, is_complete && characters.len() < LENGTH_MAX)
}

fn split(characters: &[char], session: &Session<'_>, tokens: &mut Vec<Token>) -> Option<()> {
    let (mut at, mut in_comment) = (0, false);
    while let Some(&character) = characters.get(at) {
        let next = characters.get(at + 1).copied();
        match character {
            _ if character <= ' ' => at += 1,
            '#' => at = line_end(characters, at),
            '-' if next == Some('-') && characters.get(at + 2).is_none_or(|c| *c <= ' ') => {
                at = line_end(characters, at);
            }
            '/' if next == Some('*') => match executable(characters, at, session.flavor) {
                Some(inside) => (at, in_comment) = (inside, true),
                None => at += 4 + characters[at + 2..].windows(2).position(|w| w == ['*', '/'])?,
            },
            '*' if next == Some('/') && in_comment => (at, in_comment) = (at + 2, false),
            '`' | '\'' | '"' => {
                let is_name =
                    character == '`' || character == '"' && session.sql_mode & ANSI_QUOTES != 0;
                let escapes = !is_name && session.sql_mode & NO_BACKSLASH_ESCAPES == 0;
                let (text, end) = quoted(characters, at, escapes)?;
                tokens.push(if is_name { Token::Name(text) } else { Token::Text(text) });
                at = end;
            }
            _ => {
                let (token, end) = unquoted(characters, at);
                tokens.push(token);
                at = end;
            }
        }
    }
    Some(())
}

/// Reads a number, a word or a sign. An identifier may begin with digits, as `2nd_try` does.
fn unquoted(characters: &[char], at: usize) -> (Token, usize) {
    let text = |end: usize| characters[at..end].iter().collect();
    // Around the dot of a qualified name there are no numbers.
    let before = at.checked_sub(1).map(|at| characters[at]);
    let is_qualified = before.is_some_and(|c| match characters[at] {
        '.' => is_word(c) || matches!(c, '`' | '"'),
        _ => c == '.',
    });
    if let Some(end) = number_end(characters, at).filter(|_| !is_qualified) {
        return (Token::Number(text(end)), end);
    }
    match at + characters[at..].iter().take_while(|c| is_word(**c)).count() {
        end if end > at => (Token::Word(text(end)), end),
        _ => (Token::Sign(characters[at]), at + 1),
    }
}

fn number_end(characters: &[char], start: usize) -> Option<usize> {
    let digits = |at: usize| characters.iter().skip(at).take_while(|c| c.is_ascii_digit()).count();
    let mut end = start + digits(start);
    if characters.get(end) == Some(&'.') && (end > start || digits(end + 1) > 0) {
        end += 1 + digits(end + 1);
    }
    if end > start && matches!(characters.get(end), Some('e' | 'E')) {
        let exponent = end + 1 + usize::from(matches!(characters.get(end + 1), Some('+' | '-')));
        if digits(exponent) > 0 {
            end = exponent + digits(exponent);
        }
    }
    (end > start && !characters.get(end).is_some_and(|c| is_word(*c))).then_some(end)
}

fn is_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '$') || !character.is_ascii()
}

fn line_end(characters: &[char], at: usize) -> usize {
    at + characters[at..].iter().take_while(|character| **character != '\n').count()
}

/// Returns where the contents of an executable comment begin. The server removes the `!` from
/// those that it skipped, before it logs the statement.
fn executable(characters: &[char], at: usize, flavor: Flavor) -> Option<usize> {
    let inside = match characters.get(at + 2..at + 4)? {
        ['!', _] => at + 3,
        ['M', '!'] if flavor == Flavor::MariaDb => at + 4,
        _ => return None,
    };
    let version = characters[inside..].iter().take(6).take_while(|c| c.is_ascii_digit()).count();
    Some(if version >= 5 { inside + version } else { inside })
}

/// Reads up to the closing quote; a doubled quote stands for one.
fn quoted(characters: &[char], start: usize, escapes: bool) -> Option<(String, usize)> {
    let quote = characters[start];
    let (mut text, mut at) = (String::new(), start + 1);
    loop {
        let mut character = *characters.get(at)?;
        if character == quote {
            if characters.get(at + 1) != Some(&quote) {
                return Some((text, at + 1));
            }
            at += 1;
        } else if character == '\\' && escapes {
            at += 1;
            character = match *characters.get(at)? {
                'n' => '\n',
                't' => '\t',
                'r' => '\r',
                'b' => '\u{8}',
                'Z' => '\u{1a}',
                '0' => '\0',
                wildcard @ ('%' | '_') => {
                    text.push('\\');
                    wildcard
                }
                other => other,
            };
        }
        text.push(character);
        at += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(sql: &str, sql_mode: u64) -> String {
        let (tokens, is_complete) =
            read(sql, &Session { sql_mode, ..Session::new(Flavor::MySql, "") });
        format!("{tokens:?} {is_complete}")
    }

    #[test]
    fn comments_are_dropped_and_quotes_resolved() {
        assert_eq!(
            shown("a /* b */ `c``d` /*!40100 'it''s\\n' */ /*M! e */ 1.5 -- x\n, #y", 0),
            r#"[Word("a"), Name("c`d"), Text("it's\n"), Number("1.5"), Sign(',')] true"#
        );
        assert_eq!(shown("a 'b", 0), r#"[Word("a")] false"#);
        assert_eq!(shown("/* a", 0), "[] false");
    }

    #[test]
    fn identifiers_may_begin_with_digits() {
        assert_eq!(
            shown("2nd_try d.1e5 1e-5 .5 --1", 0),
            r#"[Word("2nd_try"), Word("d"), Sign('.'), Word("1e5"), Number("1e-5"), Number(".5"), Sign('-'), Sign('-'), Number("1")] true"#
        );
    }

    #[test]
    fn sql_mode_changes_quoting() {
        assert_eq!(shown(r#""a\""#, ANSI_QUOTES), r#"[Name("a\\")] true"#);
        assert_eq!(shown(r"'a\'", NO_BACKSLASH_ESCAPES), r#"[Text("a\\")] true"#);
    }
}
