//! Reads tokens by their text, since most words are not keywords to `sqlparser`.

use sql_scalar::Error;
use sqlparser::ast::Ident;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::keywords::is_reserved;
use super::{among, position};

pub(super) type Parse<T> = Result<T, Stop>;

pub(super) enum Stop {
    /// A syntax error at a position, which is 0 at the end of the input.
    At(usize),
    Error(Error),
    /// The recursion limit was reached, or the grammar holds the real reason.
    Aborted,
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

impl From<ParserError> for Stop {
    fn from(error: ParserError) -> Self {
        let (ParserError::ParserError(text) | ParserError::TokenizerError(text)) = error else {
            return Self::Aborted;
        };
        Self::At(text.rsplit_once(", Column: ").and_then(|it| it.1.parse().ok()).unwrap_or(0))
    }
}

/// An unquoted word in lower case, and otherwise nothing.
pub(super) fn word_of(token: &Token) -> &str {
    match token {
        Token::Word(word) if word.quote_style.is_none() => &word.value,
        _ => "",
    }
}

pub(super) trait Cursor {
    fn ahead(&self, distance: usize) -> &Token;
    fn position(&self) -> usize;
    fn skip(&mut self);
    /// Any word, even a reserved one.
    fn label(&mut self) -> Parse<Ident>;

    fn word(&self) -> &str {
        word_of(self.ahead(0))
    }

    fn unexpected(&self) -> Stop {
        Stop::At(self.position())
    }

    fn unsupported(&self, what: &str) -> Stop {
        Error::unsupported(what).at(self.position().max(1)).into()
    }

    /// Rejects by name any of these words.
    fn reject(&self, context: &str, words: &str) -> Parse<()> {
        if among(self.word(), words) {
            return Err(self.unsupported(&format!("{context}{}", self.word().to_uppercase())));
        }
        Ok(())
    }

    /// Takes all words of the phrase, or none.
    fn eat(&mut self, phrase: &str) -> bool {
        let found = phrase.split(' ').enumerate().all(|(at, it)| word_of(self.ahead(at)) == it);
        if found {
            phrase.split(' ').for_each(|_| self.skip());
        }
        found
    }

    fn eat_any(&mut self, phrases: &[&'static str]) -> Option<&'static str> {
        phrases.iter().copied().find(|it| self.eat(it))
    }

    fn require(&mut self, phrase: &str) -> Parse<()> {
        if phrase.split(' ').all(|it| self.eat(it)) { Ok(()) } else { Err(self.unexpected()) }
    }

    fn is_at_name(&self) -> bool {
        matches!(self.ahead(0), Token::Word(_)) && !is_reserved(self.ahead(0))
    }

    fn ident(&mut self) -> Parse<Ident> {
        if self.is_at_name() { self.label() } else { Err(self.unexpected()) }
    }

    fn dotted(&mut self) -> Parse<Vec<Ident>> {
        let mut parts = vec![self.ident()?];
        while matches!(self.ahead(0), Token::Period) {
            self.skip();
            parts.push(self.label()?);
        }
        Ok(parts)
    }

    /// Whether a query starts at this distance. `((SELECT 1) + 1)` does not hold one.
    fn is_query(&self, distance: usize) -> bool {
        let mut at = distance;
        while matches!(self.ahead(at), Token::LParen) {
            at += 1;
        }
        match word_of(self.ahead(at)) {
            "select" | "with" | "table" => {}
            "values" if matches!(self.ahead(at + 1), Token::LParen) => {}
            _ => return false,
        }
        let (mut leading, mut inner) = (at - distance, 0);
        while leading > 0 {
            at += 1;
            match self.ahead(at) {
                Token::EOF => break,
                Token::LParen => inner += 1,
                Token::RParen if inner > 0 => inner -= 1,
                Token::RParen => {
                    let next = self.ahead(at + 1);
                    let clauses = "union intersect except order limit offset fetch";
                    if !matches!(next, Token::RParen) && !among(word_of(next), clauses) {
                        return false;
                    }
                    leading -= 1;
                }
                _ => {}
            }
        }
        true
    }
}

impl Cursor for Parser<'_> {
    fn ahead(&self, distance: usize) -> &Token {
        &self.token_at(self.index() + distance).token
    }

    fn position(&self) -> usize {
        position(self.peek_token_ref().span)
    }

    fn skip(&mut self) {
        self.advance_token();
    }

    fn label(&mut self) -> Parse<Ident> {
        match self.ahead(0) {
            Token::Word(_) => Ok(self.parse_identifier()?),
            _ => Err(self.unexpected()),
        }
    }
}

pub(super) fn seek(parser: &mut Parser<'_>, index: usize) {
    while parser.index() > index {
        parser.prev_token();
    }
    while parser.index() < index {
        parser.advance_token();
    }
}
