//! What can start an expression. `sqlparser` would accept reserved words as names here, and bind
//! `-2 ^ 2` and `NOT EXISTS` differently from PostgreSQL.
//!
//! A prefix operator or keyword becomes `Expr::Prefixed`, which keeps its position. Functions with
//! keywords between their arguments become ordinary calls.

use sqlparser::ast::{
    CastKind, DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList,
    FunctionArguments, Ident, Value,
};
use sqlparser::dialect::Precedence;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::cursor::{Cursor, Parse, seek, word_of};
use super::grammar::precedence;
use super::{among, types};

const NILADIC: &str = "current_catalog current_date current_role current_schema current_time \
    current_timestamp current_user localtime localtimestamp session_user user";

type Rule = fn(&mut Parser<'_>) -> Parse<Expr>;

/// Each rule is a function of its own, which keeps the frames of the recursion small.
pub(super) fn operand(parser: &mut Parser<'_>) -> Parse<Expr> {
    let is_call = matches!(parser.ahead(1), Token::LParen);
    let rule: Rule = match (parser.ahead(0), parser.word()) {
        (Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_), _)
        | (_, "true" | "false" | "null") => |it| Ok(Expr::Value(it.parse_value()?)),
        (Token::LParen, _) => parenthesized,
        (Token::Plus | Token::Minus, _) => |it| unary(it, precedence(Precedence::DoubleColon) - 1),
        (Token::CustomBinaryOperator(_), _) | (_, "symmetric" | "asymmetric") => {
            |it| unary(it, precedence(Precedence::PgOther))
        }
        (_, "not") => |it| unary(it, precedence(Precedence::UnaryNot)),
        (_, "case") => |it| {
            it.skip();
            Ok(it.parse_case_expr()?)
        },
        (_, "cast") => |it| prefixed(it, |it| Ok(it.parse_cast_expr(CastKind::Cast)?)),
        (_, "exists" | "array") if is_call => |it| prefixed(it, subquery),
        (_, "array") => |it| prefixed(it, array),
        (_, "any" | "some" | "all") if is_call => |it| prefixed(it, parenthesized),
        (_, "row") if is_call => |it| prefixed(it, tuple),
        (_, "grouping") if word_of(parser.ahead(1)) == "sets" => |it| {
            it.skip();
            prefixed(it, tuple)
        },
        (_, "table") => |it| prefixed(it, table_argument),
        (_, "default") => |it| prefixed(it, |_| Ok(Expr::Tuple(vec![]))),
        (_, "extract" | "overlay" | "position" | "substring" | "trim") if is_call => special_call,
        (_, word) if among(word, NILADIC) || is_call && among(word, "left right") => keyword_call,
        _ => named,
    };
    rule(parser)
}

fn prefix(parser: &mut Parser<'_>) -> Ident {
    let token = parser.next_token();
    Ident::with_span(token.span, token.token.to_string())
}

fn prefixed(parser: &mut Parser<'_>, rule: Rule) -> Parse<Expr> {
    Ok(Expr::Prefixed { prefix: prefix(parser), value: Box::new(rule(parser)?) })
}

fn unary(parser: &mut Parser<'_>, precedence: u8) -> Parse<Expr> {
    Ok(Expr::Prefixed {
        prefix: prefix(parser),
        value: Box::new(parser.parse_subexpr(precedence)?),
    })
}

fn subquery(parser: &mut Parser<'_>) -> Parse<Expr> {
    parser.skip();
    let query = parser.parse_query()?;
    parser.expect_token(&Token::RParen)?;
    Ok(Expr::Subquery(query))
}

pub(super) fn list(parser: &mut Parser<'_>) -> Parse<Vec<Expr>> {
    parser.expect_token(&Token::LParen)?;
    let items = parser.parse_comma_separated0(Parser::parse_expr, Token::RParen)?;
    parser.expect_token(&Token::RParen)?;
    Ok(items)
}

fn tuple(parser: &mut Parser<'_>) -> Parse<Expr> {
    list(parser).map(Expr::Tuple)
}

fn parenthesized(parser: &mut Parser<'_>) -> Parse<Expr> {
    if parser.is_query(1) {
        return subquery(parser);
    }
    let mut items = list(parser)?;
    Ok(if items.len() == 1 { Expr::Nested(Box::new(items.remove(0))) } else { Expr::Tuple(items) })
}

fn array(parser: &mut Parser<'_>) -> Parse<Expr> {
    parser.expect_token(&Token::LBracket)?;
    if matches!(parser.ahead(0), Token::LBracket) {
        return Err(parser.unsupported("a multidimensional array"));
    }
    Ok(parser.parse_array_expr(true)?)
}

