//! PostgreSQL's lexical rules. The tokenizer of `sqlparser` reads `a>-1` as the operator `>-`,
//! misses comments after operators, and cannot be stopped at a limit.

use std::ops::Range;

use sql_scalar::{Error, Result, code};
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};

use super::escapes::unescape;
use super::{Dialect, syntax_error};
use crate::limits::{PARAMETERS_MAX, TOKENS_MAX, too_many};

/// A token and its length in bytes.
type Lexeme = Result<(Token, usize)>;

/// In a token's span, `line` counts the bytes of the text and `column` its characters, from 1.
pub(super) fn tokenize(text: &str, dialect: Dialect) -> Result<Vec<TokenWithSpan>> {
    let mut tokens = Vec::new();
    let (mut rest, mut start) = (text, Location::new(1, 1));
    while !rest.is_empty() {
        let at = |error: Error| error.at(start.column as usize);
        let (token, length) = match blank(rest).map_err(at)? {
            0 => token(rest, dialect).map(|(token, length)| (Some(token), length)).map_err(at)?,
            length => (None, length),
        };
        let characters = rest[..length].chars().count();
        let end = Location::new(start.line + length as u64, start.column + characters as u64);
        tokens.extend(token.map(|token| TokenWithSpan::new(token, Span::new(start, end))));
        if tokens.len() > TOKENS_MAX {
            return Err(too_many(TOKENS_MAX, "tokens"));
        }
        (rest, start) = (&rest[length..], end);
    }
    Ok(tokens)
}

/// The bytes from the start of one token to the end of another.
pub(super) fn bytes(first: Span, last: Span) -> Range<usize> {
    first.start.line.saturating_sub(1) as usize..last.end.line.saturating_sub(1) as usize
}

pub(super) fn near(problem: &str, text: &str) -> Error {
    syntax_error(format!("{problem} at or near \"{text:.200}\""))
}

fn run(text: &str, test: fn(&u8) -> bool) -> usize {
    text.bytes().take_while(test).count()
}

fn is_letter(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte == b'_' || !byte.is_ascii()
}

/// The length of leading white space, or of a comment.
fn blank(text: &str) -> Result<usize> {
    if text.starts_with("--") {
        return Ok(run(text, |byte| !b"\n\r".contains(byte)));
    }
    if !text.starts_with("/*") {
        return Ok(run(text, u8::is_ascii_whitespace));
    }
    let (mut depth, mut end) = (1_usize, 2);
    while depth > 0 {
        (depth, end) = match text.as_bytes()[end..] {
            [b'/', b'*', ..] => (depth + 1, end + 2),
            [b'*', b'/', ..] => (depth - 1, end + 2),
            [_, ..] => (depth, end + 1),
            [] => return Err(near("unterminated /* comment", text)),
        };
    }
    Ok(end)
}

fn token(text: &str, dialect: Dialect) -> Lexeme {
    Ok(match *text.as_bytes() {
        [b'\'', ..] => string(text, false)?,
        [b'e' | b'E', b'\'', ..] => string(text, true)?,
        [b'b' | b'B' | b'x' | b'X', b'\'', ..] => return Err(Error::unsupported("type bit")),
        [b'u' | b'U', b'&', b'\'' | b'"', ..] => {
            return Err(Error::unsupported("U& quoting").with_hint("Write E'\\uXXXX'."));
        }
        [b'"', ..] => quoted_name(text)?,
        [b'`', ..] if dialect == Dialect::Ksql => quoted_name(text)?,
        [b'-', b'>', ..] if dialect == Dialect::Ksql => (Token::Period, 2),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => number(text)?,
        [b'$', ..] => dollar(text)?,
        [b':', b':', ..] => (Token::DoubleColon, 2),
        [b':', b'=', ..] => (Token::RArrow, 2),
        [b':', ..] => (Token::Colon, 1),
        [b',', ..] => (Token::Comma, 1),
        [b';', ..] => (Token::SemiColon, 1),
        [b'.', ..] => (Token::Period, 1),
        [b'(', ..] => (Token::LParen, 1),
        [b')', ..] => (Token::RParen, 1),
        [b'[', ..] => (Token::LBracket, 1),
        [b']', ..] => (Token::RBracket, 1),
        [first, ..] if is_letter(first) => {
            let length = run(text, |&it| is_letter(it) || it.is_ascii_digit() || it == b'$');
            (word(&text[..length].to_ascii_lowercase(), None)?, length)
        }
        _ => operator(text)?,
    })
}

