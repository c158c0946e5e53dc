//! Binds each kind of statement.

mod definitions;
mod insert;
mod table_as;
mod targets;
mod watermark;

use sql_scalar::Result;

use crate::binder::Binder;
use crate::scope::Clause;
use crate::syntax::tree::{Rows, Tree};
use crate::{AddColumn, Statement, SubscribeOptions};

impl Binder<'_> {
    pub(crate) fn statement(&mut self, tree: &Tree) -> Result<Statement> {
        if matches!(tree, Tree::CreateTable(_) | Tree::CreateView(_) | Tree::AddColumn { .. }) {
            // Their text is stored, and bound again without parameters.
            (self.values, self.inferred) = (&[], vec![]);
        }
        Ok(match tree {
            Tree::Read { rows, subscription } => self.read(rows, *subscription)?,
            Tree::Explain(tree) => Statement::Explain(Box::new(self.statement(tree)?)),
            Tree::ExplainView(name) => Statement::ExplainView(name.clone()),
            Tree::CreateTable(table) => Statement::CreateTable(self.create_table(table)?),
            Tree::CreateView(view) if view.is_materialized => {
                self.budget.expands_ctes = true;
                Statement::CreateMaterializedView(self.create_view(view)?)
            }
            Tree::CreateView(view) => Statement::CreateView(self.create_view(view)?),
            Tree::AddColumn { table, if_exists, if_not_exists, column } => {
                Statement::AddColumn(AddColumn {
                    table: table.clone(),
                    if_exists: *if_exists,
                    if_not_exists: *if_not_exists,
                    column: self.column(column)?,
                })
            }
            Tree::Alter(alter) => Statement::Alter(alter.clone()),
            Tree::Drop(drop) => Statement::Drop(drop.clone()),
            Tree::Index(command) => Statement::Index(command.clone()),
            Tree::CreateTableAs(table) => Statement::CreateTableAs(self.create_table_as(table)?),
            Tree::Object(command) => Statement::Object(command.clone()),
            Tree::Refresh(name) => Statement::Refresh(name.clone()),
            Tree::Write(write) => self.write(write)?,
            Tree::Truncate(tables) => Statement::Truncate(
                tables.iter().map(|it| self.stored_table(it)).collect::<Result<_>>()?,
            ),
            Tree::CopyFrom { table, columns, options } => {
                Statement::CopyFrom(self.copy_from(table, columns, options.clone())?)
            }
            Tree::CopyTo(read, options) => {
                Statement::CopyTo(Box::new(self.statement(read)?), options.clone())
            }
            Tree::Declare { cursor, with_hold, read } => {
                let statement = Box::new(self.statement(read)?);
                Statement::Declare { cursor: cursor.clone(), with_hold: *with_hold, statement }
            }
            Tree::Execute { name, arguments } => {
                self.scopes.enter(Clause::Plain("EXECUTE parameters"));
                Statement::Execute { name: name.clone(), arguments: self.exprs(arguments)? }
            }
            Tree::Session(command) => Statement::Session(command.clone()),
        })
    }

    fn read(&mut self, rows: &Rows, subscription: Option<SubscribeOptions>) -> Result<Statement> {
        let mut query = match rows {
            Rows::Query(query) => self.query(query),
            Rows::Relation(path, columns) => self.whole_relation(path, columns),
        }?;
        let Some(options) = subscription else { return Ok(Statement::Query(query)) };
        if matches!(rows, Rows::Relation(..)) {
            // Changes do not come in the order of the view.
            query.order.clear();
        }
        Ok(Statement::Subscribe(query, options))
    }
}
