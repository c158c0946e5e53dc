//! The dialect that `sqlparser` is given: its own for PostgreSQL, with corrections.

use std::any::TypeId;
use std::cell::Cell;
use std::fmt;

use sqlparser::ast::{DataType, Expr};
use sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::cursor::{Cursor, Parse, Stop, word_of};
use super::keywords::is_reserved;
use super::{operands, types};

const BASE: PostgreSqlDialect = PostgreSqlDialect {};

pub(super) fn precedence(of: Precedence) -> u8 {
    BASE.prec_value(of)
}

#[derive(Default)]
pub(super) struct Grammar {
    failure: Cell<Option<Stop>>,
}

impl Grammar {
    /// After any other error than the recursion limit the parser tries alternatives, which takes
    /// exponential time and loses the position.
    fn abort_on_error<T>(&self, result: Parse<T>) -> Result<T, ParserError> {
        result.map_err(|stop| {
            self.failure.set(Some(self.reason(stop)));
            ParserError::RecursionLimitExceeded
        })
    }

    pub(super) fn reason(&self, stop: Stop) -> Stop {
        self.failure.take().unwrap_or(stop)
    }
}

impl fmt::Debug for Grammar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Grammar")
    }
}

macro_rules! flags {
    ($value:literal: $($name:ident)*) => { $(fn $name(&self) -> bool { $value })* };
}

impl Dialect for Grammar {
    flags!(true: supports_cte_materialization supports_empty_projections
        supports_filter_during_aggregation supports_named_fn_args_with_expr_name
        supports_notnull_operator supports_order_by_using_operator
        supports_table_inheritance_markers supports_table_versioning);
    flags!(false: supports_left_associative_joins_without_parens);

    fn dialect(&self) -> TypeId {
        BASE.dialect()
    }

    fn is_identifier_start(&self, character: char) -> bool {
        BASE.is_identifier_start(character)
    }

    fn is_identifier_part(&self, character: char) -> bool {
        BASE.is_identifier_part(character)
    }

    fn supports_string_literal_column_alias(&self, _: bool) -> bool {
        false
    }

    fn supports_string_literal_table_alias(&self, _: bool) -> bool {
        false
    }

    fn is_column_alias(&self, _: &Keyword, parser: &mut Parser<'_>) -> bool {
        !is_reserved(&parser.get_current_token().token)
    }

    fn is_table_factor_alias(&self, _: bool, keyword: &Keyword, parser: &mut Parser<'_>) -> bool {
        self.is_column_alias(keyword, parser)
    }

    fn is_table_factor(&self, keyword: &Keyword, parser: &mut Parser<'_>) -> bool {
        matches!(parser.get_current_token().token, Token::Word(_))
            && *keyword != Keyword::VALUES
            && (*keyword == Keyword::CURRENT_SCHEMA || self.is_column_alias(keyword, parser))
    }

    fn prec_value(&self, of: Precedence) -> u8 {
        // A subscript is a whole expression.
        if matches!(of, Precedence::Colon) { 0 } else { precedence(of) }
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        match (parser.word(), parser.ahead(1)) {
            ("operator", Token::LParen) => Some(Ok(precedence(Precedence::PgOther))),
            ("not", next) if word_of(next) == "null" => Some(Ok(0)),
            _ => BASE.get_next_precedence(parser),
        }
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        Some(self.abort_on_error(operands::operand(parser)))
    }

    fn parse_data_type(&self, parser: &mut Parser<'_>) -> Option<Result<DataType, ParserError>> {
        // The type is optional after a column's alias.
        Some(if parser.is_at_name() {
            self.abort_on_error(types::data_type(parser))
        } else {
            parser.expected_ref("a type", parser.peek_token_ref())
        })
    }
}