/// PostgreSQL truncates names to 63 bytes, but those of topics are longer.
fn word(name: &str, quote: Option<char>) -> Result<Token> {
    if name.len() > 255 {
        return Err(Error::new(code::NAME_TOO_LONG, "identifier is longer than 255 bytes"));
    }
    Ok(Token::make_word(name, quote))
}

/// What stands between the first character and the next one like it that is not doubled.
fn quoted(text: &str, has_escapes: bool) -> Option<&str> {
    let (bytes, mut end) = (text.as_bytes(), 1);
    loop {
        let byte = *bytes.get(end)?;
        if byte == bytes[0] && bytes.get(end + 1) != Some(&byte) {
            return Some(&text[1..end]);
        }
        end += 1 + usize::from(byte == bytes[0] || has_escapes && byte == b'\\');
    }
}

fn quoted_name(text: &str) -> Lexeme {
    let name = quoted(text, false).ok_or_else(|| near("unterminated quoted identifier", text))?;
    if name.is_empty() {
        return Err(near("zero-length delimited identifier", &text[..2]));
    }
    let quote = &text[..1];
    Ok((word(&name.replace(&quote.repeat(2), quote), Some('"'))?, name.len() + 2))
}

fn string(text: &str, has_escapes: bool) -> Lexeme {
    let (mut value, mut end) = (String::new(), usize::from(has_escapes));
    loop {
        let part = quoted(&text[end..], has_escapes)
            .ok_or_else(|| near("unterminated quoted string", text))?;
        value += &if has_escapes { unescape(part)? } else { part.replace("''", "'") };
        end += part.len() + 2;
        // A string continues on the next line.
        let (gap, after) = text[end..].split_at(run(&text[end..], u8::is_ascii_whitespace));
        if !(after.starts_with('\'') && gap.contains('\n')) {
            return Ok((Token::SingleQuotedString(value), end));
        }
        end += gap.len();
    }
}

fn number(text: &str) -> Lexeme {
    let digits = |from: usize| from + run(&text[from..], u8::is_ascii_digit);
    let mut end = digits(0);
    if text[end..].starts_with('.') {
        end = digits(end + 1);
    }
    if let [b'e' | b'E', b'0'..=b'9', ..] | [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] =
        text.as_bytes()[end..]
    {
        end = digits(end + 2);
    }
    match run(&text[end..], |&it| is_letter(it)) {
        0 => Ok((Token::Number(text[..end].to_owned(), false), end)),
        junk => Err(near("trailing junk after numeric literal", &text[..end + junk])),
    }
}

/// A parameter, whose token holds its number, or a dollar-quoted string.
fn dollar(text: &str) -> Lexeme {
    let end = 1 + run(&text[1..], |&it| is_letter(it) || it.is_ascii_digit());
    let tag = &text[1..end];
    if tag.starts_with(|it: char| it.is_ascii_digit()) {
        return match tag.parse() {
            Ok(1..=PARAMETERS_MAX) => Ok((Token::Placeholder(tag.to_owned()), end)),
            _ => {
                Err(Error::new(code::UNDEFINED_PARAMETER, format!("there is no parameter ${tag}")))
            }
        };
    }
    let body = text[end..].strip_prefix('$').ok_or_else(|| near("syntax error", "$"))?;
    let length =
        body.find(&text[..=end]).ok_or_else(|| near("unterminated dollar-quoted string", text))?;
    Ok((Token::SingleQuotedString(body[..length].to_owned()), length + 2 * (end + 1)))
}

fn operator(text: &str) -> Lexeme {
    let continues = |&index: &usize| match text.as_bytes()[index..] {
        [] | [b'-', b'-', ..] | [b'/', b'*', ..] => false,
        [byte, ..] => b"+-*/<>=~!@#%^&|?".contains(&byte),
    };
    let mut symbol = &text[..(0..64).take_while(continues).count()];
    if symbol.is_empty() {
        return Err(near("syntax error", &text[..1]));
    }
    if symbol.bytes().all(|it| b"+-*/<>=".contains(&it)) {
        symbol = &symbol[..symbol.trim_end_matches(['+', '-']).len().max(1)];
    }
    let token = match symbol {
        "+" => Token::Plus,
        "-" => Token::Minus,
        "*" => Token::Mul,
        "/" => Token::Div,
        "%" => Token::Mod,
        "^" => Token::Caret,
        "=" => Token::Eq,
        "<" => Token::Lt,
        ">" => Token::Gt,
        "<=" => Token::LtEq,
        ">=" => Token::GtEq,
        "<>" | "!=" => Token::Neq,
        "=>" => Token::RArrow,
        // All others have the same precedence.
        _ => Token::CustomBinaryOperator(symbol.to_owned()),
    };
    Ok((token, symbol.len()))
}
