//! `INSERT`, `UPDATE`, `DELETE` and `TRUNCATE`.

use sqlparser::ast::{Expr, With};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::cursor::{Cursor, Parse};
use super::reader::Reader;
use super::tree::{Action, Change, Conflict, Path, Tree, Write};
use super::{operands, syntax_error};

impl Reader<'_> {
    pub(super) fn write(&mut self, with: Option<With>) -> Parse<Tree> {
        let verb = self.parser.label()?.value;
        match verb.as_str() {
            "insert" => self.parser.require("into")?,
            "delete" => self.parser.require("from")?,
            _ => {}
        }
        let table = self.written_table()?;
        let has_alias = self.parser.eat("as")
            || verb != "insert" && self.parser.is_at_name() && self.parser.word() != "set";
        let alias = has_alias.then(|| self.parser.ident()).transpose()?;
        let action = if verb == "insert" { self.insert()? } else { self.modify(verb == "update")? };
        let returning =
            if self.parser.eat("returning") { self.parser.parse_projection()? } else { vec![] };
        Ok(Tree::Write(Box::new(Write { with, table, alias, action, returning })))
    }

    fn written_table(&mut self) -> Parse<Path> {
        // No table inherits from another.
        self.parser.eat("only");
        self.parser.dotted()
    }

    fn insert(&mut self) -> Parse<Action> {
        let columns = if self.parser.is_query(1) { vec![] } else { self.column_list()? };
        self.parser.reject("INSERT ... ", "overriding")?;
        let has_rows = !(columns.is_empty() && self.parser.eat("default values"));
        let rows = has_rows.then(|| self.parser.parse_query()).transpose()?;
        let conflict = (self.parser.word() == "on").then(|| self.conflict()).transpose()?;
        Ok(Action::Insert { columns, rows, conflict })
    }

    fn conflict(&mut self) -> Parse<Box<Conflict>> {
        let position = self.parser.position();
        self.parser.require("on conflict")?;
        let constraint = self.parser.eat("on constraint").then(|| self.name()).transpose()?;
        let columns = if constraint.is_some() { vec![] } else { self.column_list()? };
        self.parser.reject("ON CONFLICT (...) ", "where")?;
        let mut update = None;
        if !self.parser.eat("do nothing") {
            self.parser.require("do update")?;
            if columns.is_empty() && constraint.is_none() {
                let message =
                    "ON CONFLICT DO UPDATE requires inference specification or constraint name";
                return Err(syntax_error(message).at(position).into());
            }
            let change = self.assignments()?;
            update = Some(Change { condition: self.condition()?, ..change });
        }
        Ok(Box::new(Conflict { columns, constraint, update }))
    }

    fn modify(&mut self, is_update: bool) -> Parse<Action> {
        let mut change = Box::new(if is_update { self.assignments()? } else { Change::default() });
        let mut from = Vec::new();
        if self.parser.eat(if is_update { "from" } else { "using" }) {
            from = self.parser.parse_comma_separated(Parser::parse_table_and_joins)?;
        }
        change.condition = self.condition()?;
        Ok(Action::Modify { change, from })
    }

    fn condition(&mut self) -> Parse<Option<Expr>> {
        Ok(self.parser.eat("where").then(|| self.parser.parse_expr()).transpose()?)
    }

    fn assignments(&mut self) -> Parse<Change> {
        self.parser.require("set")?;
        let mut change = Change::default();
        while change.columns.is_empty() || self.parser.consume_token(&Token::Comma) {
            let several = self.column_list()?;
            if several.is_empty() {
                change.columns.push(self.parser.ident()?);
                if matches!(self.parser.ahead(0), Token::LBracket | Token::Period) {
                    return Err(self.parser.unsupported("assignment to an element or a field"));
                }
                self.parser.expect_token(&Token::Eq)?;
                change.values.push(self.parser.parse_expr()?);
                continue;
            }
            self.parser.expect_token(&Token::Eq)?;
            let position = self.parser.position();
            self.parser.eat("row");
            if self.parser.is_query(1) {
                return Err(self.parser.unsupported("assignment of a subquery to several columns"));
            }
            change.columns.extend(several);
            change.values.extend(operands::list(&mut self.parser)?);
            if change.columns.len() != change.values.len() {
                let message = "number of columns does not match number of values";
                return Err(syntax_error(message).at(position).into());
            }
        }
        Ok(change)
    }

    pub(super) fn truncate(&mut self) -> Parse<Tree> {
        self.parser.eat("table");
        let tables = self.separated(Self::written_table)?;
        // There are no sequences or foreign keys for these clauses to affect.
        self.parser.eat_any(&["restart identity", "continue identity"]);
        self.parser.eat_any(&["cascade", "restrict"]);
        Ok(Tree::Truncate(tables))
    }
}
