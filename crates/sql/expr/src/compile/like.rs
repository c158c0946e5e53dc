//! LIKE.

use sql_syntax::Expr;
use sql_types::{SqlType, Value};

use super::Builder;
use crate::code::{Code, Node};
use crate::values::Content;
use crate::{Error, EvalError};

impl Builder<'_> {
    pub(super) fn like(
        &mut self,
        operand: &Expr,
        pattern: &Expr,
        escape: Option<char>,
    ) -> Result<Node, Error> {
        let operand = self.operand(operand, &SqlType::String, "LIKE")?;
        let pattern = self.operand(pattern, &SqlType::String, "LIKE")?;
        let fixed = pattern.constant().map(|text| Pattern::new(text.text(), escape)).transpose()?;
        let code = Code::new(move |frame| {
            let (text, pattern) = (operand.get(frame)?, pattern.get(frame)?);
            if text.is_null() || pattern.is_null() {
                return Ok(Value::Null);
            }
            let matches = match &fixed {
                Some(fixed) => fixed.matches(text.text()),
                None => Pattern::new(pattern.text(), escape)?.matches(text.text()),
            };
            matches.map(Value::Boolean)
        });
        Ok(Node::new(SqlType::Boolean, code))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Token {
    Char(char),
    /// `_`
    One,
    /// `%`
    Any,
}

struct Pattern(Vec<Token>);

impl Pattern {
    fn new(text: &str, escape: Option<char>) -> Result<Pattern, EvalError> {
        let (mut tokens, mut chars) = (Vec::new(), text.chars());
        while let Some(next) = chars.next() {
            let dangling =
                || EvalError::new("A LIKE pattern must not end with its escape character");
            tokens.push(match next {
                _ if Some(next) == escape => Token::Char(chars.next().ok_or_else(dangling)?),
                '%' => Token::Any,
                '_' => Token::One,
                _ => Token::Char(next),
            });
        }
        Ok(Pattern(tokens))
    }

    /// On a mismatch only the last `%` takes one more character: earlier ones cannot help.
    fn matches(&self, text: &str) -> Result<bool, EvalError> {
        const STEPS_MAX: usize = 100_000_000;
        let (mut tokens, mut chars) = (&self.0[..], text.chars());
        let mut retry = None;
        for _ in 0..STEPS_MAX {
            match tokens {
                [Token::Any] => return Ok(true),
                [Token::Any, rest @ ..] => (tokens, retry) = (rest, Some((rest, chars.clone()))),
                _ => match (tokens.first(), chars.next(), &mut retry) {
                    (token, None, _) => return Ok(token.is_none()),
                    (Some(token), Some(next), _)
                        if [Token::One, Token::Char(next)].contains(token) =>
                    {
                        tokens = &tokens[1..];
                    }
                    (_, _, Some((rest, start))) => {
                        start.next();
                        (tokens, chars) = (*rest, start.clone());
                    }
                    (_, _, None) => return Ok(false),
                },
            }
        }
        Err(EvalError::new(format!("LIKE needs more than {STEPS_MAX} steps")))
    }
}