/// Flink's `TABLE t PARTITION BY k`, as a tuple of the table and the keys.
fn table_argument(parser: &mut Parser<'_>) -> Parse<Expr> {
    let is_query = matches!(parser.ahead(0), Token::LParen);
    let table =
        if is_query { subquery(parser)? } else { Expr::CompoundIdentifier(parser.dotted()?) };
    let mut items = vec![table];
    if parser.eat("partition by") {
        match parser.parse_expr()? {
            Expr::Tuple(keys) => items.extend(keys),
            key => items.push(key),
        }
    }
    Ok(Expr::Tuple(items))
}

/// A column, a call, or a literal after its type.
fn named(parser: &mut Parser<'_>) -> Parse<Expr> {
    if let Some(literal) = typed_literal(parser).transpose() {
        return literal;
    }
    let mut parts = parser.dotted()?;
    if matches!(parser.ahead(0), Token::LParen) {
        return Ok(parser.parse_function(parts.into())?);
    }
    Ok(if parts.len() == 1 {
        Expr::Identifier(parts.remove(0))
    } else {
        Expr::CompoundIdentifier(parts)
    })
}

fn typed_literal(parser: &mut Parser<'_>) -> Parse<Option<Expr>> {
    let start = parser.index();
    let (Ok((mut name, mut modifiers)), Token::SingleQuotedString(text)) =
        (types::simple_type(parser), parser.ahead(0))
    else {
        seek(parser, start);
        return Ok(None);
    };
    let is_number = text.parse::<f64>().is_ok();
    let expr = Box::new(Expr::Value(parser.parse_value()?));
    match name.value.as_str() {
        "interval" => modifiers.extend(types::interval_fields(parser, is_number)?),
        // Here the length does not default to 1.
        "char" | "character" | "n" => name.value = "bpchar".into(),
        _ => {}
    }
    let data_type = DataType::Custom(vec![name].into(), modifiers);
    Ok(Some(Expr::Cast { kind: CastKind::Cast, expr, data_type, format: None }))
}

fn call(name: Ident, args: Vec<Expr>) -> Expr {
    let args = args.into_iter().map(|it| FunctionArg::Unnamed(FunctionArgExpr::Expr(it))).collect();
    let list = FunctionArgumentList { duplicate_treatment: None, args, clauses: vec![] };
    Expr::Function(Function {
        name: vec![name].into(),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(list),
        within_group: vec![],
        filter: None,
        null_treatment: None,
        over: None,
    })
}

fn keyword_call(parser: &mut Parser<'_>) -> Parse<Expr> {
    let name = parser.label()?;
    let args = if matches!(parser.ahead(0), Token::LParen) { list(parser)? } else { vec![] };
    Ok(call(name, args))
}

fn special_call(parser: &mut Parser<'_>) -> Parse<Expr> {
    let mut name = parser.label()?;
    let literal = |value: Value| Expr::Value(value.with_span(name.span));
    parser.skip();
    if name.value == "trim" {
        let function = match parser.eat_any(&["leading", "trailing", "both"]) {
            Some("leading") => "ltrim",
            Some("trailing") => "rtrim",
            _ => "btrim",
        };
        name.value = function.into();
        parser.eat("from");
    }
    let first = match name.value.as_str() {
        "extract" => literal(Value::SingleQuotedString(parser.parse_identifier()?.value)),
        "position" => parser.parse_subexpr(precedence(Precedence::Between))?,
        _ => parser.parse_expr()?,
    };
    let misplaced = parser.unexpected();
    let (mut args, mut keywords) = (vec![first], Vec::new());
    while !parser.consume_token(&Token::RParen) {
        let keyword = parser.eat_any(&["from", "for", "in", "placing"]);
        if keyword.is_none() {
            parser.expect_token(&Token::Comma)?;
        }
        keywords.push(keyword.unwrap_or(","));
        args.push(parser.parse_expr()?);
    }
    match (name.value.as_str(), &keywords[..]) {
        ("extract" | "substring", ["from"])
        | ("substring", ["from", "for"])
        | ("overlay", ["placing", "from"] | ["placing", "from", "for"]) => {}
        ("position", ["in"]) | ("ltrim" | "rtrim" | "btrim", ["from"]) => args.swap(0, 1),
        ("substring", ["for", "from"]) => args.swap(1, 2),
        ("substring", ["for"]) => args.insert(1, literal(Value::Number("1".into(), false))),
        (name, _) if !among(name, "extract position") && keywords.iter().all(|it| *it == ",") => {}
        _ => return Err(misplaced),
    }
    Ok(call(name, args))
}
