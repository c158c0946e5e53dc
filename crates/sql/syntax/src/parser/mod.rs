//! A recursive descent parser: its entry points, and the steps that all rules share.

mod expression;
mod query;
mod statement;
mod types;

use sql_types::SqlType;
pub(crate) use statement::LISTINGS;

use crate::lexer::tokens_from;
use crate::{Duration, Expr, Name, Position, Statement, SyntaxError, Token, TokenKind};
use crate::{is_reserved, nearest};

/// The longest statement. The command topic holds each in one record.
pub const STATEMENT_BYTES_MAX: usize = 512 * 1024;
/// The greatest depth of an expression, a type or subqueries. Each operator of a chain such as
/// `a OR b OR c` counts as a level; an IN list counts as one.
pub const DEPTH_MAX: u32 = 200;

type Result<T> = std::result::Result<T, SyntaxError>;
type Types<'a> = &'a dyn Fn(&str) -> Option<SqlType>;

/// Parses one statement, whose semicolon is optional. Its first character stands at `start`, and
/// `types` resolves the names that CREATE TYPE has defined.
///
/// # Errors
/// The text is not one valid statement, or is past [`STATEMENT_BYTES_MAX`] or [`DEPTH_MAX`].
pub fn parse_statement(text: &str, start: Position, types: Types<'_>) -> Result<Statement> {
    parse(text, start, types, |parser| {
        let statement = parser.statement()?;
        parser.take(";");
        Ok(statement)
    })
}

/// # Errors
/// The text is not one valid expression.
pub fn parse_expression(text: &str) -> Result<Expr> {
    parse(text, Position::START, &|_| None, |parser| parser.expression())
}

/// # Errors
/// The text is not one valid type.
pub fn parse_type(text: &str) -> Result<SqlType> {
    parse(text, Position::START, &|_| None, |parser| parser.sql_type())
}

/// Parses a time such as `30 SECONDS`.
///
/// # Errors
/// The text is not a count and a unit.
pub fn parse_duration(text: &str) -> Result<Duration> {
    parse(text, Position::START, &|_| None, |parser| parser.duration())
}

fn parse<T>(
    text: &str,
    start: Position,
    types: Types<'_>,
    rule: fn(&mut Parser<'_>) -> Result<T>,
) -> Result<T> {
    if text.len() > STATEMENT_BYTES_MAX {
        let message = format!("The statement is longer than {STATEMENT_BYTES_MAX} bytes");
        return Err(SyntaxError { position: start, message });
    }
    let mut tokens: Vec<_> = tokens_from(text, start).collect();
    let position = tokens.last().map_or(start, |last| last.position.after(last.text));
    tokens.push(Token { kind: TokenKind::Symbol, text: "", offset: text.len(), position });
    let (lambdas, tried) = (Vec::new(), Vec::new());
    let mut parser = Parser { tokens, index: 0, types, lambdas, tried, depth: 0, height: 0 };
    let parsed = rule(&mut parser)?;
    if parser.peek().text.is_empty() { Ok(parsed) } else { Err(parser.expected("';'")) }
}

struct Parser<'a> {
    /// Ends with an empty token, which is never passed.
    tokens: Vec<Token<'a>>,
    index: usize,
    types: Types<'a>,
    /// The parameters of the enclosing lambdas.
    lambdas: Vec<Name>,
    /// The keywords that would have fitted from the current token on, for suggestions.
    tried: Vec<&'static str>,
    /// How deep the rules have recursed.
    depth: u32,
    /// The height of the tallest finished subexpression of the expression being parsed.
    height: u32,
}

