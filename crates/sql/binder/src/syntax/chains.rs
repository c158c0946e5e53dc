//! Bounds the depth of a syntax tree before it exists. The parser builds `a OR b OR c` in a loop,
//! so its recursion limit does not protect the recursive `Drop` of the result.

use sql_scalar::Result;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::limits::{CHAIN_MAX, OPEN_JOINS_MAX, QUERIES_MAX, too_deep, too_many};

/// What stands between two brackets.
#[derive(Default)]
struct Group {
    set_operations: usize,
    /// The operators and keywords since the last comma.
    links: usize,
    /// The depth of the deepest group since the last comma.
    inner: usize,
    /// The depth of the deepest item so far.
    deepest: usize,
    open_joins: usize,
    /// The recursion for open joins around this group.
    outer_joins: usize,
}

impl Group {
    fn depth(&self) -> usize {
        self.deepest + self.set_operations
    }

    fn join_depth(&self) -> usize {
        self.outer_joins + self.open_joins.saturating_sub(1)
    }
}

pub(super) fn check(tokens: &[TokenWithSpan]) -> Result<()> {
    let (mut outer, mut group) = (Vec::new(), Group::default());
    let (mut queries, mut needs_condition) = (0, true);
    for token in tokens {
        match &token.token {
            Token::LParen | Token::LBracket => {
                let inner = Group { outer_joins: group.join_depth(), ..Group::default() };
                outer.push(std::mem::replace(&mut group, inner));
            }
            Token::RParen | Token::RBracket => {
                let depth = group.depth();
                group = outer.pop().unwrap_or_default();
                group.inner = group.inner.max(depth);
            }
            Token::SemiColon => group = Group::default(),
            Token::Comma => (group.links, group.inner) = (0, 0),
            Token::Number(..) | Token::SingleQuotedString(_) => {}
            Token::Placeholder(_) | Token::Period => {}
            Token::Word(word) => match word.keyword {
                Keyword::NoKeyword => {}
                Keyword::UNION | Keyword::INTERSECT | Keyword::EXCEPT => {
                    group.set_operations += 1;
                    (group.links, group.inner) = (0, 0);
                }
                Keyword::SELECT | Keyword::VALUES | Keyword::TABLE => queries += 1,
                Keyword::CROSS | Keyword::NATURAL => needs_condition = false,
                Keyword::JOIN => {
                    group.open_joins += usize::from(std::mem::replace(&mut needs_condition, true));
                }
                Keyword::ON | Keyword::USING => {
                    group.open_joins = group.open_joins.saturating_sub(1);
                }
                _ => group.links += 1,
            },
            _ => group.links += 1,
        }
        group.deepest = group.deepest.max(group.links + group.inner);
        if group.depth() > CHAIN_MAX {
            return Err(too_many(CHAIN_MAX, "operators and keywords in one expression"));
        }
        if group.join_depth() >= OPEN_JOINS_MAX {
            return Err(too_deep());
        }
    }
    if queries > QUERIES_MAX { Err(too_many(QUERIES_MAX, "queries")) } else { Ok(()) }
}
