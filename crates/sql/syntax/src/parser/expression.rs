//! Expressions, by precedence climbing.

use sql_types::{Decimal, PRECISION_MAX, SqlType, Value};

use super::{DEPTH_MAX, Parser, Result, invalid, is_name};
use crate::{Arithmetic, Comparison, Expr, ExprKind, Logical, Name, Position, TokenKind};

/// How tightly an operator binds, loosest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Precedence {
    Any,
    Or,
    And,
    Predicate,
    Concat,
    Sum,
    Product,
}

#[derive(Clone, Copy)]
enum Infix {
    Logical(Logical),
    Comparison(Comparison),
    Arithmetic(Arithmetic),
    Concat,
}

const INFIX: [(&str, Precedence, Infix); 17] = [
    ("OR", Precedence::Or, Infix::Logical(Logical::Or)),
    ("AND", Precedence::And, Infix::Logical(Logical::And)),
    ("=", Precedence::Predicate, Infix::Comparison(Comparison::Equal)),
    ("<>", Precedence::Predicate, Infix::Comparison(Comparison::NotEqual)),
    ("!=", Precedence::Predicate, Infix::Comparison(Comparison::NotEqual)),
    ("<", Precedence::Predicate, Infix::Comparison(Comparison::Less)),
    ("<=", Precedence::Predicate, Infix::Comparison(Comparison::LessOrEqual)),
    (">", Precedence::Predicate, Infix::Comparison(Comparison::Greater)),
    (">=", Precedence::Predicate, Infix::Comparison(Comparison::GreaterOrEqual)),
    ("IS DISTINCT FROM", Precedence::Predicate, Infix::Comparison(Comparison::IsDistinctFrom)),
    (
        "IS NOT DISTINCT FROM",
        Precedence::Predicate,
        Infix::Comparison(Comparison::IsNotDistinctFrom),
    ),
    ("||", Precedence::Concat, Infix::Concat),
    ("+", Precedence::Sum, Infix::Arithmetic(Arithmetic::Add)),
    ("-", Precedence::Sum, Infix::Arithmetic(Arithmetic::Subtract)),
    ("*", Precedence::Product, Infix::Arithmetic(Arithmetic::Multiply)),
    ("/", Precedence::Product, Infix::Arithmetic(Arithmetic::Divide)),
    ("%", Precedence::Product, Infix::Arithmetic(Arithmetic::Modulus)),
];

/// The functions whose first argument is a time unit.
const WITH_UNIT: [&str; 6] =
    ["DATEADD", "DATESUB", "TIMEADD", "TIMESUB", "TIMESTAMPADD", "TIMESTAMPSUB"];