impl<'a> Parser<'a> {
    fn peek(&self) -> Token<'a> {
        self.ahead(0)
    }

    fn ahead(&self, distance: usize) -> Token<'a> {
        self.tokens[(self.index + distance).min(self.tokens.len() - 1)]
    }

    fn advance(&mut self) -> Token<'a> {
        let token = self.peek();
        self.index = (self.index + 1).min(self.tokens.len() - 1);
        self.tried.clear();
        token
    }

    /// Returns whether these keywords or symbols, separated by spaces, come next.
    fn sees(&self, words: &str) -> bool {
        // Most attempts fail, and splitting would be most of a pull query's time in the parser.
        let first = |text: &str| text.as_bytes().first().map(u8::to_ascii_uppercase);
        first(self.tokens[self.index].text) == first(words)
            && words.split(' ').enumerate().all(|(distance, word)| self.ahead(distance).is(word))
    }

    /// Passes these keywords or symbols if all of them come next.
    fn take(&mut self, words: &'static str) -> bool {
        let is_next = self.sees(words);
        if is_next {
            words.split(' ').for_each(|_| _ = self.advance());
        } else {
            self.tried.push(words);
        }
        is_next
    }

    fn expect(&mut self, words: &'static str) -> Result<()> {
        for word in words.split(' ') {
            if !self.take(word) {
                return Err(self.error(|found| format!("missing '{word}' at {found}")));
            }
        }
        Ok(())
    }

    /// Passes the first of the alternatives that comes next, and returns its value.
    fn choice<T: Copy>(&mut self, alternatives: &[(&'static str, T)]) -> Option<T> {
        alternatives.iter().find(|(words, _)| self.take(words)).map(|(_, value)| *value)
    }

    fn one_of<T: Copy>(&mut self, alternatives: &[(&'static str, T)]) -> Result<T> {
        self.choice(alternatives).ok_or_else(|| {
            let all: Vec<_> = alternatives.iter().map(|(words, _)| format!("'{words}'")).collect();
            self.expected(&format!("{{{}}}", all.join(", ")))
        })
    }

    /// Applies the rule if the keywords come next.
    fn clause<T>(
        &mut self,
        words: &'static str,
        rule: fn(&mut Self) -> Result<T>,
    ) -> Result<Option<T>> {
        if self.take(words) { rule(self).map(Some) } else { Ok(None) }
    }

    /// Parses one or more items, separated by commas.
    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// Parses any number of items, separated by commas, and the closing symbol.
    fn list_until<T>(
        &mut self,
        close: &'static str,
        item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let items = if self.sees(close) { Vec::new() } else { self.list(item)? };
        self.expect(close).map(|()| items)
    }

    fn parenthesized<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.expect("(")?;
        let items = self.list(item)?;
        self.expect(")").map(|()| items)
    }

    /// Applies a rule that may recurse.
    fn nested<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth += 1;
        let parsed = if self.depth > DEPTH_MAX { Err(self.too_deep()) } else { rule(self) };
        self.depth -= 1;
        parsed
    }

    fn name(&mut self) -> Result<Name> {
        match self.peek() {
            token if !is_name(&token) => Err(self.expected("a name")),
            token if token.kind == TokenKind::Word => {
                Ok(self.advance().text.to_ascii_uppercase().into())
            }
            _ => Ok(self.advance().unquoted().into()),
        }
    }

    fn string(&mut self) -> Result<String> {
        match self.peek().kind {
            TokenKind::String => Ok(self.advance().unquoted()),
            _ => Err(self.expected("a string in single quotes")),
        }
    }

    fn integer<T: std::str::FromStr>(&mut self) -> Result<T> {
        let sign = if self.take("-") { "-" } else { "" };
        if self.peek().kind != TokenKind::Integer {
            return Err(self.expected("an integer"));
        }
        let token = self.advance();
        let text = format!("{sign}{}", token.text);
        text.parse().map_err(|_| invalid(token.position, format!("{text} is out of range")))
    }

    fn too_deep(&self) -> SyntaxError {
        let message = format!("The statement is nested more than {DEPTH_MAX} levels deep");
        invalid(self.peek().position, message)
    }

    fn expected(&self, what: &str) -> SyntaxError {
        let token = self.peek();
        self.error(|found| match token.kind {
            TokenKind::Word if what == "a name" => {
                format!("Expecting a name\n{found} is a reserved word; put it in back quotes")
            }
            // A list of tokens says enough, and is all that ksqlDB says.
            _ if what.starts_with('{') && !token.text.is_empty() => format!("Expecting {what}"),
            _ => format!("Expecting {what}\nFound {found}"),
        })
    }

    fn error(&self, describe: impl FnOnce(&str) -> String) -> SyntaxError {
        let token = self.peek();
        let found: String = token.text.chars().take(40).collect();
        let mut detail = match token.kind {
            TokenKind::Unterminated if found.starts_with('/') => "the comment is not closed".into(),
            TokenKind::Unterminated => format!("the closing quote of {found} is missing"),
            TokenKind::Symbol if !found.is_ascii() => {
                let code = found.chars().next().map_or(0, u32::from);
                format!(
                    "Unexpected character U+{code:04X}: use straight quotes, and put a name with such characters in back quotes"
                )
            }
            _ if found.is_empty() => describe("the end of the statement"),
            _ => describe(&format!("'{found}'")),
        };
        let keyword =
            nearest(token.text, self.tried.iter().filter_map(|words| words.split(' ').next()))
                .filter(|word| !token.is(word));
        if let Some(keyword) = keyword.or_else(|| self.misspelled_clause()) {
            detail += &format!(". Did you mean {keyword}?");
        }
        invalid(token.position, format!("Syntax Error\n{detail}"))
    }

    /// A misspelled clause is read as an alias, so the error comes one token later.
    fn misspelled_clause(&self) -> Option<&'static str> {
        let previous = self.tokens.get(self.index.checked_sub(1)?)?;
        let clauses =
            ["FROM", "WHERE", "GROUP", "HAVING", "WINDOW", "EMIT", "LIMIT", "JOIN", "ORDER"];
        nearest(previous.text, clauses).filter(|clause| !previous.is(clause))
    }
}

fn is_name(token: &Token<'_>) -> bool {
    match token.kind {
        TokenKind::Word => !is_reserved(token.text),
        TokenKind::QuotedName => token.text.len() > 2,
        _ => false,
    }
}

fn invalid(position: Position, message: impl Into<String>) -> SyntaxError {
    SyntaxError { position, message: message.into() }
}