impl Parser<'_> {
    pub(super) fn expression(&mut self) -> Result<Expr> {
        self.above(Precedence::Any)
    }

    /// Parses an expression whose operators all bind tighter than `floor`.
    fn above(&mut self, floor: Precedence) -> Result<Expr> {
        let siblings = std::mem::take(&mut self.height);
        let parsed = self.nested(|parser| parser.chain(floor));
        self.height = self.height.max(siblings);
        parsed
    }

    fn chain(&mut self, floor: Precedence) -> Result<Expr> {
        let mut left = self.operand(floor)?;
        loop {
            let position = self.peek().position;
            let next = INFIX.iter().find(|(words, level, _)| *level > floor && self.take(words));
            left = match next {
                Some(&(_, level, infix)) => {
                    let right = self.above(level)?;
                    self.node(combine(infix, left, right), position)?
                }
                None if floor < Precedence::Predicate && self.sees_predicate() => {
                    self.predicate(left)?
                }
                None => return Ok(left),
            };
        }
    }

    /// Makes a node above all that the current expression has finished so far. A chain of operators
    /// grows the tree without recursion, so the depth of the recursion does not bound it.
    fn node(&mut self, kind: ExprKind, position: Position) -> Result<Expr> {
        self.height += 1;
        if self.height > DEPTH_MAX { Err(self.too_deep()) } else { Ok(Expr { kind, position }) }
    }

    fn sees_predicate(&self) -> bool {
        let next = self.ahead(usize::from(self.sees("NOT")));
        self.sees("IS") || ["BETWEEN", "IN", "LIKE"].iter().any(|word| next.is(word))
    }

    fn predicate(&mut self, operand: Expr) -> Result<Expr> {
        let (position, operand) = (self.peek().position, Box::new(operand));
        let is_negated = self.take("NOT");
        let kind = if self.take("BETWEEN") {
            let low = Box::new(self.above(Precedence::Predicate)?);
            self.expect("AND")?;
            ExprKind::Between { operand, low, high: Box::new(self.above(Precedence::Predicate)?) }
        } else if self.take("IN") {
            ExprKind::In { operand, list: self.parenthesized(Self::expression)? }
        } else if self.take("LIKE") {
            let pattern = Box::new(self.above(Precedence::Predicate)?);
            ExprKind::Like { operand, pattern, escape: self.clause("ESCAPE", Self::escape)? }
        } else {
            self.expect("IS")?;
            let is_negated = self.take("NOT");
            self.expect("NULL")?;
            ExprKind::IsNull { operand, is_negated }
        };
        let predicate = self.node(kind, position)?;
        if is_negated {
            self.node(ExprKind::Not(Box::new(predicate)), position)
        } else {
            Ok(predicate)
        }
    }

    fn escape(&mut self) -> Result<char> {
        let (position, text) = (self.peek().position, self.string()?);
        let message = || format!("Expected single character escape but got: {text}");
        text.parse().map_err(|_| invalid(position, message()))
    }

    fn operand(&mut self, floor: Precedence) -> Result<Expr> {
        let position = self.peek().position;
        if floor < Precedence::Predicate && self.take("NOT") {
            let operand = self.above(Precedence::And)?;
            return self.node(ExprKind::Not(Box::new(operand)), position);
        }
        if !self.sees_literal()
            && let Some(is_minus) = self.choice(&[("-", true), ("+", false)])
        {
            let operand = Box::new(self.above(Precedence::Product)?);
            return self.node(ExprKind::Sign { is_minus, operand }, position);
        }
        let primary = if self.take("(") {
            let inner = self.expression()?;
            self.expect(")").map(|()| inner)?
        } else {
            let kind = self.primary()?;
            self.node(kind, position)?
        };
        self.postfix(primary)
    }

    fn postfix(&mut self, mut base: Expr) -> Result<Expr> {
        loop {
            let position = base.position;
            let kind = if self.take("[") {
                let index = Box::new(self.expression()?);
                self.expect("]").map(|()| ExprKind::Subscript { base: Box::new(base), index })?
            } else if !self.sees("-> *") && self.take("->") {
                ExprKind::Field { base: Box::new(base), name: self.name()? }
            } else if self.sees("::") {
                self.postfix_cast(base)?
            } else {
                return Ok(base);
            };
            base = self.node(kind, position)?;
        }
    }

    fn postfix_cast(&mut self, operand: Expr) -> Result<ExprKind> {
        self.expect("::")?;
        // Drivers write their parameters in these ways.
        if let ExprKind::Literal(Value::String(text)) = &operand.kind
            && self.take("INTERVAL")
        {
            return Ok(ExprKind::Interval(text.to_string()));
        }
        let ty = if self.take("TIMESTAMPTZ") { SqlType::Timestamp } else { self.sql_type()? };
        Ok(ExprKind::Cast { operand: Box::new(operand), ty })
    }

    /// `INTERVAL '5 minutes'` or `INTERVAL '5' MINUTE`.
    fn interval(&mut self) -> Result<ExprKind> {
        const FIELDS: [&str; 6] = ["YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND"];
        self.expect("INTERVAL")?;
        let text = self.string()?;
        Ok(ExprKind::Interval(match FIELDS.into_iter().find(|field| self.take(field)) {
            Some(field) => format!("{text} {field}"),
            None => text,
        }))
    }

    /// Each form has a function of its own, which keeps the stack frames of the recursion small.
    fn primary(&mut self) -> Result<ExprKind> {
        type Rule<'a> = fn(&mut Parser<'a>) -> Result<ExprKind>;
        let forms: [(&str, Rule<'_>); 5] = [
            ("CASE", Self::case),
            ("CAST", Self::cast),
            ("ARRAY [", |parser| parser.list_until("]", Self::expression).map(ExprKind::Array)),
            ("MAP (", |parser| parser.entries(Self::expression).map(ExprKind::Map)),
            ("STRUCT (", |parser| parser.entries(Self::name).map(ExprKind::Struct)),
        ];
        match self.choice(&forms) {
            Some(rule) => rule(self),
            None if self.sees_literal() => self.literal().map(ExprKind::Literal),
            None if self.sees("INTERVAL") && self.ahead(1).kind == TokenKind::String => {
                self.interval()
            }
            None if !is_name(&self.peek()) => Err(self.expected("an expression")),
            None if self.ahead(1).is("(") => self.call(),
            None => self.column(),
        }
    }

    fn entries<K>(&mut self, key: fn(&mut Self) -> Result<K>) -> Result<Vec<(K, Expr)>> {
        self.list_until(")", |parser| {
            let key = key(parser)?;
            parser.expect(":=")?;
            Ok((key, parser.expression()?))
        })
    }

    fn case(&mut self) -> Result<ExprKind> {
        let operand = if self.sees("WHEN") { None } else { Some(Box::new(self.expression()?)) };
        let mut branches = Vec::new();
        while branches.is_empty() || self.sees("WHEN") {
            self.expect("WHEN")?;
            let condition = self.expression()?;
            self.expect("THEN")?;
            branches.push((condition, self.expression()?));
        }
        let otherwise = self.clause("ELSE", Self::expression)?.map(Box::new);
        self.expect("END").map(|()| ExprKind::Case { operand, branches, otherwise })
    }

    fn cast(&mut self) -> Result<ExprKind> {
        self.expect("(")?;
        let operand = Box::new(self.expression()?);
        self.expect("AS")?;
        let ty = self.sql_type()?;
        self.expect(")").map(|()| ExprKind::Cast { operand, ty })
    }

    fn column(&mut self) -> Result<ExprKind> {
        let name = self.name()?;
        Ok(match self.clause(".", Self::name)? {
            Some(column) => ExprKind::Column { source: Some(name), name: column },
            None if self.lambdas.contains(&name) => ExprKind::LambdaVariable(name),
            None => ExprKind::Column { source: None, name },
        })
    }

    fn call(&mut self) -> Result<ExprKind> {
        let mut name = self.name()?;
        self.expect("(")?;
        if name == "COUNT" && self.take("DISTINCT") {
            name = Name::new_static(crate::COUNT_DISTINCT_EXACT);
        } else if self.take("* )") {
            return Ok(ExprKind::Call { name, arguments: Vec::new() });
        }
        let mut takes_unit = WITH_UNIT.contains(&name.as_str());
        let arguments = self.list_until(")", |parser| {
            let position = parser.peek().position;
            if std::mem::take(&mut takes_unit)
                && parser.ahead(1).is(",")
                && let Some(unit) = parser.choice(&super::query::UNITS)
            {
                return Ok(Expr { kind: ExprKind::Unit(unit), position });
            }
            if parser.sees_lambda() { parser.lambda() } else { parser.expression() }
        })?;
        Ok(ExprKind::Call { name, arguments })
    }

    fn sees_lambda(&self) -> bool {
        if !self.sees("(") {
            return self.ahead(1).is("=>");
        }
        let is_parameter = |at: &usize| is_name(&self.ahead(*at)) || self.ahead(*at).is(",");
        let close = 1 + (1..).take_while(is_parameter).count();
        self.ahead(close).is(")") && self.ahead(close + 1).is("=>")
    }

    fn lambda(&mut self) -> Result<Expr> {
        let position = self.peek().position;
        let parameters: Vec<Name> =
            if self.sees("(") { self.parenthesized(Self::name)? } else { vec![self.name()?] };
        if parameters.len() > 3 {
            return Err(invalid(position, "A lambda function has at most three parameters"));
        }
        self.expect("=>")?;
        let outer = self.lambdas.len();
        self.lambdas.extend(parameters.iter().cloned());
        let siblings = std::mem::take(&mut self.height);
        let body = Box::new(self.expression()?);
        self.lambdas.truncate(outer);
        let lambda = self.node(ExprKind::Lambda { parameters, body }, position);
        self.height = self.height.max(siblings);
        lambda
    }

    fn sees_literal(&self) -> bool {
        use TokenKind::{Decimal, Double, Integer, String};
        matches!(self.ahead(usize::from(self.sees("-"))).kind, Integer | Decimal | Double)
            || self.peek().kind == String
            || ["NULL", "TRUE", "FALSE"].iter().any(|word| self.sees(word))
    }

    pub(super) fn literal(&mut self) -> Result<Value> {
        if !self.sees_literal() {
            return Err(self.expected("a literal"));
        }
        let position = self.peek().position;
        let sign = if self.take("-") { "-" } else { "" };
        let token = self.advance();
        let text = format!("{sign}{}", token.text);
        let value = match token.kind {
            TokenKind::String => Some(Value::string(token.unquoted())),
            TokenKind::Integer => {
                text.parse().map(Value::Integer).or_else(|_| text.parse().map(Value::Bigint)).ok()
            }
            TokenKind::Decimal if token.text.len() > PRECISION_MAX as usize => None,
            TokenKind::Decimal => text.parse::<Decimal>().ok().map(Value::decimal),
            TokenKind::Double => match text.parse::<f64>() {
                Ok(number) if number.is_finite() => Some(Value::Double(number)),
                _ => return Err(invalid(position, format!("Number overflows DOUBLE: {text}"))),
            },
            _ if token.is("NULL") => Some(Value::Null),
            _ => Some(Value::Boolean(token.is("TRUE"))),
        };
        value.ok_or_else(|| invalid(position, format!("Invalid numeric literal: {text}")))
    }
}

fn combine(infix: Infix, left: Expr, right: Expr) -> ExprKind {
    let (left, right) = (Box::new(left), Box::new(right));
    match infix {
        Infix::Logical(operator) => ExprKind::Logical { operator, left, right },
        Infix::Comparison(operator) => ExprKind::Comparison { operator, left, right },
        Infix::Arithmetic(operator) => ExprKind::Arithmetic { operator, left, right },
        Infix::Concat => ExprKind::Call { name: "CONCAT".into(), arguments: vec![*left, *right] },
    }
}
